//! Delivery between partitions: outboxes at the source, high-water marks at the destination.
//!
//! A publish stores its body once, and appends one numbered item for each subscriber to the outbox of that subscriber's
//! queue and partition. The leader sends the items of an outbox in order. The destination keeps the highest number that
//! it has taken from each source, and skips all others, so an item may be sent any number of times.
//!
//! Invariants: numbers rise within an outbox; no outbox is empty; the backlog of a subscription counts its items.

mod abandon;
pub(crate) mod backlog_limit;
mod checkpoint;
pub(crate) mod commands;
mod discard;
pub(crate) mod emit;
mod events;
pub(crate) mod flows;
mod forward;
pub(crate) mod forwarded;
mod room;
mod split;
pub(crate) mod split_marks;
pub(crate) mod statistics;

use std::collections::BTreeMap;

use self::backlog_limit::{BacklogLimit, Room, SKIPPED_COPIES, is_skipped};
use crate::ids::{Name, PackedName, PartitionId, QueueId, SubscriptionId};
use crate::messages::live_run::{LiveRun, collect_sorted};
use crate::replay::ReplayItem;
use crate::shared::{SharedDeque, SharedMap};
use commands::{Destination, Failure, Publish, Purpose, Report, Route, Target};
use flows::{Flow, Flows};
use forwarded::{FORWARDED_BYTES, Forwarded};
use split_marks::SplitMarks;
use statistics::{
    Backlog, DeliveryCounts, StatisticsPage, SubscriptionStatistics, TopicStatistics,
};

/// Numbers start from the wall-clock time, shifted by this many bits. So a source that lost part of its log, in a forced
/// recovery or a restore from disk images, still issues numbers above every high-water mark.
const TIME_SHIFT: u32 = 20;

/// The most subscriptions of a topic that reports create statistics for. Publishes remove those that have ended.
const REPORTED_MAX: usize = 20_000;

/// Estimated memory of an outbox, a high-water mark, and the statistics of a topic or a subscription, in bytes.
const OUTBOX_BYTES: usize = 96;
const MARK_BYTES: usize = 40;
const STATISTICS_BYTES: usize = 256;

/// One message that waits in an outbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Item {
    /// Rises within its partition.
    pub number: u64,
    body: PackedName,
    /// The topic that it was published to.
    pub topic: QueueId,
    /// The subscription that matched it.
    pub subscription: SubscriptionId,
    /// What it counts towards stored bytes.
    pub size_bytes: u32,
    /// See [`Target::format`].
    pub format: u8,
    /// What it is for.
    pub purpose: Purpose,
}

impl Item {
    /// An item of a backup, which is only rendered: it has no body in this cluster, and no topic.
    pub fn detached(
        number: u64,
        subscription: SubscriptionId,
        format: u8,
        purpose: Purpose,
    ) -> Self {
        Self {
            number,
            body: PackedName::BEFORE_ALL,
            topic: QueueId(0),
            subscription,
            size_bytes: 0,
            format,
            purpose,
        }
    }

    /// The name under which the log has its body.
    pub fn body(&self) -> Name {
        self.body.name()
    }

    /// Its flow in this outbox.
    pub fn flow(&self, destination: Destination) -> Flow {
        Flow {
            destination,
            source: self.topic,
            subscription: self.subscription,
        }
    }

    /// The `SequenceNumber` of its publish, in a partition of this epoch.
    pub(crate) fn sequence(&self, epoch: u8) -> u64 {
        self.body.sequence(epoch)
    }

    /// The wall-clock time at which it entered its outbox, in ms since the epoch. Too late if the clock was set back.
    pub fn appended_at_ms(&self) -> u64 {
        self.number >> TIME_SHIFT
    }
}

/// The outboxes, high-water marks and topic statistics of a partition.
#[derive(Debug, Default, Clone)]
pub struct Outboxes {
    last_number: u64,
    items: BTreeMap<Destination, SharedDeque<Item>>,
    /// The highest number that a queue has taken from a source partition. Removed only with the queue.
    marks: BTreeMap<(QueueId, PartitionId), u64>,
    /// The same by outbox and source partition, for FIFO queues that have changed their spread.
    split_marks: BTreeMap<(Destination, PartitionId), SplitMarks>,
    /// One for each item with [`Purpose::Forward`], by its number.
    forwarded: SharedMap<u64, Forwarded>,
    topics: BTreeMap<QueueId, TopicStatistics>,
    flows: Flows,
    /// The part of `flows` that has [`Purpose::Replay`].
    replayed_flows: Flows,
    /// The totals for the estimate of memory.
    item_count: usize,
    subscription_count: usize,
    listed_marks: usize,
    /// The copies that were skipped since the partition last took this count. It is not stored.
    pub(crate) skipped: u64,
    /// Their queues, as far as they are known.
    pub(crate) skipped_for: Vec<QueueId>,
}

/// A published message that is not a duplicate.
pub(crate) struct Accepted {
    /// Its bit in the masks of its command.
    pub bit: u32,
    pub name: PackedName,
    pub size_bytes: u32,
}

impl Outboxes {
    /// The topics, buses, schedule groups and queues that have statistics here.
    pub fn with_statistics(&self) -> impl Iterator<Item = QueueId> {
        self.topics.keys().copied()
    }

    /// The queues with high-water marks or statistics that only their deletion removes. One may appear several times.
    pub(crate) fn awaiting_deletion(&self) -> impl Iterator<Item = QueueId> {
        let topics = self.topics.iter().filter(|(_, topic)| !topic.is_deleted);
        let marks = self.marks.keys().map(|(queue, _)| *queue);
        let split = self.split_marks.keys().map(|(outbox, _)| outbox.queue);
        marks.chain(split).chain(topics.map(|(queue, _)| *queue))
    }

    /// Whether dead letters of subscriptions, rules or schedules were reported to a queue in this partition.
    pub fn has_taken_dead_letters(&self, queue: QueueId) -> bool {
        let statistics = self.topics.get(&queue);
        let reported = statistics.and_then(|queue| queue.subscriptions.get(&SKIPPED_COPIES));
        reported.is_some_and(|reported| reported.counts.dead_lettered > 0)
    }

    /// Whether no item waits.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The number of the latest item.
    pub fn last_number(&self) -> u64 {
        self.last_number
    }

    /// Each outbox with its oldest and its latest item.
    pub fn ends(&self) -> impl Iterator<Item = (Destination, &Item, &Item)> {
        let outboxes = self.items.iter();
        outboxes.filter_map(|(to, items)| Some((*to, items.front()?, items.back()?)))
    }

    /// The items of an outbox whose numbers are above `after`, in order.
    pub fn items_after(&self, to: Destination, after: u64) -> impl Iterator<Item = &Item> {
        self.items.get(&to).into_iter().flat_map(move |items| {
            let start = items.partition_point(|item| item.number <= after);
            items.iter_from(start)
        })
    }

    /// How many items wait.
    pub fn item_count(&self) -> usize {
        self.item_count
    }

    /// The statistics of a topic, from the subscription after `after` on.
    pub fn statistics_page(&self, topic: QueueId, after: Option<SubscriptionId>) -> StatisticsPage {
        let topic = self.topics.get(&topic);
        topic.map(|it| it.page(after)).unwrap_or_default()
    }

    pub(crate) fn flows(&self) -> impl Iterator<Item = (Flow, Backlog)> {
        self.flows.iter()
    }

    /// The items of a flow, without those of [`Purpose::Replay`].
    pub(crate) fn backlog_without_replayed(&self, flow: Flow) -> Backlog {
        let all = self.flows.get(flow);
        let replayed = self.replayed_flows.get(flow);
        Backlog {
            messages: all.messages - replayed.messages,
            bytes: all.bytes - replayed.bytes,
        }
    }

    /// The flows that have items in one outbox, each with the number of its items.
    pub fn flows_to(&self, destination: Destination) -> impl Iterator<Item = (Flow, u64)> {
        let flows = self.flows.of_outbox(destination);
        flows.map(|(flow, backlog)| (flow, backlog.messages))
    }

    /// Estimated memory, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.item_count * size_of::<Item>()
            + self.items.len() * OUTBOX_BYTES
            + (self.marks.len() + 2 * self.split_marks.len()) * MARK_BYTES
            + self.listed_marks * size_of::<u64>()
            + self.forwarded.len() * FORWARDED_BYTES
            + (self.topics.len() + self.subscription_count) * STATISTICS_BYTES
    }

    /// The parts of [`Self::bytes`] by queue: items count for the queue that they wait for, and statistics for their topic.
    pub(crate) fn bytes_by_queue(&self) -> impl Iterator<Item = (QueueId, usize)> {
        let items = self.flows().map(|(flow, size)| {
            let item_bytes = size_of::<Item>() + usize::from(flow.is_forwarded()) * FORWARDED_BYTES;
            (flow.destination.queue, size.messages as usize * item_bytes)
        });
        let topics = self.topics.iter();
        items.chain(topics.map(|(id, topic)| (*id, topic.subscriptions.len() * STATISTICS_BYTES)))
    }

    /// Adds each body that an item refers to, once.
    pub(crate) fn collect_live_runs(&self, live: &mut Vec<LiveRun>) {
        let mut names: Vec<PackedName> = self
            .items
            .values()
            .flat_map(SharedDeque::iter)
            .map(|it| it.body)
            .collect();
        names.sort_unstable();
        names.dedup();
        collect_sorted(names.into_iter(), live);
    }

    /// Skips the numbers that lost entries may have used, even if the wall clock is behind them.
    pub(crate) fn begin_incarnation(&mut self) {
        if self.last_number > 0 {
            self.last_number = self.last_number.saturating_add(1 << 32);
        }
    }

    /// The highest number that a queue has taken from a source.
    pub(crate) fn mark(&self, queue: QueueId, source: PartitionId) -> u64 {
        self.marks.get(&(queue, source)).copied().unwrap_or(0)
    }

    pub(crate) fn set_mark(&mut self, queue: QueueId, source: PartitionId, number: u64) {
        self.marks.insert((queue, source), number);
    }

    /// Forgets a deleted queue or topic. The items of a topic are still delivered.
    pub(crate) fn forget(&mut self, queue: QueueId) {
        let marks = (queue, PartitionId(0))..=(queue, PartitionId(u32::MAX));
        self.marks.extract_if(marks, |_, _| true).for_each(drop);
        self.split_marks
            .retain(|(outbox, _), _| outbox.queue != queue);
        self.count_listed_marks();
        if let Some(topic) = self.topics.get_mut(&queue) {
            topic.is_deleted = true;
        }
        self.remove_if_drained(queue);
    }

    fn remove_if_drained(&mut self, topic: QueueId) {
        let is_drained = |it: &TopicStatistics| it.is_deleted && it.backlog.messages == 0;
        if self.topics.get(&topic).is_some_and(is_drained)
            && let Some(removed) = self.topics.remove(&topic)
        {
            self.subscription_count -= removed.subscriptions.len();
        }
    }

    /// Appends the items of a publish for which [`Self::first_full`] found room. `holding` is for ordered dead letters.
    pub(crate) fn publish(
        &mut self,
        topic: QueueId,
        publish: &Publish,
        accepted: &[Accepted],
        (holding, limit): (Option<Destination>, BacklogLimit),
        day_ms: u64,
    ) {
        self.topics.entry(topic).or_default().published += accepted.len() as u64;
        let among = |mask: u32| accepted.iter().filter(move |it| it.bit & mask != 0);
        let mut rooms = Vec::new();
        for subscriber in &publish.subscribers {
            let statistics = self.statistics(topic, subscriber.id);
            statistics.counts.filtered += among(subscriber.filtered).count() as u64;
            rooms.clear();
            rooms.extend(
                subscriber
                    .routes
                    .iter()
                    .map(|route| self.room((topic, subscriber.id), route, limit)),
            );
            for (route, &room) in subscriber.routes.iter().zip(&rooms) {
                for message in among(route.messages) {
                    let item = Item {
                        number: 0,
                        body: message.name,
                        topic,
                        subscription: subscriber.id,
                        size_bytes: message.size_bytes,
                        format: 0,
                        purpose: Purpose::Queue,
                    };
                    if !holding.is_some_and(|to| {
                        room == Room::Backlog && self.hold(item, route, to, day_ms)
                    }) {
                        self.route(item, route, room, day_ms);
                    }
                }
            }
        }
    }

    /// Appends a message of a history for a subscription or replay.
    pub(crate) fn append_from_history(
        &mut self,
        (topic, subscription): (QueueId, SubscriptionId),
        body: PackedName,
        message: &ReplayItem,
        purpose: Purpose,
        day_ms: u64,
    ) {
        let item = Item {
            number: 0,
            body,
            topic,
            subscription,
            size_bytes: message.size_bytes,
            format: 0,
            purpose,
        };
        if is_skipped(&message.target, message.dead_letter) {
            return self.skip(item, day_ms);
        }
        self.statistics(topic, subscription).dead_letter = message.dead_letter;
        match &message.target {
            Ok(target) => self.append(item, *target, purpose, day_ms),
            Err(failure) => self.fail(item, failure.clone(), message.dead_letter, day_ms),
        }
    }

    /// The items of a subscription or replay that wait, dead letters included, and how many have failed.
    pub(crate) fn waiting_and_failed(&self, topic: QueueId, id: SubscriptionId) -> (Backlog, u64) {
        let known = self.topics.get(&topic);
        let Some(it) = known.and_then(|it| it.subscriptions.get(&id)) else {
            return Default::default();
        };
        let waiting = Backlog {
            messages: it.waiting(),
            bytes: it.backlog.bytes + it.dead_letters.bytes,
        };
        (waiting, it.counts.failed)
    }

    /// Forgets the other replays of a queue, unless items of them wait.
    pub(crate) fn forget_other_replays(&mut self, queue: QueueId, current: SubscriptionId) {
        if let Some(known) = self.topics.get_mut(&queue).map(|it| &mut it.subscriptions) {
            let before = known.len();
            known.retain(|id, it| it.waiting() > 0 || [current, SKIPPED_COPIES].contains(id));
            self.subscription_count -= before - known.len();
        }
    }

    fn route(&mut self, item: Item, route: &Route, room: Room, day_ms: u64) {
        if is_skipped(&route.target, route.dead_letter)
            || (room == Room::None && route.overflow.may_skip)
        {
            self.skipped_for
                .extend(route.target.iter().map(|target| target.destination.queue));
            return self.skip(item, day_ms);
        }
        // An earlier copy of the same event may have filled the backlog, which must not drop this one.
        let has_room = room == Room::Backlog || route.dead_letter.is_none();
        self.statistics(item.topic, item.subscription).dead_letter = route.dead_letter;
        match &route.target {
            Ok(target) if has_room => {
                let purpose = match target.is_buffer {
                    true => Purpose::Buffer,
                    false => Purpose::Queue,
                };
                self.append(item, *target, purpose, day_ms);
            }
            Ok(_) => self.fail(item, Failure::BacklogFull, route.dead_letter, day_ms),
            Err(failure) => self.fail(item, failure.clone(), route.dead_letter, day_ms),
        }
    }

    fn skip(&mut self, item: Item, day_ms: u64) {
        self.skipped += 1;
        let statistics = self.statistics(item.topic, item.subscription);
        statistics.counts.skipped += 1;
        statistics.last_failure = Some((day_ms, Failure::BacklogFull));
    }

    fn fail(&mut self, item: Item, failure: Failure, dead_letter: Option<Target>, day_ms: u64) {
        let statistics = self.statistics(item.topic, item.subscription);
        match failure {
            Failure::Denied => statistics.counts.denied += 1,
            _ => statistics.counts.failed += 1,
        }
        statistics.last_failure = Some((day_ms, failure));
        if let Some(target) = dead_letter {
            self.append(item, target, Purpose::DeadLetter, day_ms);
        }
    }

    fn append(&mut self, item: Item, target: Target, purpose: Purpose, day_ms: u64) {
        let earliest = day_ms.min(u64::MAX >> (TIME_SHIFT + 1)) << TIME_SHIFT;
        self.last_number = earliest.max(self.last_number + 1);
        let item = Item {
            number: self.last_number,
            format: target.format,
            purpose,
            ..item
        };
        self.insert(target.destination, item);
    }

    fn insert(&mut self, to: Destination, item: Item) {
        self.items.entry(to).or_default().push_back(item);
        self.item_count += 1;
        let statistics = self.statistics(item.topic, item.subscription);
        statistics.backlog_for(item.purpose).add(item.size_bytes);
        let topic = self.topics.entry(item.topic).or_default();
        topic.backlog.add(item.size_bytes);
        self.flows.add(item.flow(to), item.size_bytes);
        if item.purpose == Purpose::Replay {
            self.replayed_flows.add(item.flow(to), item.size_bytes);
        }
    }

    /// Removes the first item of an outbox if its number is at most `through`.
    fn pop(&mut self, to: Destination, through: u64) -> Option<Item> {
        let items = self.items.get_mut(&to)?;
        let item = *items.front().filter(|item| item.number <= through)?;
        items.pop_front();
        if items.is_empty() {
            self.items.remove(&to);
        }
        self.count_removed(to, &item);
        Some(item)
    }

    fn count_removed(&mut self, to: Destination, item: &Item) {
        self.item_count -= 1;
        if item.purpose == Purpose::Forward {
            self.forwarded.remove(&item.number);
        }
        let statistics = self.statistics(item.topic, item.subscription);
        statistics.backlog_for(item.purpose).remove(item.size_bytes);
        let topic = self.topics.entry(item.topic).or_default();
        topic.backlog.remove(item.size_bytes);
        self.flows.remove(item.flow(to), item.size_bytes);
        if item.purpose == Purpose::Replay {
            self.replayed_flows.remove(item.flow(to), item.size_bytes);
        }
    }

    /// Removes the waiting copies of a queue's replays, and returns how many there were.
    pub(crate) fn discard_copies(&mut self, queue: QueueId) -> u64 {
        if self
            .topics
            .get(&queue)
            .is_none_or(|it| it.backlog.messages == 0)
        {
            return 0;
        }
        let is_copy = |item: &Item| item.topic == queue && item.purpose != Purpose::Forward;
        let mut discarded: Vec<(Destination, Item)> = Vec::new();
        self.items.retain(|to, items| {
            let before = discarded.len();
            let copies = items.iter().filter(|item| is_copy(item));
            discarded.extend(copies.map(|item| (*to, *item)));
            if discarded.len() > before {
                *items = items
                    .iter()
                    .filter(|item| !is_copy(item))
                    .copied()
                    .collect();
            }
            !items.is_empty()
        });
        for (to, item) in &discarded {
            self.count_removed(*to, item);
        }
        discarded.len() as u64
    }

    /// Removes the items that a destination has taken.
    pub(crate) fn trim(&mut self, to: Destination, through: u64) {
        while let Some(item) = self.pop(to, through) {
            let counts = &mut self.statistics(item.topic, item.subscription).counts;
            match item.purpose {
                Purpose::Queue | Purpose::Replay => counts.delivered += 1,
                Purpose::DeadLetter => counts.dead_lettered += 1,
                Purpose::Buffer | Purpose::Forward => {}
            }
            self.remove_if_drained(item.topic);
        }
    }

    /// Adds what happened outside the partition to the statistics of a subscription.
    pub(crate) fn report(&mut self, topic: QueueId, report: &Report, day_ms: u64) {
        let known = &self.topics.entry(topic).or_default().subscriptions;
        if known.len() >= REPORTED_MAX && !known.contains_key(&report.subscription) {
            return;
        }
        let statistics = self.statistics(topic, report.subscription);
        statistics.counts.add(DeliveryCounts {
            delivered: report.delivered.into(),
            failed: report.failed.into(),
            dead_lettered: report.dead_lettered.into(),
            ..DeliveryCounts::default()
        });
        if let Some(error) = &report.error {
            statistics.last_failure = Some((day_ms, Failure::Other(error.clone())));
        }
    }

    /// Forgets the subscriptions that a current publish does not name, once nothing waits for them.
    pub(crate) fn forget_ended(&mut self, topic: QueueId, publish: &Publish) {
        let known = &mut self.topics.entry(topic).or_default().subscriptions;
        let before = known.len();
        if before > publish.subscribers.len() {
            let mut current: Vec<_> = publish.subscribers.iter().map(|it| it.id).collect();
            current.sort_unstable();
            known.retain(|id, it| it.waiting() > 0 || current.binary_search(id).is_ok());
            self.subscription_count -= before - known.len();
        }
    }

    fn statistics(
        &mut self,
        topic: QueueId,
        subscription: SubscriptionId,
    ) -> &mut SubscriptionStatistics {
        let known = &mut self.topics.entry(topic).or_default().subscriptions;
        known.entry(subscription).or_insert_with(|| {
            self.subscription_count += 1;
            SubscriptionStatistics::default()
        })
    }
}

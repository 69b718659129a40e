//! Histories and replays in one partition, with the test as the leader.

use hikyaku_queue::{
    ChosenMessage, Destination, Feature, Name, Operation, PartitionId, Publish, Purpose, QueueId,
    QueueKind, QueueOptions, ReplayItem, ReplayOrder, ReplayProgress, ReplayState, ReplayStep,
    Reply, Route, SendMessage, Subscriber, SubscriptionId, Target,
};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::model::Model;
use crate::options::{HISTORY, LONG_DELAYS};
use crate::support::{FIFO, HOUR, MINUTE, QUEUE, Queue, SECOND, grouped};

const ID: SubscriptionId = SubscriptionId([5; 16]);
const TO: Destination = Destination {
    queue: QueueId(30),
    partition: PartitionId(4),
};
const TARGET: Target = Target {
    destination: TO,
    format: 1,
    is_buffer: false,
};

/// A replay to another queue.
pub fn order(from_ms: u64, until_ms: u64) -> ReplayOrder {
    ReplayOrder {
        id: ID,
        started_ms: 1,
        from_ms,
        until_ms: Some(until_ms),
        target: Some(TO.queue),
        rate: None,
        is_cancelled: false,
    }
}

/// A subscription's replay, which new messages follow.
pub fn open_ended(from_ms: u64) -> ReplayOrder {
    ReplayOrder {
        until_ms: None,
        target: None,
        ..order(from_ms, 0)
    }
}

pub fn item(name: Name) -> ReplayItem {
    ReplayItem {
        name,
        size_bytes: 1,
        target: Ok(TARGET),
        dead_letter: None,
    }
}

/// A queue or topic with a history.
pub struct Source {
    pub host: Queue,
    /// Applies the same commands, unless a test exceeds the limits of outboxes.
    model: Option<Model>,
    pub now: u64,
    /// Every message with the time in its body.
    pub sent: Vec<(Name, u64)>,
    /// What the destination has taken, in order.
    pub taken: Vec<(Name, Purpose)>,
}

impl Source {
    pub fn new(kind: QueueKind) -> Self {
        let host = Queue::with_options(kind, &[HISTORY, LONG_DELAYS]);
        Self {
            host,
            model: None,
            now: MINUTE,
            sent: Vec::new(),
            taken: Vec::new(),
        }
    }

    fn with_model(kind: QueueKind) -> Self {
        let mut source = Self::new(kind);
        source.model = Some(Model::new(source.host.partition.id()));
        source.put();
        source
    }

    pub fn apply(&mut self, operation: Operation) -> Reply {
        let mut command = self.host.command(operation);
        command.not_after = self.now;
        let reply = self.host.apply_command(self.now, command.clone());
        if let Some(model) = &mut self.model {
            let index = self.host.partition.applied().index;
            assert_eq!(
                model.apply_entry(index, self.now, &[command]),
                std::slice::from_ref(&reply)
            );
        }
        reply
    }

    fn put(&mut self) {
        self.host.descriptor.version += 1;
        self.apply(Operation::PutDescriptor(self.host.descriptor.clone()));
    }

    fn set_order(&mut self, order: ReplayOrder) {
        self.set_orders(vec![order]);
    }

    pub fn set_orders(&mut self, orders: Vec<ReplayOrder>) {
        let orders = ReplayOrder::encode_all(orders);
        self.host
            .descriptor
            .extensions
            .set(QueueOptions::REPLAYS, orders);
        self.put();
    }

    /// The messages of the next entry.
    fn messages(&mut self, count: u32) -> Vec<SendMessage> {
        let index = self.host.partition.applied().index + 1;
        let messages = (0..count).map(|ordinal| {
            self.sent.push((Name { index, ordinal }, self.now));
            grouped("g", &self.sent.len().to_string())
        });
        messages.collect()
    }

    fn send(&mut self, count: u32) {
        let messages = self.messages(count);
        assert!(matches!(
            self.apply(Operation::Send { messages }),
            Reply::Sent(_)
        ));
    }

    pub fn publish(&mut self, count: u32) {
        let route = Route {
            overflow: Default::default(),
            messages: u32::MAX,
            target: Ok(TARGET),
            dead_letter: None,
        };
        let publish = Publish {
            messages: self.messages(count),
            subscribers: vec![Subscriber {
                id: ID,
                filtered: 0,
                routes: vec![route],
            }],
            backlog_max: u32::MAX,
            is_current: true,
        };
        assert!(matches!(
            self.apply(Operation::Publish(publish)),
            Reply::Sent(_)
        ));
    }

    /// A publish that was matched before the subscription existed.
    fn publish_by_earlier_descriptor(&mut self) {
        let publish = Publish {
            messages: self.messages(2),
            subscribers: Vec::new(),
            backlog_max: u32::MAX,
            is_current: true,
        };
        let mut command = self.host.command(Operation::Publish(publish));
        command.descriptor_version -= 1;
        command.not_after = self.now;
        let reply = self.host.apply_command(self.now, command);
        assert!(matches!(reply, Reply::Sent(_)), "{reply:?}");
    }

    fn remove(&mut self, name: Name) -> bool {
        let messages = vec![ChosenMessage {
            name,
            message_group: Some("g".to_owned()),
        }];
        self.apply(Operation::Remove { messages }) == Reply::Removed(vec![true])
    }

    fn purge(&mut self) {
        self.host.descriptor.purge_epoch += 1;
        self.put();
    }

    /// The step that a leader makes of the next page.
    pub fn read(&self, max: usize) -> Option<ReplayStep> {
        let page = self.host.partition.replay_page(QUEUE, ID, max)?;
        let period = page.order.from_ms..=page.order.until_ms.unwrap_or(u64::MAX);
        let sent_at = |name: &Name| self.sent[self.sent.partition_point(|(it, _)| it < name)].1;
        let names = page.names.iter();
        let names =
            names.filter(|name| **name > page.last_before_order || period.contains(&sent_at(name)));
        Some(ReplayStep {
            id: ID,
            started_ms: page.order.started_ms,
            after: page.after,
            through: page.names.last().copied().unwrap_or(page.after),
            items: names.copied().map(item).collect(),
            is_last: page.is_last,
            has_failed: false,
        })
    }

    pub fn step(&mut self, max: usize) -> Option<Reply> {
        let step = self.read(max)?;
        Some(self.apply(Operation::Replay(step)))
    }

    /// The destination takes what waits.
    pub fn relay(&mut self) {
        let outboxes = self.host.partition.outboxes();
        self.taken.extend(
            outboxes
                .items_after(TO, 0)
                .map(|it| (it.body(), it.purpose)),
        );
        self.apply(Operation::Trim {
            taken: vec![(TO, u64::MAX)],
        });
    }

    /// Runs the replay to its end, and returns all that the destination got.
    pub fn finish(&mut self) -> Vec<Name> {
        for _ in 0..1_000 {
            self.relay();
            if self.step(100).is_none() {
                return self.taken.iter().map(|(name, _)| *name).collect();
            }
        }
        panic!("the replay does not end");
    }

    pub fn names(&self) -> Vec<Name> {
        self.sent.iter().map(|(name, _)| *name).collect()
    }

    fn progress(&self) -> ReplayProgress {
        self.host.partition.replays(QUEUE)[0]
    }

    /// The bodies that storage keeps, in order; one that is in two runs comes twice.
    fn live(&self) -> Vec<Name> {
        let mut live = Vec::new();
        for run in self.host.partition.live_runs() {
            for index in run.first_index..run.first_index + run.entries {
                live.extend(
                    (run.ordinal..run.ordinal + run.count).map(|ordinal| Name { index, ordinal }),
                );
            }
        }
        live.sort_unstable();
        live
    }
}

#[test]
fn a_history_keeps_deleted_messages_as_stored_bytes_until_it_is_trimmed() {
    let mut source = Source::new(QueueKind::Standard);
    source.send(3);
    assert_eq!(source.host.partition.stored_bytes(QUEUE), 6);
    for delivery in source.host.receive(MINUTE, 10) {
        source.host.delete(MINUTE, delivery.receipt).unwrap();
    }
    source.host.apply(HOUR, Operation::Housekeep);
    source.host.run_timers(MINUTE + HOUR - 1);
    assert_eq!(
        (source.live(), source.host.partition.stored_bytes(QUEUE)),
        (source.names(), 3)
    );

    source.host.run_timers(MINUTE + HOUR);
    assert_eq!(
        (source.live(), source.host.partition.stored_bytes(QUEUE)),
        (vec![], 0)
    );
}

#[test]
fn a_replay_waits_for_its_destination_and_the_history_for_the_replay() {
    let mut source = Source::new(QueueKind::Standard);
    source.send(4_100);
    source.set_order(order(0, MINUTE));
    assert_eq!(source.step(4_000), Some(Reply::Recorded));
    assert_eq!(source.step(10), Some(Reply::BacklogFull(ID)));
    let progress = source.progress();
    assert_eq!(
        (progress.copied, progress.waiting, progress.remaining),
        (4_000, 4_000, 100)
    );

    source.now += 2 * HOUR;
    source.apply(Operation::RunTimers);
    assert_eq!(source.finish(), source.names());
    assert_eq!(source.progress().state, ReplayState::Completed);
    assert_eq!(source.host.run_timers(source.now), 1);
}

#[test]
fn twice_as_many_copies_may_wait_for_pipelined_deliveries() {
    let mut source = Source::new(QueueKind::Standard);
    let level = Feature::PipelinedDeliveries.level();
    source.host.set_level_and_day(0, level, 0);
    source.send(8_100);
    source.set_order(order(0, MINUTE));
    assert_eq!(source.step(7_999), Some(Reply::Recorded));
    assert_eq!(source.step(1), Some(Reply::Recorded));
    assert_eq!(source.step(1), Some(Reply::BacklogFull(ID)));
}

#[test]
fn a_replay_that_is_stopped_takes_no_more_steps() {
    let cancel = |it: &mut Source| {
        it.set_order(ReplayOrder {
            is_cancelled: true,
            ..order(0, MINUTE)
        })
    };
    let turn_off = |it: &mut Source| it.host.set_option(MINUTE, HISTORY.0, None);
    let fail = |it: &mut Source| {
        let step = ReplayStep {
            has_failed: true,
            ..it.read(1).unwrap()
        };
        it.apply(Operation::Replay(step));
    };
    let stops: [fn(&mut Source); 4] = [cancel, Source::purge, turn_off, fail];
    // With how many copies arrive: the second still waits when it is stopped.
    let states = [
        (ReplayState::Cancelled, 1),
        (ReplayState::Failed, 1),
        (ReplayState::Failed, 2),
        (ReplayState::Failed, 2),
    ];
    for (stop, (state, copies)) in stops.into_iter().zip(states) {
        let mut source = Source::new(FIFO);
        source.send(5);
        source.set_order(order(0, MINUTE));
        source.step(1);
        source.relay();
        source.step(1);
        let late = source.read(2).unwrap();
        stop(&mut source);
        source.host.reopen();

        assert_eq!(source.apply(Operation::Replay(late)), Reply::Outdated);
        assert_eq!(source.finish(), source.names()[..copies]);
        let progress = source.progress();
        assert_eq!((progress.state, progress.copied), (state, copies as u64));
        assert!(!source.host.partition.is_replaying());
    }
}

#[test]
fn a_new_order_starts_again_and_rejects_the_steps_of_the_old_one() {
    let mut source = Source::new(QueueKind::Standard);
    source.send(3);
    source.set_order(order(0, MINUTE));
    let old = source.read(2).unwrap();
    source.set_order(ReplayOrder {
        started_ms: 2,
        ..order(0, MINUTE)
    });
    assert_eq!(source.apply(Operation::Replay(old)), Reply::Outdated);
    assert_eq!(source.finish(), source.names());
}

#[test]
fn copies_duplicates_and_messages_that_are_still_scheduled_are_not_replayed() {
    let mut source = Source::new(FIFO);
    let mut messages = source.messages(5);
    messages[0].options.is_replayed = true;
    messages[1].delay_ms = Some(HOUR);
    messages[2].delay_ms = Some(SECOND);
    messages[4].deduplication_id = messages[3].deduplication_id.clone();
    source.apply(Operation::Send { messages });
    source.now += SECOND;
    source.host.run_timers(source.now);
    source.set_order(order(0, source.now));
    assert_eq!(source.finish(), source.names()[2..4]);
}

#[test]
fn a_subscription_catches_up_again_after_too_many_held_publishes() {
    let mut source = Source::new(FIFO);
    source.publish(2);
    source.relay();
    source.taken.clear();
    source.set_order(open_ended(0));
    let last = source.read(10).unwrap();
    source.publish(1);
    source.apply(Operation::Replay(last));
    let stale = source.read(10).unwrap();
    (0..205).for_each(|_| source.publish(10));
    source.host.reopen();
    source.apply(Operation::Replay(stale));
    source.publish(1);
    assert_eq!(source.finish(), source.names());
}

#[test]
fn a_publish_from_before_a_subscription_reaches_it_in_order_at_any_stage_of_its_replay() {
    for (archived, steps) in [(0, 0), (3, 0), (3, 1), (3, 2)] {
        let mut source = Source::new(FIFO);
        source
            .host
            .set_level_and_day(0, Feature::LatePublishes.level(), 0);
        (0..archived).for_each(|_| source.publish(1));
        source.relay();
        source.taken.clear();
        source.set_order(open_ended(0));
        for _ in 0..steps {
            let step = source.read(10);
            // Fixes the end behind this message, and holds the next one.
            source.publish(1);
            source.apply(Operation::Replay(step.unwrap()));
            source.publish(1);
        }
        source.publish_by_earlier_descriptor();
        source.host.reopen();
        source.publish(1);
        assert_eq!(source.finish(), source.names(), "{archived} {steps}");
        assert_eq!(source.progress().state, ReplayState::Completed);
    }
}

#[derive(Debug, Clone)]
enum Event {
    Add(u32),
    Wait(u64),
    /// The leader reads a page.
    Read(usize),
    /// One of the latest steps is applied, perhaps not for the first time.
    Apply(Index),
    Relay,
    RunTimers,
    Reopen,
    /// Only on a queue, as is the next one.
    Remove(Index),
    Purge,
}

/// What must happen to the messages of a source, kept beside it.
#[derive(Default)]
struct Expected {
    steps: Vec<ReplayStep>,
    /// Messages that left the history before a step copied them.
    gone: Vec<Name>,
    /// Whether a purge has ended the replay.
    has_failed: bool,
}

impl Expected {
    fn play(&mut self, source: &mut Source, event: &Event, is_topic: bool) {
        let outboxes = source.host.partition.outboxes();
        let mut copied: Vec<Name> = outboxes.items_after(TO, 0).map(|it| it.body()).collect();
        copied.extend(source.taken.iter().map(|(name, _)| *name));
        match *event {
            Event::Add(count) if is_topic => source.publish(count),
            Event::Add(count) => source.send(count),
            Event::Wait(ms) => source.now += ms,
            Event::Read(max) => self.steps.extend(source.read(max)),
            Event::Apply(pick) if !self.steps.is_empty() => {
                let recent = &self.steps[self.steps.len().saturating_sub(2)..];
                source.apply(Operation::Replay(pick.get(recent).clone()));
            }
            Event::Relay => source.relay(),
            Event::RunTimers => drop(source.apply(Operation::RunTimers)),
            Event::Reopen => source.host.reopen(),
            Event::Remove(pick) if !is_topic && !source.sent.is_empty() => {
                let name = pick.get(&source.sent).0;
                if source.remove(name) && !copied.contains(&name) {
                    self.gone.push(name);
                }
            }
            Event::Purge if !is_topic => {
                let replays = source.host.partition.replays(QUEUE);
                self.has_failed |= replays.iter().any(|it| it.state == ReplayState::Running);
                source.purge();
                let is_taken = |name: &Name| source.taken.iter().any(|(it, _)| it == name);
                self.gone
                    .extend(source.names().into_iter().filter(|it| !is_taken(it)));
            }
            Event::Apply(_) | Event::Remove(_) | Event::Purge => {}
        }
        let outboxes = source.host.partition.outboxes();
        let mut needed: Vec<Name> = outboxes.items_after(TO, 0).map(|it| it.body()).collect();
        needed.extend(
            source
                .model
                .iter()
                .flat_map(|it| it.queue(QUEUE).unwrap().bodies()),
        );
        needed.sort_unstable();
        needed.dedup();
        assert_eq!(source.live(), needed);
    }
}

fn events(max: usize, longest_wait_ms: u64) -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        20 => (1..4_u32).prop_map(Event::Add),
        10 => select(vec![1, SECOND, 4 * SECOND, 9 * SECOND, longest_wait_ms]).prop_map(Event::Wait),
        14 => select(vec![1, 3, 100]).prop_map(Event::Read),
        16 => any::<Index>().prop_map(Event::Apply),
        4 => Just(Event::Relay),
        4 => Just(Event::RunTimers),
        4 => Just(Event::Reopen),
        4 => any::<Index>().prop_map(Event::Remove),
        1 => Just(Event::Purge),
    ];
    vec(event, 0..max)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

    #[test]
    fn a_queue_replays_each_message_of_the_period_once_and_in_order(
        kind in select(vec![QueueKind::Standard, FIFO]),
        before in events(60, MINUTE),
        during in events(60, HOUR),
        ends: [Index; 2],
    ) {
        let (mut source, mut expected) = (Source::with_model(kind), Expected::default());
        source.send(1);
        before.iter().for_each(|it| expected.play(&mut source, it, false));
        let [one, other] = ends.map(|it| it.get(&source.sent).1);
        let period = one.min(other)..=one.max(other);
        source.set_order(order(*period.start(), *period.end()));
        let in_period = source.sent.iter().filter(|(_, at)| period.contains(at));
        let mut names: Vec<Name> = in_period.map(|(name, _)| *name).collect();
        during.iter().for_each(|it| expected.play(&mut source, it, false));

        names.retain(|it| !expected.gone.contains(it));
        prop_assert_eq!(&source.finish(), &names);
        let progress = source.progress();
        prop_assert_eq!(progress.copied, names.len() as u64);
        match expected.has_failed {
            true => prop_assert_eq!(progress.state, ReplayState::Failed),
            false => prop_assert_eq!((progress.state, progress.remaining), (ReplayState::Completed, 0)),
        }
    }

    #[test]
    fn new_publishes_follow_the_replayed_ones_in_order_and_each_once(
        before in events(40, MINUTE),
        during in events(80, HOUR),
        start: Index,
    ) {
        let (mut source, mut expected) = (Source::with_model(FIFO), Expected::default());
        source.publish(1);
        before.iter().for_each(|it| expected.play(&mut source, it, true));
        source.relay();
        source.taken.clear();
        let (from_ms, archived) = (start.get(&source.sent).1, source.sent.len());
        source.set_order(open_ended(from_ms));
        during.iter().for_each(|it| expected.play(&mut source, it, true));
        source.finish();
        source.publish(1);
        source.relay();

        let sent = source.sent.iter().enumerate().filter(|(_, (_, at))| *at >= from_ms);
        let purpose = |nth| if nth < archived { Purpose::Replay } else { Purpose::Queue };
        let all: Vec<_> = sent.map(|(nth, (name, _))| (*name, purpose(nth))).collect();
        prop_assert_eq!(source.taken, all);
    }
}

#[test]
fn a_replay_finds_the_messages_of_a_held_outage_at_their_real_time() {
    let mut source = Source::new(FIFO);
    source.send(1);
    source.now += 10 * SECOND;
    let held = hikyaku_queue::HeldTime {
        ahead_ms: HOUR.cast_signed(),
        step_ms: 0,
        has_outage: true,
    };
    source.host.hold(source.now, 0, held);
    source.send(1);
    source.set_order(open_ended(HOUR));
    let page = source.host.partition.replay_page(QUEUE, ID, 10);
    assert_eq!(page.map(|page| page.names), Some(vec![source.sent[1].0]));
}

//! What the leader and the storage read from a partition between entries.

use crate::slice::Messages;
use crate::slice::fair::FairGroups;

use super::{Hosted, Partition};
use crate::batch::{MESSAGE_OVERHEAD_BYTES, RECEIVE_BYTES, SQS_BATCH_SIZE};
use crate::descriptor::Descriptor;
use crate::format::Feature;
use crate::ids::{Name, PackedName, QueueId, RequestId};
use crate::limits::{DeliveryLimits, Limit};
use crate::messages::history::History;
use crate::messages::live_run::{LiveRun, union};
use crate::messages::scheduled::Moment;
use crate::messages::tracked::TRACKED_BYTES;
use crate::operation;
use crate::outbox::flows::Flow;
use crate::slice::Slice;
use crate::slice::backlogs::GroupBacklog;
use crate::slice::counts::Counts;
use crate::slice::peek::{Look, PeekFilter, PeekPage};

/// About the memory of a message that waits in an outbox for another partition.
const FORWARDED_BYTES: usize = 256;

impl Partition {
    /// Whether a receive at `now` may find a message. The leader proposes no receive that would find
    /// nothing. In rare cases all messages found have expired; the receive then removes them.
    pub fn has_candidate(&self, queue: QueueId, now: u64) -> bool {
        self.slice(queue)
            .is_some_and(|slice| slice.has_candidate(now))
    }

    /// How many message groups of a FIFO queue could deliver after its last command. `None` for other queues.
    pub fn ready_groups(&self, queue: QueueId) -> Option<u64> {
        self.slice(queue)?
            .by_priority()
            .map(|messages| messages.ready_groups())
            .sum()
    }

    /// Whether a receive at `now` with this `ReceiveRequestAttemptId` would repeat the attempt's
    /// answer or be refused. The leader proposes such a receive even if there is no other message.
    pub fn is_repeatable(&self, queue: QueueId, attempt_id: &str, now: u64) -> bool {
        let slice = self
            .slice(queue)
            .filter(|slice| !slice.descriptor.paused.queue);
        slice.is_some_and(|slice| {
            operation::repeated_receive(slice, attempt_id, now).is_some()
                || (self.format_level().supports(Feature::SqsDeliveryRules)
                    && operation::is_refused(slice, attempt_id))
        })
    }

    /// The byte limit that a receive of `max` messages is likely to need, by the mean size of the queue's messages
    /// or by the sizes of the next ten, whichever is more. No command depends on it.
    pub fn expected_bytes(
        &self,
        queue: QueueId,
        max: u64,
        attempt_id: Option<&str>,
        now: u64,
    ) -> u64 {
        let Some(slice) = self.slice(queue) else {
            return 0;
        };
        if let Some(bytes) = attempt_id.and_then(|id| operation::repeated_bytes(slice, id, now)) {
            return bytes;
        }
        let stored: u64 = slice.by_priority().map(Messages::len).sum();
        let stored_bytes: u64 = slice
            .by_priority()
            .map(|messages| messages.sizes().total())
            .sum();
        let mean_bytes = stored_bytes.div_ceil(stored.max(1));
        let largest_batch = (RECEIVE_BYTES as u64)
            .div_ceil(mean_bytes.max(1))
            .max(SQS_BATCH_SIZE.into());
        let by_mean =
            max.min(stored).min(largest_batch) * (mean_bytes + MESSAGE_OVERHEAD_BYTES as u64);
        if !slice
            .by_priority()
            .any(|messages| messages.sizes().has_large())
        {
            return by_mean;
        }
        let count = max.min(u64::from(SQS_BATCH_SIZE)) as usize;
        let upcoming_bytes: u64 = slice
            .by_priority()
            .flat_map(|messages| messages.upcoming_sizes(count, now))
            .take(count)
            .map(|bytes| u64::from(bytes) + MESSAGE_OVERHEAD_BYTES as u64)
            .sum();
        by_mean.max(upcoming_bytes)
    }

    /// Whether the answer to this request is kept. The leader proposes such a retry even if there is
    /// no message to receive.
    pub fn has_answer(&self, request: RequestId) -> bool {
        self.requests.contains(request)
    }

    /// Whether the slice has reached its limit of messages in flight. Then no receive finds a
    /// message, and a short poll of a standard queue is answered [`Reply::OverInFlightLimit`]
    /// without a proposal. A queue with its own cap never is.
    pub fn is_over_in_flight_limit(&self, queue: QueueId, now: u64) -> bool {
        let slice = self
            .slice(queue)
            .filter(|slice| !slice.descriptor.paused.queue);
        slice.is_some_and(|slice| slice.limits().max_in_flight.is_none() && slice.is_full(now))
    }

    /// The caps and rates that the slice applies.
    pub fn limits(&self, queue: QueueId) -> DeliveryLimits {
        self.slice(queue)
            .map_or(DeliveryLimits::NONE, |slice| *slice.limits())
    }

    /// How many message groups and token buckets a change of the queue's descriptor may have to visit.
    pub fn message_groups(&self, queue: QueueId) -> usize {
        self.slice(queue).map_or(0, |slice| {
            let groups = match &slice.messages {
                Messages::Standard(standard) => standard.fair().map_or(0, FairGroups::len),
                Messages::Fifo(fifo) => fifo.group_count(),
            };
            groups
                + slice
                    .messages
                    .group_rates()
                    .map_or(0, |rates| rates.buckets())
        })
    }

    /// Whether the limits per group may miss messages that arrived before them.
    pub fn may_have_exempt_messages(&self, queue: QueueId) -> bool {
        self.slice(queue)
            .is_some_and(Slice::may_have_exempt_messages)
    }

    /// Whether the slice holds back messages that have a deduplication id.
    pub fn debounces(&self, queue: QueueId) -> bool {
        self.slice(queue)
            .is_some_and(|slice| slice.options().debounce.is_some())
    }

    /// The limit that allows a message group no delivery at `now`, or else that of the whole queue. A cap comes before a rate.
    pub fn reached_limit(
        &self,
        queue: QueueId,
        message_group: Option<&str>,
        now: u64,
    ) -> Option<Limit> {
        self.slice(queue)?.reached_limit(message_group, now)
    }

    /// [`Counts::held`], without the cost of the other counts.
    pub fn held(&self, queue: QueueId, now: u64) -> u64 {
        self.slice(queue).map_or(0, |slice| slice.held(now))
    }

    /// How many deadlines have passed between the slice's last command and `now`, up to `max`. Most queries visit them all.
    pub fn passed_deadlines(&self, queue: QueueId, max: usize, now: u64) -> usize {
        self.slice(queue)
            .map_or(0, |slice| slice.passed_deadlines(max, now))
    }

    /// Up to `max` message groups, by their waiting messages, the most first, and then by id. It visits every group.
    pub fn largest_groups(&self, queue: QueueId, max: usize, now: u64) -> Vec<GroupBacklog> {
        self.slice(queue)
            .map_or_else(Vec::new, |slice| slice.largest_groups(max, now))
    }

    /// The next log time after `now` at which a receive may find something that it would not find now.
    pub fn next_deadline(&self, queue: QueueId, now: u64) -> Option<u64> {
        self.slice(queue)?.next_deadline(now)
    }

    /// The version of the queue's configuration that the slice has.
    pub fn descriptor(&self, queue: QueueId) -> Option<&Descriptor> {
        self.slice(queue).map(|slice| &slice.descriptor)
    }

    /// Whether the queue was deleted, as far as the partition remembers.
    pub fn is_gone(&self, queue: QueueId) -> bool {
        self.tombstones.contains_key(&queue)
    }

    /// The descriptor of the first queue after an id that has a slice or a tombstone here.
    pub fn descriptor_after(&self, after: QueueId) -> Option<Descriptor> {
        let from = QueueId(after.0.checked_add(1)?);
        let live = self.slices.range(from..).next();
        let live = live.map(|(_, hosted)| hosted.slice.descriptor.clone());
        let deleted = self.tombstones.range(from..).next();
        let deleted = deleted.map(|(queue, tombstone)| Descriptor {
            version: tombstone.version,
            ..Descriptor::of_a_gone_queue(*queue)
        });
        live.into_iter().chain(deleted).min_by_key(|it| it.id)
    }

    /// The queues that have a slice here, by id.
    pub fn queues(&self) -> impl Iterator<Item = QueueId> {
        self.slices.keys().copied()
    }

    /// Each queue that has messages here, by id: how many, and the log time of its last command. Much cheaper than
    /// [`Partition::counts`].
    pub fn depths(&self) -> impl Iterator<Item = (QueueId, (u64, u64))> {
        let slices = self.slices.iter();
        slices
            .map(|(queue, Hosted { slice, .. })| {
                let depth = slice.len() + slice.lease_count(self.applied.now);
                (*queue, (depth, slice.used_at))
            })
            .filter(|(_, (depth, _))| *depth > 0)
    }

    /// The messages of a slice at `now`, which may be ahead of the last entry.
    pub fn counts(&self, queue: QueueId, now: u64) -> Option<Counts> {
        let slice = self.slice(queue)?;
        Some(Counts {
            limit_used_percent: slice.length_share(self.id).used_percent(slice.length()),
            ..slice.counts(now)
        })
    }

    /// Like [`Self::counts`], without ages, noisy groups, quiet counts and the use of a limit. Finding those can visit thousands of messages.
    pub fn counts_for_polls(&self, queue: QueueId, now: u64) -> Option<Counts> {
        self.slice(queue).map(|slice| slice.counts_for_polls(now))
    }

    /// The messages of a look at `now`. Nothing is handed out.
    pub fn peek(&self, queue: QueueId, look: &Look, now: u64) -> PeekPage {
        if look.filter == PeekFilter::OutboxHeads {
            return self.peek_outbox_heads(queue, look);
        }
        let slice = self.slice(queue);
        let day_ms = now.saturating_add_signed(self.day_offset_ms(now));
        slice.map_or_else(PeekPage::default, |it| {
            it.peek(look, Moment { now, day_ms })
        })
    }

    /// Whether a message is in flight since the receive with this number.
    pub fn is_held(&self, queue: QueueId, name: Name, receive_number: u32, now: u64) -> bool {
        let name = PackedName::from_name(name);
        let slice = self.slice(queue).zip(name);
        slice.is_some_and(|(slice, name)| slice.is_held(name, receive_number, now))
    }

    /// Whether a message or its lease is still here, and its latest receive has this number.
    pub fn is_latest_receive(&self, queue: QueueId, name: Name, receive_number: u32) -> bool {
        let slice = self.slice(queue).zip(PackedName::from_name(name));
        let tracked = slice.and_then(|(slice, name)| slice.tracked(name));
        tracked.is_some_and(|tracked| tracked.receive_number() == receive_number)
            || self.is_held(queue, name, receive_number, self.applied.now)
    }

    /// The log times at which the oldest message of a slice was sent, and at which its retention ends.
    pub fn oldest_lifetime(&self, queue: QueueId) -> Option<(u64, u64)> {
        let slice = self.slice(queue)?;
        slice.oldest().zip(slice.next_expiry())
    }

    /// Whether a queue holds dead letters of another one here, or has taken some of a subscription, rule or schedule.
    pub fn takes_dead_letters(&self, queue: QueueId) -> bool {
        let mut all = self.slice(queue).into_iter().flat_map(Slice::by_priority);
        all.any(|messages| messages.transferred().has_dead_letters())
            || self.outboxes.has_taken_dead_letters(queue)
    }

    /// What the messages of a slice count towards their owner's stored bytes, including delayed ones,
    /// those in flight and the history, but not those of releases that did not count sizes. An estimate when
    /// messages of different sizes were partly deleted: see `sizes.rs`.
    pub fn stored_bytes(&self, queue: QueueId) -> u64 {
        self.slice(queue).map_or(0, Slice::stored_bytes)
    }

    /// The part of [`Partition::stored_bytes`] that is in the history.
    pub fn history_bytes(&self, queue: QueueId) -> u64 {
        let history = self.slice(queue).and_then(Slice::history);
        history.map_or(0, History::stored_bytes)
    }

    /// How many messages a slice stores, including delayed ones, those in flight and the history.
    pub fn stored_messages(&self, queue: QueueId) -> u64 {
        self.slice(queue).map_or(0, |slice| {
            slice.len() + slice.history().map_or(0, History::messages)
        })
    }

    /// The stored bytes of each flow in the outboxes.
    pub fn waiting_bytes(&self) -> impl Iterator<Item = (Flow, u64)> {
        self.outboxes
            .flows()
            .map(|(flow, backlog)| (flow, backlog.bytes))
    }

    /// The number of items of each flow in the outboxes.
    pub fn waiting_messages(&self) -> impl Iterator<Item = (Flow, u64)> {
        self.outboxes
            .flows()
            .map(|(flow, backlog)| (flow, backlog.messages))
    }

    /// The number of records that receives add to a queue: of its tracked messages, of its dead letters, and of attempts
    /// beyond the usual. A dead letter on its way to the queue is as large as several records.
    pub fn receive_records(&self, queue: QueueId) -> usize {
        let all = self.slice(queue).into_iter().flat_map(Slice::by_priority);
        let in_slice = all.map(|messages| match messages {
            // A standard queue tracks its dead letters.
            Messages::Standard(standard) => standard.tracked().len(),
            Messages::Fifo(fifo) => {
                fifo.tracked().len() + fifo.transferred().len() + fifo.attempts.surplus()
            }
        });
        in_slice.sum::<usize>() + self.forwarded_records(queue)
    }

    /// The part of [`Partition::receive_records`] for the messages that wait in outboxes.
    pub fn forwarded_records(&self, queue: QueueId) -> usize {
        self.outboxes.forwarded_to(queue) as usize * (FORWARDED_BYTES / TRACKED_BYTES)
    }

    /// The part of [`Partition::receive_records`] that receives from the queue itself have added.
    pub fn received_records(&self, queue: QueueId) -> usize {
        let all = self.slice(queue).into_iter().flat_map(Slice::by_priority);
        all.map(|messages| match messages {
            Messages::Standard(standard) => {
                let tracked = standard.tracked().len();
                tracked.saturating_sub(messages.transferred().len())
            }
            Messages::Fifo(fifo) => fifo.tracked().len() + fifo.attempts.surplus(),
        })
        .sum()
    }

    /// The number of a queue's messages that are visible, in flight or briefly delayed. Scheduled messages do not count.
    pub fn queued_messages(&self, queue: QueueId) -> u64 {
        let all = self.slice(queue).into_iter().flat_map(Slice::by_priority);
        all.map(Messages::len).sum()
    }

    /// The number of a queue's messages that are dead letters, were moved, or were scheduled and have become due.
    pub fn transferred_messages(&self, queue: QueueId) -> u64 {
        let all = self.slice(queue).into_iter().flat_map(Slice::by_priority);
        let in_slice: usize = all.map(|messages| messages.transferred().len()).sum();
        in_slice as u64 + self.outboxes.forwarded_to(queue)
    }

    /// The bytes of memory the partition holds, estimated.
    pub fn state_bytes(&self) -> usize {
        self.slice_bytes + self.response_bytes() + self.outboxes.bytes()
    }

    /// The part of [`Partition::state_bytes`] that holds responses for retries, which expire within seconds.
    pub fn response_bytes(&self) -> usize {
        self.requests.bytes()
    }

    /// One queue's part of [`Partition::response_bytes`].
    pub fn response_bytes_of(&self, queue: QueueId) -> usize {
        self.requests.bytes_of(queue)
    }

    /// About the memory of a queue's slice, and of the messages that wait in outboxes to be forwarded to the queue.
    pub fn state_bytes_of(&self, queue: QueueId) -> usize {
        let slice_bytes = self.slices.get(&queue).map_or(0, |hosted| hosted.bytes);
        slice_bytes + self.outboxes.forwarded_to(queue) as usize * FORWARDED_BYTES
    }

    /// The part of [`Partition::state_bytes`] that each queue holds. A queue may appear several times.
    pub fn state_bytes_by_queue(&self) -> impl Iterator<Item = (QueueId, usize)> {
        let slices = self.slices.iter().map(|(queue, it)| (*queue, it.bytes));
        slices.chain(self.outboxes.bytes_by_queue())
    }

    /// The further part that holds responses for retries. Those from a checkpoint have the queue 0.
    pub fn response_bytes_by_queue(&self) -> impl Iterator<Item = (QueueId, usize)> {
        self.requests.bytes_by_queue()
    }

    /// Where the bodies of all existing messages and histories are, each once, ordered by first index and ordinal. Runs of
    /// several entries may interleave. Storage may drop all other bodies.
    pub fn live_runs(&self) -> Vec<LiveRun> {
        let mut live = Vec::new();
        for Hosted { slice, .. } in self.slices.values() {
            slice.collect_live_runs(&mut live);
        }
        let of_messages = live.len();
        self.outboxes.collect_live_runs(&mut live);
        let histories = self.slices.values().filter_map(|it| it.slice.history());
        histories.for_each(|it| it.collect_live_runs(&mut live));
        live.sort_unstable_by_key(|run| (run.first_index, run.ordinal));
        // Histories and the outbox items of replays share bodies with messages.
        match live.len() > of_messages && self.format_level().supports(Feature::QueueOptions) {
            true => union(live),
            false => live,
        }
    }
}

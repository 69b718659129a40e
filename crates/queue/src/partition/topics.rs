//! Applies the commands of topics: publishes at the source partition, deliveries at the destination.
//!
//! The slice of a topic never has messages. It holds the topic's descriptor and, if it is FIFO, its deduplication ids.

use super::{Partition, effects, without_effect};
use crate::command::{Command, Operation};
use crate::format::Feature;
use crate::ids::{PackedName, QueueId};
use crate::operation::deduplicate;
use crate::outbox::commands::{Deliver, Publish};
use crate::outbox::{Accepted, Item, Outboxes};
use crate::reply::{Outcome, Reply, Sent};
use crate::slice::{Messages, Slice};

impl Partition {
    /// The outboxes, and the statistics of topics.
    pub fn outboxes(&self) -> &Outboxes {
        &self.outboxes
    }

    /// The `SequenceNumber` that a FIFO topic gave the message of an item.
    pub fn sequence_of(&self, item: &Item) -> u64 {
        item.sequence(self.epoch)
    }

    /// How many messages a buffer holds, and the log time of the oldest. Unlike [`Partition::counts`], this includes those
    /// that were received many times.
    pub fn buffered(&self, buffer: QueueId) -> Option<(u64, u64)> {
        let slice = self.slice(buffer)?;
        Some((slice.len(), slice.oldest()?))
    }

    /// Skips the item numbers that lost entries may have used. This is no log entry: it is only for the sole voter of a
    /// forced recovery, whose checkpoint every other replica starts from.
    pub fn begin_incarnation(&mut self) {
        self.outboxes.begin_incarnation();
    }

    /// Applies an operation for which [`Operation::is_for_topics`] holds.
    pub(super) fn apply_for_topics(&mut self, command: &Command, first_ordinal: u32) -> Outcome {
        // Checkpoints of lower levels have no outboxes.
        if !self.format_level().supports(Feature::Topics) {
            return without_effect(Reply::Late);
        }
        let reply = match &command.operation {
            Operation::Trim { taken } => {
                for (destination, through) in taken {
                    self.outboxes.trim(*destination, *through);
                }
                Reply::Recorded
            }
            Operation::Abandon { destination, taken } => {
                self.outboxes.trim(*destination, *taken);
                let (failed, dropped) = self.outboxes.abandon(*destination, self.day_ms());
                Reply::Abandoned { failed, dropped }
            }
            Operation::ReadStatistics { after } => {
                Reply::Statistics(self.outboxes.statistics_page(command.queue, *after))
            }
            _ if let Some(reply) = self.refusal(command) => reply,
            Operation::Deliver(deliver) => {
                return self.deliver(command.queue, deliver, first_ordinal);
            }
            Operation::Publish(publish) => {
                let reply = self.publish(command, publish, first_ordinal);
                // A rejection is kept too, so that a delayed attempt cannot succeed after it.
                self.requests.remember(command, &reply);
                reply
            }
            Operation::Report(report) => {
                self.outboxes.report(command.queue, report, self.day_ms());
                self.requests.remember(command, &Reply::Recorded);
                Reply::Recorded
            }
            _ => unreachable!("the caller applies the other operations"),
        };
        without_effect(reply)
    }

    fn publish(&mut self, command: &Command, publish: &Publish, first_ordinal: u32) -> Reply {
        let topic = command.queue;
        let context = self.context(command, first_ordinal);
        let descriptor = &self.use_slice(topic).descriptor;
        let is_latest = descriptor.version == command.descriptor_version;
        if !descriptor.spread.contains(&context.partition) || !(is_latest || publish.is_current) {
            self.reindex(topic);
            return Reply::Outdated;
        }
        if let Some(subscription) = self.outboxes.first_full(topic, publish) {
            self.reindex(topic);
            return Reply::BacklogFull(subscription);
        }
        let messages = &mut self.use_slice(topic).messages;
        let mut accepted = Vec::with_capacity(publish.messages.len());
        let results = (0..).zip(&publish.messages).map(|(position, message)| {
            let name = PackedName::new(context.applied.index, first_ordinal + position);
            let sent = match messages {
                Messages::Fifo(fifo) => deduplicate(fifo, &context, name, message)?,
                Messages::Standard(_) => Sent {
                    id: message.id,
                    sequence: None,
                    duplicate: false,
                },
            };
            if !sent.duplicate {
                accepted.push(Accepted {
                    bit: 1_u32.unbounded_shl(position),
                    name,
                    size_bytes: message.size_bytes,
                });
            }
            Ok(sent)
        });
        let results = results.collect();
        self.reindex(topic);
        self.outboxes
            .publish(topic, publish, &accepted, self.day_ms());
        if is_latest {
            self.outboxes.forget_ended(topic, publish);
        }
        Reply::Sent(results)
    }

    /// The high-water mark makes a retry harmless, so the reply is not kept.
    fn deliver(&mut self, queue: QueueId, deliver: &Deliver, first_ordinal: u32) -> Outcome {
        let (partition, index, now) = (self.id, self.applied.index, self.applied.now);
        let mut mark = self.outboxes.mark(queue, deliver.source);
        let slice = self
            .slice(queue)
            .expect("a queue with a descriptor has a slice");
        if deliver.messages.iter().all(|(number, _)| *number <= mark) {
            return without_effect(Reply::Delivered { inserted: 0 });
        }
        if !slice.descriptor.accepts_transfers(partition) {
            return without_effect(Reply::TakesNoSends);
        }
        if deliver
            .capacity
            .is_some_and(|it| slice.len() >= u64::from(it))
        {
            return without_effect(Reply::AtCapacity);
        }
        let deadline_before = slice.next_deadline(now);
        let slice = self.use_slice(queue);
        let mut inserted = 0;
        for (ordinal, (number, message)) in (first_ordinal..).zip(&deliver.messages) {
            if *number <= mark {
                continue;
            }
            let name = PackedName::new(index, ordinal);
            let (group, size_bytes) = (message.message_group.as_deref(), message.size_bytes);
            match &mut slice.messages {
                Messages::Standard(standard) => {
                    standard.send(name, now, slice.descriptor.delay_ms, group, size_bytes);
                }
                Messages::Fifo(fifo) => fifo.send(name, now, group.unwrap_or_default(), size_bytes),
            }
            mark = *number;
            inserted += 1;
        }
        let effects = effects(queue, slice, deadline_before, now);
        self.reindex(queue);
        self.outboxes.set_mark(queue, deliver.source, mark);
        let reply = Reply::Delivered { inserted };
        Outcome { reply, effects }
    }

    /// Advances a slice for a command. The caller reindexes it.
    fn use_slice(&mut self, queue: QueueId) -> &mut Slice {
        let hosted = self.slices.get_mut(&queue);
        let slice = &mut hosted.expect("a queue with a descriptor has a slice").slice;
        slice.advance_to(self.applied.now);
        slice.used_at = self.applied.now;
        slice
    }

    /// The wall-clock time of the entry, in ms since the epoch.
    fn day_ms(&self) -> u64 {
        let now = self.applied.now;
        now.saturating_add_signed(self.day_offset_ms(now))
    }
}

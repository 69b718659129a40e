//! Responds to queries about the former generations of a FIFO queue, and forwards the messages that move after a change.

use super::Partition;
use super::transfers::{Arrival, Transfer};
use crate::backup::MessageState;
use crate::command::Command;
use crate::descriptor::Descriptor;
use crate::format::Feature;
use crate::handover::query::{HandoverQuery, Remainders};
use crate::ids::{PackedName, PartitionId, QueueId};
use crate::message_groups::message_group_partition;
use crate::outbox::commands::Destination;
use crate::outbox::forwarded::{Forwarded, Past};
use crate::outbox::split_marks::SplitMarks;
use crate::reply::{Reply, Sent};
use crate::slice::Messages;
use crate::slice::deduplication::GroupedId;
use crate::slice::fifo::Fifo;
use crate::slice::fifo::generations::Arrived;

impl Partition {
    /// The response to a query at `now`; `None` until the slice has the descriptor that the command names.
    pub fn query_handover(
        &self,
        command: &Command,
        query: &HandoverQuery,
        now: u64,
    ) -> Option<Reply> {
        let queue = command.queue;
        let slice = self.slice(queue)?;
        if slice.descriptor.version < command.descriptor_version {
            return None;
        }
        let Some(fifo) = self.fifo(queue) else {
            return Some(Reply::Outdated);
        };
        Some(match query {
            HandoverQuery::Ids(messages) => {
                let window_ms = slice.deduplication_window_ms();
                let known = messages.iter().map(|(group, id)| {
                    let first = fifo.deduplication.first_in_group(GroupedId {
                        scope: fifo.scope,
                        message_group: group,
                        id,
                    })?;
                    (first.sent_at.saturating_add(window_ms) > now).then(|| Sent {
                        id: first.id,
                        sequence: Some(fifo.sequence(first.name, self.epoch)),
                        duplicate: true,
                    })
                });
                Reply::KnownIds(known.collect())
            }
            // A message whose move the current entry has begun is neither in the slice nor in an outbox.
            HandoverQuery::Remainders { .. } if !self.transfers.is_empty() => Reply::Outdated,
            HandoverQuery::Remainders { salt } => {
                let leaving = self.outboxes.forwarded_from(queue);
                Reply::Remainders(Remainders {
                    generation: slice.descriptor.generation_number(),
                    groups: fifo.group_count() as u64,
                    formers: fifo.remainders(&slice.descriptor, leaving, *salt),
                })
            }
            HandoverQuery::Marks { source, address } => {
                let outbox = Destination {
                    queue,
                    partition: *address,
                };
                Reply::Marks(self.split_marks(outbox, *source))
            }
        })
    }

    /// The queue's descriptor, if a command has routed its messages by an earlier generation.
    pub(super) fn newer_generation(&self, command: &Command) -> Option<&Descriptor> {
        // Behind lost entries, the descriptor may be a later one than the command met.
        let descriptor = self
            .descriptor(command.queue)
            .filter(|_| self.after_loss.is_none())?;
        descriptor
            .is_stale_route(command.descriptor_version)
            .then_some(descriptor)
    }

    /// The most forwarded messages that wait in outboxes for any one target of a dead-letter queue's move task.
    pub fn redrive_backlog(&self, queue: QueueId) -> u64 {
        let order = self
            .descriptor(queue)
            .and_then(|descriptor| descriptor.move_order.as_ref());
        let targets = order
            .into_iter()
            .flat_map(|order| order.destination.iter().chain(order.sources.values()));
        targets
            .map(|target| self.forwarded_messages(*target))
            .max()
            .unwrap_or(0)
    }

    /// The number of messages that wait in outboxes to be forwarded to a queue.
    pub fn forwarded_messages(&self, queue: QueueId) -> u64 {
        self.outboxes.forwarded_to(queue)
    }

    /// What this partition has taken of an outbox of `source`.
    pub fn split_marks(&self, outbox: Destination, source: PartitionId) -> SplitMarks {
        self.outboxes.split_marks(outbox, source, self.id)
    }

    pub(super) fn fifo(&self, queue: QueueId) -> Option<&Fifo> {
        match &self.slice(queue)?.messages {
            Messages::Fifo(fifo) => Some(fifo),
            Messages::Standard(_) => None,
        }
    }

    /// Lets a slice follow the descriptor that the current command has brought.
    pub(super) fn follow_generation(&mut self, queue: QueueId) {
        let Some(hosted) = self.slices.get_mut(&queue) else {
            return;
        };
        let slice = &mut *hosted.slice;
        if let Messages::Fifo(fifo) = &mut slice.messages {
            let bits = (self.applied.index << 16) + u64::from(self.transfers.first_ordinal);
            fifo.follow_generation(Arrived {
                descriptor: &slice.descriptor,
                partition: self.id,
                next_name: PackedName::from_bits(bits).unwrap_or(PackedName::LAST),
                now: self.applied.now,
            });
        }
    }

    /// The outbox for a message that must not enter its target's slice here.
    pub(super) fn forwarding_outbox(&self, transfer: &Transfer) -> Option<Destination> {
        let changed = |queue| {
            let descriptor = self.descriptor(queue);
            descriptor.filter(|descriptor| descriptor.generation_number() > 0)
        };
        let group = transfer
            .message
            .message_group
            .as_deref()
            .unwrap_or_default();
        let (address, stays) = match (&transfer.arrival, changed(transfer.target)) {
            (Arrival::DeadLetter(_), _) => {
                let address = changed(transfer.source)?.address_of(group);
                (address, address == self.id)
            }
            (Arrival::Due, target) => {
                let target = target?;
                let partition = message_group_partition(target.id, &target.spread, group);
                (target.address_of(group), partition == self.id)
            }
            // Even in its group's partition, it must not overtake those that were forwarded before a change.
            (Arrival::Redriven, Some(target)) => (target.address_of(group), false),
            // An operator's move stays atomic where it can.
            (Arrival::Redriven, None) if transfer.message.options.is_chosen => return None,
            (Arrival::Redriven, None) => {
                let is_supported = self.format_level().supports(Feature::FifoHandover);
                self.fifo(transfer.target).filter(|_| is_supported)?;
                let address = self.descriptor(transfer.target)?.address_of(group);
                (address, address == self.id)
            }
        };
        (!stays).then_some(Destination {
            queue: transfer.target,
            partition: address,
        })
    }

    /// Appends a message to an outbox. `name` is the one that it would have got here.
    pub(super) fn forward(&mut self, transfer: &Transfer, outbox: Destination, name: PackedName) {
        let message = &transfer.message;
        let day_ms = self.moment().day_ms;
        let day = |at: u64| at.saturating_add_signed(self.day_offset_ms(at));
        let source = self.fifo(transfer.source);
        let generation = source.map_or(0, |fifo| fifo.generation_of(message.name));
        let origin = match transfer.arrival {
            Arrival::DeadLetter(_) | Arrival::Redriven => Some((transfer.source, generation)),
            Arrival::Due => None,
        };
        let mut forwarded = Forwarded {
            message_group: message
                .message_group
                .as_deref()
                .unwrap_or_default()
                .to_owned(),
            origin,
            redriven: None,
            past: Past {
                purge_epoch: transfer.purge_epoch,
                sent_at_ms: None,
                state: MessageState::default(),
            },
        };
        let past = &mut forwarded.past;
        match &transfer.arrival {
            Arrival::Redriven => {
                forwarded.redriven = Some(name.name());
                past.sent_at_ms = Some(day_ms);
            }
            Arrival::Due => {
                let ttl_ms = message
                    .options
                    .ttl_seconds
                    .map(|seconds| u64::from(seconds) * 1_000);
                // As in `Slice::accept_due`, an outage does not extend the time to live.
                let overdue_ms = self.applied.now.saturating_sub(message.tracked.visible_at);
                let target = self.descriptor(transfer.target);
                let delay_end_ms = day_ms
                    .saturating_sub(overdue_ms)
                    .saturating_add(target.map_or(0, |descriptor| descriptor.delay_ms));
                past.state.expires_at_ms = ttl_ms.map(|ttl_ms| delay_end_ms.saturating_add(ttl_ms));
            }
            Arrival::DeadLetter(source) => {
                let before = message.transferred;
                let received = before.filter(|before| before.receive_count > 0);
                let first_received_at = received
                    .map_or(message.tracked.first_received_at(), |before| {
                        before.first_received_at
                    });
                let receive_count = message.tracked.receive_count;
                forwarded.redriven = before.and_then(|before| before.redriven_name());
                past.sent_at_ms = before
                    .map(|before| before.sent_at)
                    .filter(|at| *at > 0)
                    .map(day);
                past.state = MessageState {
                    receive_count,
                    first_received_at_ms: (receive_count > 0).then(|| day(first_received_at)),
                    dead_letter_source: Some(source.to_string()),
                    is_expired: message.options.is_expired,
                    ..MessageState::default()
                };
            }
        }
        self.outboxes
            .forward(outbox, (message.body(), message.bytes), forwarded, day_ms);
    }
}

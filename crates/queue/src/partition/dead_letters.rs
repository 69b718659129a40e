//! Messages that move from one slice of the partition to another: dead letters, and messages that a
//! move task brings back.
//!
//! A message is removed from its slice by a receive or by a move task, and added to the other one
//! after all commands of the entry. No other entry sees the time between. The message gets a new
//! name, higher than all that the entry sent, so that names keep rising; its body stays where it is
//! in the log.
//!
//! After a FIFO queue has changed its spread, the message may enter an outbox instead: see `outbox/forwarded.rs`.
//!
//! If the target queue is purged or deleted by a later command of the same entry, the message is
//! dropped with it.

use super::transfers::{Arrival, Transfer};
use super::{Hosted, Partition, effects};
use crate::command::Operation;
use crate::descriptor::{Descriptor, QueueKind, Redrive};
use crate::format::Feature;
use crate::ids::{PackedName, QueueId};
use crate::options::OnExpiry;
use crate::reply::{DeadLetterMove, Effects, ExpiryReason, Outcome};
use crate::slice::dead_lettering::{DeadLettering, RemovedMessage};

/// Where a message can go that was received too often.
enum DeadLetterRoute {
    /// To the dead-letter queue's slice in this partition.
    Here,
    /// Nowhere: it is handed out as if there were no redrive policy.
    Nowhere,
    /// The dead-letter queue's descriptor here does not include this partition yet.
    NotYet,
    /// The partition does not know the dead-letter queue yet.
    Unknown,
}

impl Partition {
    /// What a receive or a queue's timers do with dead letters. The error names the dead-letter queue if
    /// the partition needs a first or a newer descriptor of that queue.
    pub(super) fn dead_lettering(
        &self,
        queue: QueueId,
        operation: &Operation,
    ) -> Result<DeadLettering, QueueId> {
        let Some(slice) = self.slice(queue) else {
            return Ok(DeadLettering::default());
        };
        let keeps_expired = slice.options().on_expiry == Some(OnExpiry::DeadLetter);
        let makes_dead_letters = match operation {
            Operation::Receive { .. } => true,
            Operation::RunTimers => keeps_expired,
            _ => false,
        };
        let Some(redrive) = slice
            .descriptor
            .redrive
            .as_ref()
            .filter(|_| makes_dead_letters)
        else {
            return Ok(DeadLettering::default());
        };
        match self.dead_letter_route(queue, redrive) {
            DeadLetterRoute::Here => Ok(DeadLettering::from(
                redrive.max_receive_count,
                self.transfers.room(),
                keeps_expired,
            )),
            // An expired message would be dropped, although the newer descriptor takes it.
            DeadLetterRoute::NotYet if keeps_expired => Err(redrive.target),
            DeadLetterRoute::NotYet if self.awaits_dead_letter_queue(&slice.descriptor) => {
                Err(redrive.target)
            }
            DeadLetterRoute::NotYet | DeadLetterRoute::Nowhere => Ok(DeadLettering::default()),
            DeadLetterRoute::Unknown => Err(redrive.target),
        }
    }

    /// Whether a source waits for its dead-letter queue to extend to this partition. The metadata extends a dead-letter
    /// queue only to the partitions that its sources still use.
    fn awaits_dead_letter_queue(&self, source: &Descriptor) -> bool {
        self.format_level()
            .supports(Feature::AwaitedDeadLetterQueue)
            && source.visited().any(|partition| partition == self.id)
    }

    fn dead_letter_route(&self, queue: QueueId, redrive: &Redrive) -> DeadLetterRoute {
        let Some(target) = self.descriptor(redrive.target) else {
            return match self.is_gone(redrive.target) {
                true => DeadLetterRoute::Nowhere,
                false => DeadLetterRoute::Unknown,
            };
        };
        let fifo = |kind| matches!(kind, QueueKind::Fifo { .. });
        let source = self.descriptor(queue).map(|it| fifo(it.kind));
        let is_here = target.accepts_transfers(self.id);
        let fits = source == Some(fifo(target.kind)) && redrive.target != queue;
        match (fits, is_here) {
            (true, true) => DeadLetterRoute::Here,
            (true, false) => DeadLetterRoute::NotYet,
            (false, _) => DeadLetterRoute::Nowhere,
        }
    }

    /// Transfers the messages that a receive removed to the dead-letter queue.
    pub(super) fn transfer_dead_letters(&mut self, queue: QueueId, dead_lettering: DeadLettering) {
        if let count @ 1.. = dead_lettering.expired {
            self.expired.push((queue, ExpiryReason::TimeToLive, count));
        }
        if dead_lettering.removed.is_empty() {
            return;
        }
        let redrive = self.descriptor(queue).and_then(|it| it.redrive.as_ref());
        let redrive = redrive.expect("only a redrive policy removes dead letters");
        let arrival = Arrival::DeadLetter(redrive.source.as_str().into());
        self.start_transfers(dead_lettering.removed, redrive.target, &arrival);
    }

    /// Starts the transfer of messages to a slice that accepts them.
    pub(super) fn start_transfers(
        &mut self,
        messages: impl IntoIterator<Item = RemovedMessage>,
        target: QueueId,
        arrival: &Arrival,
    ) {
        let purge_epoch = self.use_slice(target).descriptor.purge_epoch;
        self.reindex(target);
        let command = self.transfers.command;
        let source = self
            .transfers
            .source
            .expect("only a command moves messages");
        let transfers = messages.into_iter().map(|message| Transfer {
            command,
            source,
            target,
            purge_epoch,
            arrival: arrival.clone(),
            message,
        });
        self.transfers.pending.extend(transfers);
    }

    /// Adds the messages that this entry removed to the slices they go to.
    pub(super) fn complete_transfers(&mut self, outcomes: &mut [Outcome]) {
        let pending = std::mem::take(&mut self.transfers.pending);
        let (index, now) = (self.applied.index, self.applied.now);
        let level = self.format_level();
        for (ordinal, transfer) in (self.transfers.next_ordinal..).zip(pending) {
            let target = transfer.target;
            let purge_epoch = self
                .descriptor(target)
                .map(|descriptor| descriptor.purge_epoch);
            if purge_epoch != Some(transfer.purge_epoch) {
                continue;
            }
            let outcome = &mut outcomes[transfer.command];
            let name = PackedName::new(index, ordinal);
            let message = &transfer.message;
            if matches!(transfer.arrival, Arrival::DeadLetter(_)) {
                outcome.effects.dead_letters.push(DeadLetterMove {
                    former_name: message.name.name(),
                    receive_number: message.tracked.receive_number(),
                    target,
                    name: name.name(),
                });
            }
            if let Some(outbox) = self.forwarding_outbox(&transfer) {
                self.forward(&transfer, outbox, name);
                outcome.effects.has_forwarded = true;
                continue;
            }
            let Hosted { slice, .. } = self
                .slices
                .get_mut(&target)
                .expect("a queue with a descriptor has a slice");
            match &transfer.arrival {
                Arrival::DeadLetter(source) => {
                    slice.accept_dead_letter(level, name, now, message, source)
                }
                Arrival::Redriven => slice.accept_redriven(name, now, message),
                Arrival::Due => slice.accept_due(name, now, message),
            }
            // The leader may have passed the deadline while this entry was committed, and found the target empty.
            let more = Effects {
                deadline_changed: [target].into(),
                ..effects(target, slice, None, now)
            };
            outcome.effects.add(more);
            self.reindex(target);
        }
    }
}

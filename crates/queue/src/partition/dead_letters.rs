//! Messages that move from one slice of the partition to another: dead letters, and messages that a
//! move task brings back.
//!
//! A message is removed from its slice by a receive or by a move task, and added to the other one
//! after all commands of the entry. No other entry sees the time between. The message gets a new
//! name, higher than all that the entry sent, so that names keep rising; its body stays where it is
//! in the log.
//!
//! If the target queue is purged or deleted by a later command of the same entry, the message is
//! dropped with it.

use std::sync::Arc;

use super::transfers::Transfer;
use super::{Hosted, Partition, effects};
use crate::command::{Command, Operation};
use crate::descriptor::{QueueKind, Redrive};
use crate::format::{Feature, FormatLevel};
use crate::ids::{PackedName, QueueId};
use crate::messages::tracked::STAMP_MS;
use crate::messages::transferred::Transferred;
use crate::reply::Outcome;
use crate::slice::dead_lettering::{DeadLettering, RemovedMessage};
use crate::slice::{Messages, Slice};

/// Where a message can go that was received too often.
enum DeadLetterRoute {
    /// To the dead-letter queue's slice in this partition.
    Here,
    /// Nowhere: it is handed out as if there were no redrive policy.
    Nowhere,
    /// The partition does not know the dead-letter queue yet.
    Unknown,
}

impl Partition {
    /// What the command's receive does with dead letters. The error names the dead-letter queue if
    /// the partition does not know it yet.
    pub(super) fn dead_lettering(&self, command: &Command) -> Result<DeadLettering, QueueId> {
        let redrive = self
            .descriptor(command.queue)
            .and_then(|it| it.redrive.as_ref());
        let (Operation::Receive { .. }, Some(redrive)) = (&command.operation, redrive) else {
            return Ok(DeadLettering::default());
        };
        match self.dead_letter_route(command.queue, redrive) {
            DeadLetterRoute::Here => Ok(DeadLettering::from(
                redrive.max_receive_count,
                self.transfers.room(),
            )),
            DeadLetterRoute::Nowhere => Ok(DeadLettering::default()),
            DeadLetterRoute::Unknown => Err(redrive.target),
        }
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
        if fits && is_here {
            DeadLetterRoute::Here
        } else {
            DeadLetterRoute::Nowhere
        }
    }

    /// Transfers the messages that a receive removed to the dead-letter queue.
    pub(super) fn transfer_dead_letters(&mut self, queue: QueueId, dead_lettering: DeadLettering) {
        if dead_lettering.removed.is_empty() {
            return;
        }
        let redrive = self.descriptor(queue).and_then(|it| it.redrive.as_ref());
        let redrive = redrive.expect("only a redrive policy removes dead letters");
        let (target, source): (_, Arc<str>) = (redrive.target, redrive.source.as_str().into());
        for message in dead_lettering.removed {
            self.start_transfer(message, target, Some(Arc::clone(&source)));
        }
    }

    /// Starts the transfer of one message to a slice that accepts it.
    pub(super) fn start_transfer(
        &mut self,
        message: RemovedMessage,
        target: QueueId,
        source: Option<Arc<str>>,
    ) {
        let hosted = self.slices.get_mut(&target);
        let slice = &mut hosted.expect("the target was found to be here").slice;
        slice.advance_to(self.applied.now);
        slice.used_at = self.applied.now;
        let purge_epoch = slice.descriptor.purge_epoch;
        self.reindex(target);
        self.transfers.pending.push(Transfer {
            command: self.transfers.command,
            target,
            purge_epoch,
            source,
            message,
        });
    }

    /// Adds the messages that this entry removed to the slices they go to.
    pub(super) fn complete_transfers(&mut self, outcomes: &mut [Outcome]) {
        let pending = std::mem::take(&mut self.transfers.pending);
        let (index, now) = (self.applied.index, self.applied.now);
        let level = self.format_level();
        for (ordinal, transfer) in (self.transfers.next_ordinal..).zip(pending) {
            let target = transfer.target;
            let Some(Hosted { slice, .. }) = self.slices.get_mut(&target) else {
                continue;
            };
            if slice.descriptor.purge_epoch != transfer.purge_epoch {
                continue;
            }
            let deadline_before = slice.next_deadline(now);
            let outcome = &mut outcomes[transfer.command];
            let name = PackedName::new(index, ordinal);
            match &transfer.source {
                Some(source) => {
                    accept_dead_letter(slice, level, name, now, &transfer.message, source)
                }
                None => accept_redriven(slice, name, now, &transfer.message),
            }
            let more = effects(target, slice, deadline_before, now);
            outcome.effects.add(more);
            self.reindex(target);
        }
    }
}

/// Adds a dead letter. It keeps its time of sending. On a standard queue its retention continues
/// from that time; on a FIFO queue the retention starts again, and by the first release's rules the
/// time of sending did too.
///
/// It gets a `SequenceNumber` of the dead-letter queue: numbers of several source queues could not
/// rise within a message group. AWS also restarts the retention and replaces the deduplication id.
/// Sequence numbers order the messages of one partition; messages of one group that come from
/// several partitions have no order among them, and AWS promises none.
fn accept_dead_letter(
    slice: &mut Slice,
    level: FormatLevel,
    name: PackedName,
    now: u64,
    letter: &RemovedMessage,
    source: &Arc<str>,
) {
    let (tracked, before) = (letter.tracked, letter.transferred);
    let body = before.map_or(letter.name, |it| it.body);
    let received = before.filter(|transferred| transferred.receive_count > 0);
    let first = received.map_or(tracked.first_received_at(), |it| it.first_received_at);
    let count = tracked.receive_count;
    let sent_at = before.map_or(0, |it| it.sent_at);
    match &mut slice.messages {
        Messages::Standard(standard) => {
            let transferred =
                Transferred::new(body, tracked.sent_at, sent_at, first, count).as_before(before);
            standard.accept_dead_letter(name, now, letter, transferred, source);
        }
        Messages::Fifo(fifo) => {
            let sent_at = match level.supports(Feature::SqsDeliveryRules) {
                false => now,
                true => sent_at,
            };
            let transferred = Transferred::new(body, now, sent_at, first, count).as_before(before);
            fifo.accept(name, now, letter, transferred, source);
        }
    }
}

/// Adds a message that a move task brought back: it counts as sent now and never received.
fn accept_redriven(slice: &mut Slice, name: PackedName, now: u64, message: &RemovedMessage) {
    let body = message.transferred.map_or(message.name, |it| it.body);
    let delay_ms = slice.descriptor.delay_ms;
    match &mut slice.messages {
        Messages::Standard(standard) => {
            let stamp = now.next_multiple_of(STAMP_MS);
            let transferred = Transferred::redriven(body, stamp, now, name);
            standard.accept_redriven(name, now, delay_ms, message, transferred);
        }
        Messages::Fifo(fifo) => {
            let transferred = Transferred::redriven(body, now, now, name);
            fifo.accept(name, now, message, transferred, &"".into());
        }
    }
}

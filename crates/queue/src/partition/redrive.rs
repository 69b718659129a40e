//! Redrive: a move task takes messages back out of a dead-letter queue.
//!
//! The task is part of the queue's descriptor. The slice remembers at which log index it learned of
//! the task, and moves what is older: visible messages only, oldest first. Messages in flight or
//! delayed move once they are visible, so the task lasts until no older message is left. Each step
//! moves a few messages within one entry, so no message is ever in both queues or in neither. Messages without a source, or whose source
//! was deleted, are skipped.
//!
//! A message goes to the slice of its queue in the same partition. The descriptor of that queue must
//! list the partition, because receives ask no others. If it does not, nothing moves until the
//! metadata leader has changed the descriptor.

use std::sync::Arc;

use super::transfers::Arrival;
use super::{Partition, effects, has_taken_effect};
use crate::command::Command;
use crate::descriptor::QueueKind;
use crate::format::Feature;
use crate::ids::{MoveTaskId, PackedName, QueueId};
use crate::reply::{MoveObstacle, Outcome, Reply};
use crate::slice::dead_lettering::MOVES_MAX;
use crate::slice::move_scan::MoveScan;
use crate::slice::{Slice, TaskProgress};

impl Partition {
    pub(super) fn move_back(&mut self, command: &Command, task: MoveTaskId, max: u8) -> Outcome {
        let (queue, now) = (command.queue, self.applied.now);
        let room = self.transfers.room().min(MOVES_MAX).min(usize::from(max));
        let hosted = self.slices.get_mut(&queue);
        let slice = &mut hosted.expect("a queue with a descriptor has a slice").slice;
        let deadline_before = slice.next_deadline(now);
        slice.advance_to(now);
        slice.used_at = now;
        let reply = self.move_some(queue, task, room);
        let slice = self.slice(queue).expect("the slice was just used");
        let effects = effects(queue, slice, deadline_before, now);
        if has_taken_effect(&reply) {
            self.requests.remember(command, &reply);
        }
        self.reindex(queue);
        Outcome { reply, effects }
    }

    fn move_some(&mut self, queue: QueueId, task: MoveTaskId, max: usize) -> Reply {
        let now = self.applied.now;
        let slice = self.slice(queue).expect("the slice was just used");
        let order = slice.descriptor.move_order.as_ref();
        let (Some(order), Some(moving)) = (order, slice.moving.filter(|it| it.task == task)) else {
            return Reply::NoMoveTask;
        };
        let halted = order.halted;
        let skips = !halted
            && order.destination.is_none()
            && self.format_level().supports(Feature::CompleteRedrives);
        let scan = skips.then(|| slice.scan_dead_letters(max, now)).flatten();
        let is_stuck =
            scan.as_ref().is_some_and(MoveScan::is_exhausted) && slice.has_older(moving.before);
        let (movable, skipped_to) = match scan {
            Some(scan) => (scan.found, scan.skipped_to),
            None => {
                let names = slice.movable(moving.before, if halted { 0 } else { max }, now);
                (
                    names.into_iter().map(|name| (name, None)).collect(),
                    moving.skipped_to,
                )
            }
        };
        let moving = TaskProgress {
            skipped_to,
            ..moving
        };
        self.advanced_slice(queue).moving = Some(moving);
        if is_stuck {
            return Reply::MoveBlocked(MoveObstacle::NoSource);
        }
        let mut moved = 0;
        for (name, group) in movable {
            match self.destination(queue, name) {
                Ok(target) => {
                    let slice = self.advanced_slice(queue);
                    let message = match skips {
                        true => slice
                            .remove(name, group.as_deref(), now)
                            .expect("the message was just found"),
                        false => slice.take_out(name, now),
                    };
                    self.start_transfers([message], target, &Arrival::Redriven);
                    moved += 1;
                }
                Err(reply) if moved == 0 => return reply,
                // The next step reports it.
                Err(_) => break,
            }
        }
        let slice = self.advanced_slice(queue);
        let total = moving.total + u64::from(moved);
        let done = halted || !slice.has_older(moving.before);
        slice.moving = Some(TaskProgress { total, ..moving });
        Reply::MovedBack {
            now: moved,
            total,
            done,
        }
    }

    /// The slice that the command has advanced.
    fn advanced_slice(&mut self, queue: QueueId) -> &mut Slice {
        &mut self
            .slices
            .get_mut(&queue)
            .expect("the slice was just used")
            .slice
    }

    /// The queue that a message goes to, or why it cannot go now.
    fn destination(&self, queue: QueueId, name: PackedName) -> Result<QueueId, Reply> {
        let slice = self.slice(queue).expect("the slice was just used");
        let order = slice.descriptor.move_order.as_ref();
        let order = order.expect("only an order moves messages");
        let (target, source): (_, Option<Arc<str>>) = match order.destination {
            Some(destination) => (Some(destination), None),
            None => {
                let source = slice.with(name).transferred().source(name);
                let no_source = || Reply::MoveBlocked(MoveObstacle::NoSource);
                let source = source.ok_or_else(no_source)?;
                (order.sources.get(&*source).copied(), Some(source))
            }
        };
        self.place(queue, target, source)
    }

    /// The queue `target`, if messages of `queue` can move to it in this partition. `source` is the name by
    /// which it was found.
    pub(super) fn place(
        &self,
        queue: QueueId,
        target: Option<QueueId>,
        source: Option<Arc<str>>,
    ) -> Result<QueueId, Reply> {
        let slice = self.slice(queue).expect("the slice was just used");
        let no_destination = Reply::MoveBlocked(MoveObstacle::NoPlace { source });
        let Some(target) = target.filter(|target| !self.is_gone(*target)) else {
            return Err(no_destination);
        };
        let Some(descriptor) = self.descriptor(target) else {
            return Err(Reply::TargetNeeded { target });
        };
        let fifo = |kind| matches!(kind, QueueKind::Fifo { .. });
        let fits = fifo(descriptor.kind) == fifo(slice.descriptor.kind);
        match fits && descriptor.accepts_transfers(self.id) {
            true => Ok(target),
            false => Err(no_destination),
        }
    }
}

//! Moves messages that an operator has chosen to another queue.
//!
//! They move as a redrive moves them, within one entry: no message is ever in both queues or in neither. What is
//! in flight stays, because its consumer may be about to delete it.

use super::transfers::Arrival;
use super::{Partition, effects, has_taken_effect, without_effect};
use crate::command::{ChosenMessage, Command, Operation};
use crate::ids::{PackedName, QueueId};
use crate::reply::{Outcome, Reply};
use crate::slice::dead_lettering::MOVES_MAX;

impl Partition {
    pub(super) fn move_chosen(&mut self, command: &Command) -> Outcome {
        let Operation::Move { messages, target } = &command.operation else {
            unreachable!("the caller has matched the operation");
        };
        let (queue, now) = (command.queue, self.applied.now);
        if let Err(reply) = self.place(queue, Some(*target), None) {
            return without_effect(reply);
        }
        let hosted = self.slices.get_mut(&queue);
        let slice = &mut hosted.expect("a queue with a descriptor has a slice").slice;
        let deadline_before = slice.next_deadline(now);
        slice.advance_to(now);
        slice.used_at = now;
        let room = self.transfers.room().min(MOVES_MAX);
        let mut moved = vec![false; messages.len()];
        for (moved, message) in moved.iter_mut().zip(messages).take(room) {
            *moved = self.move_one(queue, message, *target);
        }
        let reply = Reply::Moved(moved);
        let slice = self.slice(queue).expect("the slice was just used");
        let effects = effects(queue, slice, deadline_before, now);
        if has_taken_effect(&reply) {
            self.requests.remember(command, &reply);
        }
        self.reindex(queue);
        Outcome { reply, effects }
    }

    /// Whether the message was there and not in flight.
    fn move_one(&mut self, queue: QueueId, message: &ChosenMessage, target: QueueId) -> bool {
        let now = self.applied.now;
        let hosted = self.slices.get_mut(&queue);
        let slice = &mut hosted.expect("the slice was just used").slice;
        let Some(name) = PackedName::from_name(message.name) else {
            return false;
        };
        let tracked = slice.tracked(name);
        if tracked.is_some_and(|it| it.is_in_flight(now)) {
            return false;
        }
        let removed = slice.remove(name, message.message_group.as_deref(), now);
        let Some(mut removed) = removed else {
            return false;
        };
        removed.options.is_chosen = true;
        self.start_transfers([removed], target, &Arrival::Redriven);
        true
    }
}

//! Remove: an operator deletes single messages, whether they are visible, delayed or in flight.
//!
//! It is like a delete by the consumer: the receipt handles of the message find nothing any more, and its
//! deduplication id is remembered as long as before. Unlike that, it also takes the message out of the history of the
//! queue that it was sent to.

use super::{Partition, effects, has_taken_effect};
use crate::command::{ChosenMessage, Command};
use crate::ids::{PackedName, QueueId};
use crate::reply::{Outcome, Reply};

impl Partition {
    pub(super) fn remove_chosen(
        &mut self,
        command: &Command,
        messages: &[ChosenMessage],
    ) -> Outcome {
        let (queue, now) = (command.queue, self.applied.now);
        let deadline_before = self.next_deadline(queue, now);
        let slice = self.use_slice(queue);
        let remove = |message: &ChosenMessage| {
            let name = PackedName::from_name(message.name)?;
            let removed = slice.remove(name, message.message_group.as_deref(), now)?;
            Some(removed.body())
        };
        let bodies: Vec<Option<PackedName>> = messages.iter().map(remove).collect();
        let effects = effects(queue, slice, deadline_before, now);
        let reply = Reply::Removed(bodies.iter().map(Option::is_some).collect());
        if has_taken_effect(&reply) {
            self.requests.remember(command, &reply);
            self.remove_from_histories(&bodies);
        }
        self.reindex(queue);
        Outcome { reply, effects }
    }

    fn remove_from_histories(&mut self, bodies: &[Option<PackedName>]) {
        let mut changed: Vec<QueueId> = Vec::new();
        for (queue, hosted) in &mut self.slices {
            if hosted.slice.history().is_some()
                && let Some(state) = &mut hosted.slice.option_state
            {
                bodies
                    .iter()
                    .flatten()
                    .for_each(|it| state.history.remove(*it));
                changed.push(*queue);
            }
        }
        changed.into_iter().for_each(|queue| self.reindex(queue));
    }
}

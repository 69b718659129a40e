//! Applies the entries behind lost ones, during a forced recovery.
//!
//! Their commands were made for a state that had the lost entries. Where that matters, a message is rather delivered
//! twice than dropped. Only one replica applies these rules, and all replicas then start from its checkpoint.

use super::Partition;
use super::forced::NO_MESSAGE;
use crate::command::{Command, Operation};
use crate::ids::Name;

impl Partition {
    /// Prepares for an entry whose predecessor is lost. The effect lasts until the state is read from a checkpoint.
    pub fn skip_lost_entries(&mut self) {
        // Later outbox items would get lower numbers than they had, and could pass for delivered.
        self.outboxes.begin_incarnation();
        self.bodies_since_loss.get_or_insert_default();
    }

    /// Changes the commands of the current entry, which has `bodies` bodies, so that they drop no intact message.
    pub(super) fn adapt_to_lost_entries(&mut self, commands: &mut [Command], bodies: u32) {
        let mut body_counts = self.bodies_since_loss.take().unwrap_or_default();
        body_counts.insert(self.applied.index, bodies);
        // Higher ordinals name the messages that the entry has moved, and it may have moved others this time.
        let clear_if_moved = |name: &mut Name| {
            let count = body_counts.get(&name.index);
            if count.is_some_and(|count| name.ordinal >= *count) {
                *name = NO_MESSAGE;
            }
        };
        for command in commands {
            // A lost entry may have brought the descriptor that the command requires.
            if let Some(descriptor) = self.descriptor(command.queue) {
                command.descriptor_version = command.descriptor_version.min(descriptor.version);
            }
            match &mut command.operation {
                Operation::Delete { handles } => {
                    for handle in handles {
                        clear_if_moved(&mut handle.name);
                    }
                }
                Operation::Remove { messages } => {
                    for message in messages {
                        clear_if_moved(&mut message.name);
                    }
                }
                _ => {}
            }
        }
        self.bodies_since_loss = Some(body_counts);
    }
}

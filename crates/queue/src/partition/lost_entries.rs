//! Applies the entries behind lost ones, during a forced recovery.
//!
//! Their commands were made for a state that had the lost entries. Where that matters, a message is rather delivered
//! twice than dropped. Only one replica applies these rules, and all replicas then start from its checkpoint.

use super::Partition;
use super::after_loss::AfterLoss;
use super::forced::NO_MESSAGE;
use crate::command::{Command, Operation};
use crate::descriptor::{Descriptor, QueueState};
use crate::format::{Feature, FormatLevel};
use crate::ids::Name;

impl Partition {
    /// Prepares for an entry whose predecessor is lost. The effect lasts until the state is read from a checkpoint.
    ///
    /// `descriptors` are the current descriptors of the partition's queues. They replace those of the lost entries.
    pub fn skip_lost_entries(&mut self, descriptors: Vec<Descriptor>) {
        // Later outbox items would get lower numbers than they had, and could pass for delivered.
        self.outboxes.begin_incarnation();
        let mut after_loss = self.after_loss.take().unwrap_or_default();
        for current in descriptors {
            if current.state == QueueState::Active {
                self.protect_messages(&current);
                after_loss.descriptors.insert(current.id, current);
            }
        }
        self.after_loss = Some(after_loss);
    }

    /// The number of entries behind lost ones whose messages were dropped for lack of a descriptor.
    pub fn rejected_entries(&self) -> u64 {
        self.after_loss
            .as_ref()
            .map_or(0, |after_loss| after_loss.rejected.len() as u64)
    }

    /// Skips the purges that the slice has not seen, because their place in the log is unknown. Also adopts a longer
    /// retention.
    fn protect_messages(&mut self, current: &Descriptor) {
        if let Some(hosted) = self.slices.get_mut(&current.id)
            && hosted.slice.descriptor.version < current.version
        {
            let held = &mut hosted.slice.descriptor;
            held.purge_epoch = current.purge_epoch;
            held.retention_ms = held.retention_ms.max(current.retention_ms);
            self.reindex(current.id);
        }
    }

    /// Makes sure that a command drops no intact message. The command's entry has `bodies` bodies.
    #[cold]
    pub(super) fn adapt_to_lost_entries(&mut self, command: &mut Command, bodies: u32) {
        let mut after_loss = self.after_loss.take().unwrap_or_default();
        after_loss.body_counts.insert(self.applied.index, bodies);
        self.restore_level(command.operation.required_level());
        let current = after_loss.descriptors.get(&command.queue);
        let held_version = self.descriptor(command.queue).map(|held| held.version);
        if let Some(current) = current
            && command.message_count() > 0
            && held_version < Some(command.descriptor_version.min(current.version))
        {
            self.substitute_descriptor(current.clone(), held_version.unwrap_or(1));
        }
        let held = self.descriptor(command.queue);
        if let Some(held) = held {
            command.descriptor_version = command.descriptor_version.min(held.version);
        } else if command.message_count() > 0 && !self.tombstones.contains_key(&command.queue) {
            after_loss.rejected.insert(self.applied.index);
        }
        match &mut command.operation {
            Operation::PutDescriptor(newer) => {
                // With a lower epoch, the next descriptor would bring a skipped purge back.
                if let Some((held, current)) = held.zip(current) {
                    let skipped_epoch = held.purge_epoch.min(current.purge_epoch);
                    newer.purge_epoch = newer.purge_epoch.max(skipped_epoch);
                }
            }
            Operation::Delete { handles } => {
                for handle in handles {
                    after_loss.clear_if_moved(&mut handle.name);
                }
            }
            Operation::Remove { messages } => {
                for message in messages {
                    after_loss.clear_if_moved(&mut message.name);
                }
            }
            _ => {}
        }
        self.after_loss = Some(after_loss);
    }

    /// Uses a queue's current descriptor under an old `version`, so that each later descriptor replaces it.
    fn substitute_descriptor(&mut self, mut descriptor: Descriptor, version: u64) {
        self.protect_messages(&descriptor);
        // The partition may have left the spread after the command.
        if version < descriptor.version && !descriptor.spread.contains(&self.id) {
            descriptor.draining.retain(|other| *other != self.id);
            descriptor.guests.retain(|other| *other != self.id);
            descriptor.spread.push(self.id);
        }
        descriptor.version = version;
        if self.descriptor(descriptor.id) == Some(&descriptor) {
            return;
        }
        if let Some(hosted) = self.slices.get_mut(&descriptor.id) {
            // A slice accepts only a higher version.
            hosted.slice.descriptor.version = 0;
        }
        self.restore_level(descriptor.extensions.required_level());
        self.put_descriptor(descriptor);
    }

    /// Raises the format level to one that a command or a descriptor proves to be in force.
    fn restore_level(&mut self, level: FormatLevel) {
        if level > self.format_level()
            && level <= FormatLevel::LATEST
            && level.supports(Feature::PartitionLevel)
        {
            self.logged_level = Some(level);
            // A checkpoint with a level needs a time of day.
            if !self.is_dated() {
                self.time_of_day.set(self.applied.now, 0);
            }
        }
    }
}

impl AfterLoss {
    /// Ordinals beyond an entry's bodies name the messages that it has moved, and it may have moved others this time.
    fn clear_if_moved(&self, name: &mut Name) {
        let count = self.body_counts.get(&name.index);
        if count.is_some_and(|count| name.ordinal >= *count) {
            *name = NO_MESSAGE;
        }
    }
}

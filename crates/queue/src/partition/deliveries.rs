//! Inserts the items of an outbox into their queue, each at most once.

use super::{Partition, effects, without_effect};
use crate::command::{Command, Operation};
use crate::descriptor::QueueKind;
use crate::format::Feature;
use crate::ids::{PackedName, QueueId};
use crate::length_limit::LengthLimit;
use crate::operation::deduplicate_standard;
use crate::outbox::commands::{Deliver, Destination, Split};
use crate::outbox::split_marks::SplitMarks;
use crate::reply::{Outcome, Reply};
use crate::slice::Slice;

/// The items of an outbox that the queue already has.
struct Taken {
    /// The high-water mark.
    mark: u64,
    /// With a split batch, the listed items take the place of the high-water mark.
    split: Option<(Split, SplitMarks)>,
    /// Whether the batch before this one is missing.
    has_gap: bool,
}

impl Taken {
    fn contains(&self, number: u64) -> bool {
        let is_listed = |(_, marks): &(Split, SplitMarks)| marks.contains(number);
        number <= self.mark || self.split.as_ref().is_some_and(is_listed)
    }
}

fn outbox_of(queue: QueueId, split: Split) -> Destination {
    Destination {
        queue,
        partition: split.address,
    }
}

impl Partition {
    /// Whether a command is a delivery of which the queue has already taken every item.
    pub fn has_taken_delivery(&self, command: &Command) -> bool {
        let Operation::Deliver(deliver) = &command.operation else {
            return false;
        };
        self.slice(command.queue)
            .filter(|slice| slice.descriptor.version >= command.descriptor_version)
            .is_some_and(|slice| {
                let checked = self.check_delivery(command, deliver, slice);
                matches!(checked, Err(Reply::Delivered { .. }))
            })
    }

    /// The reply to a delivery of which the queue has room for nothing.
    ///
    /// The relay repeats such a delivery for as long as the queue is full. A leader therefore responds without a log entry,
    /// which would hold the bodies. The relay's next attempt corrects a reply that uncommitted deletes have outdated.
    pub fn reject_for_lack_of_room(&self, command: &Command) -> Option<Reply> {
        let Operation::Deliver(deliver) = &command.operation else {
            return None;
        };
        let slice = self.slice(command.queue)?;
        if slice.descriptor.version < command.descriptor_version {
            return None;
        }
        let taken = match self.check_delivery(command, deliver, slice) {
            Ok(taken) => taken,
            Err(reply) => return (reply == Reply::AtCapacity).then_some(reply),
        };
        let mut messages = deliver.messages.iter();
        let (first_waiting, message) = messages.find(|(number, _)| !taken.contains(*number))?;
        let share = self.share_for_copies(slice);
        Some(Reply::QueueFull {
            bound: slice.bound_against_copy(share, message, self.applied.now)?,
            first_waiting: *first_waiting,
            inserted: 0,
        })
    }

    /// Behind lost entries, the queue may be fuller than it was when it accepted a batch.
    fn share_for_copies(&self, slice: &Slice) -> LengthLimit {
        match self.after_loss {
            Some(_) => LengthLimit::NONE,
            None => slice.length_share(self.id),
        }
    }

    /// The error is the reply to a delivery that has no effect.
    fn check_delivery(
        &self,
        command: &Command,
        deliver: &Deliver,
        slice: &Slice,
    ) -> Result<Taken, Reply> {
        let queue = command.queue;
        if self.newer_generation(command).is_some() {
            return Err(Reply::Outdated);
        }
        let split = deliver.split.map(|split| {
            let marks = self.split_marks(outbox_of(queue, split), deliver.source);
            (split, marks)
        });
        let mark = match split {
            Some(_) => 0,
            None => self.outboxes.mark(queue, deliver.source),
        };
        let taken = Taken {
            mark,
            split,
            has_gap: deliver.after.is_some_and(|after| after > mark),
        };
        let mut numbers = deliver.messages.iter().map(|(number, _)| *number);
        if numbers.all(|number| taken.contains(number)) {
            return Err(Reply::Delivered { inserted: 0 });
        }
        // Behind lost entries, the missing batch may be lost, or may be repeated later. The queue then takes this batch
        // and keeps its mark, so that it drops neither batch.
        if taken.has_gap && self.after_loss.is_none() {
            return Err(Reply::Outdated);
        }
        if !slice.descriptor.accepts_transfers(self.id) {
            return Err(Reply::TakesNoSends);
        }
        let mut new = deliver.messages.iter().filter(|(number, _)| *number > mark);
        let is_full = deliver
            .capacity
            .is_some_and(|capacity| slice.len() >= u64::from(capacity))
            || new.any(|(_, message)| slice.rejects_group_of(message));
        // Behind lost entries, the queue may be fuller than it was when it accepted this batch.
        if is_full && self.after_loss.is_none() {
            return Err(Reply::AtCapacity);
        }
        Ok(taken)
    }

    /// The high-water mark makes a retry harmless, so the reply is not kept.
    pub(super) fn deliver(
        &mut self,
        command: &Command,
        deliver: &Deliver,
        first_ordinal: u32,
    ) -> Outcome {
        let queue = command.queue;
        let index = self.applied.index;
        let now = self.applied.now;
        let slice = self
            .slice(queue)
            .expect("a queue with a descriptor has a slice");
        let mut taken = match self.check_delivery(command, deliver, slice) {
            Ok(taken) => taken,
            Err(reply) => return without_effect(reply),
        };
        let share = self.share_for_copies(slice);
        let deadline_before = slice.next_deadline(now);
        let (moment, level) = (self.moment(), self.format_level());
        let offset_ms = self.day_offset_ms(now);
        let log = |at_ms: u64| at_ms.saturating_add_signed(offset_ms.saturating_neg());
        let slice = self.use_slice(queue);
        let is_fifo = slice.descriptor.kind != QueueKind::Standard;
        let deduplicates = !is_fifo && level.supports(Feature::ExactLimits);
        let mut inserted = 0;
        let mut waiting = None;
        for (ordinal, (number, message)) in (first_ordinal..).zip(&deliver.messages) {
            if taken.contains(*number) {
                continue;
            }
            if let Some(bound) = slice.bound_against_copy(share, message, now) {
                waiting = Some((bound, *number));
                break;
            }
            let name = PackedName::new(index, ordinal);
            if let Some(past) = deliver.pasts.get(number).filter(|_| is_fifo) {
                if past.purge_epoch >= slice.descriptor.purge_epoch {
                    slice.accept_forwarded(name, (message, past), moment, log);
                }
            } else if !deduplicates || deduplicate_standard(slice, name, message, now).is_none() {
                slice.send(name, message, moment, level);
            }
            taken.mark = *number;
            inserted += 1;
        }
        let effects = effects(queue, slice, deadline_before, now);
        self.reindex(queue);
        if let Some((split, mut marks)) = taken.split {
            let numbers = deliver.messages.iter().map(|(number, _)| *number);
            let is_taken = |number: &u64| waiting.is_none_or(|(_, first)| *number < first);
            let numbers = Vec::from_iter(numbers.take_while(is_taken));
            marks.add(split.floor, &numbers);
            let outbox = outbox_of(queue, split);
            self.outboxes.set_split_marks(outbox, deliver.source, marks);
        } else if !taken.has_gap && inserted > 0 {
            self.outboxes.set_mark(queue, deliver.source, taken.mark);
        }
        let reply = match waiting {
            None => Reply::Delivered { inserted },
            Some((bound, first_waiting)) => Reply::QueueFull {
                bound,
                first_waiting,
                inserted,
            },
        };
        Outcome { reply, effects }
    }
}

//! What a backup reads from a partition, and the command that restores messages.

use super::{Partition, effects, without_effect};
use crate::backup::{ExportedMessage, Restore, RestoredAs};
use crate::ids::{Name, PackedName, PartitionId, QueueId};
use crate::reply::{Outcome, Reply};

/// The source under which a queue's high-water mark for restored messages is kept. No partition has this id.
const BACKUP: PartitionId = PartitionId(u32::MAX);

impl Partition {
    /// The messages of a queue as of the last entry, each message group in its order.
    pub fn export(&self, queue: QueueId) -> impl Iterator<Item = ExportedMessage> {
        let day = |at: u64| at.saturating_add_signed(self.day_offset_ms(at));
        let slice = self.slice(queue).into_iter();
        slice.flat_map(move |it| it.export(self.applied.now, day))
    }

    /// The history of a queue or topic in order, with wall-clock times that are rounded up and never fall.
    pub fn export_history(&self, queue: QueueId) -> impl Iterator<Item = (Name, u64)> {
        let history = self.slice(queue).and_then(|it| it.history());
        let all = history.into_iter().flat_map(|it| it.stamped());
        all.map(|(name, at_ms)| (name.name(), at_ms))
    }

    /// The highest number that a queue has taken from the outbox of a partition.
    pub fn high_water_mark(&self, queue: QueueId, source: PartitionId) -> u64 {
        self.outboxes.mark(queue, source)
    }

    /// The high-water mark makes a retry harmless, so the reply is not kept.
    pub(super) fn restore(&mut self, queue: QueueId, restore: &Restore, first: u32) -> Outcome {
        let (partition, index) = (self.id, self.applied.index);
        let mut mark = self.outboxes.mark(queue, BACKUP);
        if restore.messages.iter().all(|(number, _)| *number <= mark) {
            return without_effect(Reply::Restored { mark });
        }
        let slice = self.slice(queue);
        let slice = slice.expect("a queue with a descriptor has a slice");
        if !slice.descriptor.accepts_transfers(partition) {
            return without_effect(Reply::TakesNoSends);
        }
        let (moment, level) = (self.moment(), self.format_level());
        let deadline_before = slice.next_deadline(moment.now);
        let offset_ms = self.day_offset_ms(0);
        let log = |at_ms: u64| at_ms.saturating_add_signed(offset_ms.saturating_neg());
        let slice = self.use_slice(queue);
        for (ordinal, (number, restored)) in (first..).zip(&restore.messages) {
            if *number <= mark {
                continue;
            }
            let (name, message) = (PackedName::new(index, ordinal), &restored.message);
            match &restored.kind {
                RestoredAs::History { at_ms } => slice.record(name, message, *at_ms),
                RestoredAs::Waiting(state) => slice.restore(name, (message, state), moment, log),
                RestoredAs::Delivery => slice.send(name, message, moment, level),
            }
            mark = *number;
        }
        let effects = effects(queue, slice, deadline_before, moment.now);
        self.reindex(queue);
        self.outboxes.set_mark(queue, BACKUP, mark);
        let reply = Reply::Restored { mark };
        Outcome { reply, effects }
    }
}

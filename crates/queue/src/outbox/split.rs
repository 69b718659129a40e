//! Reads and stores the marks of split batches at their destination.

use super::Outboxes;
use super::commands::Destination;
use super::split_marks::SplitMarks;
use crate::ids::PartitionId;

impl Outboxes {
    /// What the queue has taken here of an outbox of `source`. `own` is the partition of these outboxes.
    pub(crate) fn split_marks(
        &self,
        outbox: Destination,
        source: PartitionId,
        own: PartitionId,
    ) -> SplitMarks {
        let stored = self.split_marks.get(&(outbox, source));
        let mut marks = stored.cloned().unwrap_or_default();
        // Before the first change, whole batches went to the outbox's own partition.
        if outbox.partition == own {
            marks.add(self.mark(outbox.queue, source), &[]);
        }
        marks
    }

    pub(crate) fn set_split_marks(
        &mut self,
        outbox: Destination,
        source: PartitionId,
        marks: SplitMarks,
    ) {
        self.listed_marks += marks.listed().len();
        let before = self.split_marks.insert((outbox, source), marks);
        self.listed_marks -= before.map_or(0, |before| before.listed().len());
    }

    /// Recounts `listed_marks`.
    pub(super) fn count_listed_marks(&mut self) {
        let all = self.split_marks.values();
        self.listed_marks = all.map(|marks| marks.listed().len()).sum();
    }
}

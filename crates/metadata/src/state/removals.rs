//! Removals of records, kept while catalogue copies and partitions may still need them.

use super::{ClusterState, REMOVAL_MEMORY_MS};
use hikyaku_queue::QueueId;

impl ClusterState {
    /// The revision and time of the oldest remembered removal of any kind.
    fn oldest_removal(&self) -> Option<(u64, u64)> {
        let tables = self.records.tables();
        tables.filter_map(|table| table.oldest_removal()).min()
    }

    pub(super) fn removal_due(&self, now: u64) -> bool {
        let oldest = self.oldest_removal();
        oldest.is_some_and(|(_, at_ms)| at_ms.saturating_add(REMOVAL_MEMORY_MS) <= now)
    }

    /// Drops up to `limit` expired removals.
    pub(crate) fn drop_expired(&mut self, limit: usize) {
        for _ in 0..limit {
            if !self.removal_due(self.now) {
                return;
            }
            self.forget_oldest_removal();
        }
    }

    /// Forgets all removals up to the current revision.
    pub(super) fn forget_removals(&mut self) {
        while self.oldest_removal().is_some() {
            self.forget_oldest_removal();
        }
        self.forgotten_revision = self.revision;
    }

    fn forget_oldest_removal(&mut self) {
        let (revision, _) = self.oldest_removal().expect("a removal is due");
        self.forgotten_revision = revision;
        if let Some(removal) = self.records.queues.removals.get(&revision) {
            if self.freed_names.get(&removal.remains) == Some(&revision) {
                self.freed_names.remove(&removal.remains);
            }
            self.forget_deleted(removal.key);
        }
        for table in self.records.tables_mut() {
            table.forget_removal(revision);
        }
    }

    /// Forgets a deleted queue once its removal is forgotten and every partition has confirmed it.
    pub(super) fn forget_deleted(&mut self, queue: QueueId) {
        let forgotten = self
            .deleted
            .get(&queue)
            .is_some_and(|it| it.revision <= self.forgotten_revision);
        if forgotten && !self.pending.contains_key(&queue) {
            self.deleted.remove(&queue);
        }
    }
}

//! Removed queues, kept while catalogue copies and partitions may still have to be told.

use super::{ClusterState, REMOVAL_MEMORY_MS};
use hikyaku_queue::QueueId;
use std::ops::Bound;

impl ClusterState {
    pub(crate) fn changed_after(&self, revision: u64) -> Vec<QueueId> {
        let after = (Bound::Excluded(revision), Bound::Unbounded);
        let removed = self.removals.range(after).map(|(_, removal)| removal.queue);
        self.revisions
            .range(after)
            .map(|(_, queue)| *queue)
            .chain(removed)
            .collect()
    }

    pub(super) fn removal_due(&self, now: u64) -> bool {
        let oldest = self.removals.first_key_value();
        oldest.is_some_and(|(_, removal)| removal.at_ms.saturating_add(REMOVAL_MEMORY_MS) <= now)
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
        while !self.removals.is_empty() {
            self.forget_oldest_removal();
        }
        self.forgotten_revision = self.revision;
    }

    fn forget_oldest_removal(&mut self) {
        let (revision, removal) = self.removals.pop_first().expect("a removal is due");
        self.forgotten_revision = revision;
        let name = (removal.tenant, removal.name);
        if self.freed_names.get(&name) == Some(&revision) {
            self.freed_names.remove(&name);
        }
        self.forget_deleted(removal.queue);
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

//! Removes what deleted queues have left in a partition that they no longer used.
//!
//! Such a partition keeps a queue's high-water marks for late deliveries, but is not told of its deletion.

use tokio::time::Instant;

use super::{LeaderTask, SWEEP_INTERVAL};

/// The most queues that one sweep looks up in the metadata.
const SWEEP_QUEUES_MAX: usize = 64;

impl LeaderTask {
    pub(super) fn sweep_deleted_queues(&mut self, now: Instant) {
        if !self.serving || now < self.sweep_at {
            return;
        }
        self.sweep_at = now + SWEEP_INTERVAL;
        let queues = self
            .group
            .with_machine(|machine| machine.0.queues_without_slice());
        let deleted: Vec<_> = queues
            .into_iter()
            .filter(|queue| self.view.catalogue.is_probably_deleted(*queue))
            .take(SWEEP_QUEUES_MAX)
            .collect();
        for queue in deleted {
            self.fetch_descriptor(queue, None);
        }
    }
}

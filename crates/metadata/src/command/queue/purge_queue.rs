//! PurgeQueue: raises the purge epoch; each partition drops its messages when it gets the
//! descriptor.

use crate::coded::{fields, variants};
use crate::state::ClusterState;
use hikyaku_queue::QueueId;

/// Drops every message that was sent before, and forgets deduplication ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PurgeQueue {
    /// The queue.
    pub queue: QueueId,
}

/// Why a queue was not purged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PurgeQueueError {
    /// The queue does not exist.
    #[error("queue {0} does not exist")]
    NoSuchQueue(QueueId),
    /// It was purged too recently.
    #[error("the queue was purged recently; it can be purged again in {wait_ms} ms")]
    InProgress {
        /// How long until it can be purged again, in ms.
        wait_ms: u64,
    },
}

impl PurgeQueue {
    /// Returns the version of the descriptor with the new purge epoch.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, PurgeQueueError> {
        let Some(record) = state.queue(self.queue) else {
            return Err(PurgeQueueError::NoSuchQueue(self.queue));
        };
        let now = state.now();
        let cooldown = state.settings().cooldown_ms;
        let next = record
            .purged_at_ms
            .map_or(0, |at| at.saturating_add(cooldown));
        if now < next {
            return Err(PurgeQueueError::InProgress {
                wait_ms: next - now,
            });
        }
        let mut record = record.clone();
        record.purged_at_ms = Some(now);
        record.descriptor.purge_epoch += 1;
        Ok(state.change(record))
    }
}

fields! { PurgeQueue { queue } }

variants!(PurgeQueueError, "error of purging a queue", {
    1 => NoSuchQueue(queue),
    2 => InProgress { wait_ms },
});

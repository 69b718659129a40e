//! DeleteQueue: deletes a queue at once; its partitions are told afterwards.

use crate::coded::{fields, variants};
use crate::state::ClusterState;
use hikyaku_queue::QueueId;

/// Deletes a queue with all its messages. Its name cannot be used again for a while.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeleteQueue {
    /// The queue.
    pub queue: QueueId,
}

/// Why a queue was not deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DeleteQueueError {
    /// The queue does not exist.
    #[error("queue {0} does not exist")]
    NoSuchQueue(QueueId),
}

impl DeleteQueue {
    /// Returns the version of the descriptor that marks the queue as deleted.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, DeleteQueueError> {
        let version = state.remove(self.queue);
        version.ok_or(DeleteQueueError::NoSuchQueue(self.queue))
    }
}

fields! { DeleteQueue { queue } }

variants!(DeleteQueueError, "error of deleting a queue", {
    1 => NoSuchQueue(queue),
});

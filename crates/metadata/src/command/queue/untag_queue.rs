//! UntagQueue: removes tags by key; a missing key is no error.

use crate::coded::{fields, variants};
use crate::state::ClusterState;
use hikyaku_queue::QueueId;
use std::collections::BTreeSet;

/// Removes tags of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UntagQueue {
    /// The queue.
    pub queue: QueueId,
    /// The keys of the tags.
    pub keys: BTreeSet<String>,
}

/// Why no tag was removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UntagQueueError {
    /// The queue does not exist.
    #[error("queue {0} does not exist")]
    NoSuchQueue(QueueId),
}

impl UntagQueue {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), UntagQueueError> {
        let Some(record) = state.queue(self.queue) else {
            return Err(UntagQueueError::NoSuchQueue(self.queue));
        };
        let mut record = record.clone();
        record.tags.retain(|key, _| !self.keys.contains(key));
        state.change(record);
        Ok(())
    }
}

fields! { UntagQueue { queue, keys } }

variants!(UntagQueueError, "error of untagging a queue", {
    1 => NoSuchQueue(queue),
});

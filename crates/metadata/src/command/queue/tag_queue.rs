//! TagQueue: adds tags, overwriting those of the same key.

use crate::coded::{fields, variants};
use crate::record::queue::TAGS_MAX;
use crate::state::ClusterState;
use hikyaku_queue::QueueId;
use std::collections::BTreeMap;

/// Adds tags to a queue, all or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagQueue {
    /// The queue.
    pub queue: QueueId,
    /// The tags by key.
    pub tags: BTreeMap<String, String>,
}

/// Why no tag was added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TagQueueError {
    /// The queue does not exist.
    #[error("queue {0} does not exist")]
    NoSuchQueue(QueueId),
    /// It would have more than [`TAGS_MAX`] tags.
    #[error("the queue would have {0} tags, more than {TAGS_MAX}")]
    TooManyTags(u32),
}

impl TagQueue {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), TagQueueError> {
        let Some(record) = state.queue(self.queue) else {
            return Err(TagQueueError::NoSuchQueue(self.queue));
        };
        let mut record = record.clone();
        record.tags.extend(self.tags);
        if record.tags.len() > TAGS_MAX {
            let count = u32::try_from(record.tags.len()).unwrap_or(u32::MAX);
            return Err(TagQueueError::TooManyTags(count));
        }
        state.change(record);
        Ok(())
    }
}

fields! { TagQueue { queue, tags } }

variants!(TagQueueError, "error of tagging a queue", {
    1 => NoSuchQueue(queue),
    2 => TooManyTags(count),
});

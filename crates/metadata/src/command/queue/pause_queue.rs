//! PauseQueue: an operator stops receives from a queue or a message group, or lets them go on.

use crate::coded::{fields, variants};
use crate::state::ClusterState;
use hikyaku_queue::QueueId;

/// The most message groups of a queue that can be paused at a time: every partition has their names.
pub const PAUSED_GROUPS_MAX: usize = 100;

/// Pauses or resumes a queue. What is so already stays so.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PauseQueue {
    /// The queue.
    pub queue: QueueId,
    /// Only this message group, of a FIFO queue.
    pub message_group: Option<String>,
    /// Whether it is paused from now on.
    pub paused: bool,
}

/// Why nothing was paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PauseQueueError {
    /// The queue does not exist.
    #[error("queue {0} does not exist")]
    NoSuchQueue(QueueId),
    /// A message group can be paused on FIFO queues only.
    #[error("message groups of a standard queue cannot be paused")]
    NoFifoQueue,
    /// The queue has [`PAUSED_GROUPS_MAX`] paused message groups.
    #[error("the queue has reached its limit of {PAUSED_GROUPS_MAX} paused message groups")]
    TooManyGroups,
}

impl PauseQueue {
    /// Returns the version of the descriptor.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, PauseQueueError> {
        let record = state.queue(self.queue).cloned();
        let mut record = record.ok_or(PauseQueueError::NoSuchQueue(self.queue))?;
        let is_fifo = record.is_fifo();
        let paused = &mut record.descriptor.paused;
        match self.message_group {
            None => record.descriptor.set_own_pause(self.paused),
            Some(_) if !is_fifo => return Err(PauseQueueError::NoFifoQueue),
            Some(group) if self.paused => {
                paused.message_groups.insert(group);
                if paused.message_groups.len() > PAUSED_GROUPS_MAX {
                    return Err(PauseQueueError::TooManyGroups);
                }
            }
            Some(group) => {
                paused.message_groups.remove(&group);
            }
        }
        Ok(state.change(record))
    }
}

fields! { PauseQueue { queue, message_group, paused } }

variants!(PauseQueueError, "error of pausing a queue", {
    1 => NoSuchQueue(queue),
    2 => NoFifoQueue,
    3 => TooManyGroups,
});

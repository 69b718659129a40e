//! CancelMoveTask: stops a running move task. Messages that it has moved stay where they are.

use crate::coded::{fields, variants};
use crate::record::move_task::MoveStatus;
use crate::state::ClusterState;
use hikyaku_queue::{MoveTaskId, QueueId};

/// Cancels a move task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CancelMoveTask {
    /// The dead-letter queue.
    pub queue: QueueId,
    /// Its task.
    pub task: MoveTaskId,
}

/// Why the task was not cancelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CancelMoveTaskError {
    /// The queue does not exist, or no longer lists such a task.
    #[error("move task {0} does not exist")]
    NoSuchTask(MoveTaskId),
    /// It has ended or is ending.
    #[error("move task {0} is not running")]
    NotRunning(MoveTaskId),
}

impl CancelMoveTask {
    /// Returns how many messages the partitions have reported as moved.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, CancelMoveTaskError> {
        let none = CancelMoveTaskError::NoSuchTask(self.task);
        let record = state.queue(self.queue).ok_or(none)?;
        let task = record.moves.iter().find(|it| it.id == self.task);
        let task = task.ok_or(none)?;
        if task.status != MoveStatus::Running {
            return Err(CancelMoveTaskError::NotRunning(self.task));
        }
        let moved = task.moved();
        let mut record = record.clone();
        record.halt_move(MoveStatus::Cancelling);
        state.change(record);
        Ok(moved)
    }
}

fields! { CancelMoveTask { queue, task } }

variants!(CancelMoveTaskError, "error of cancelling a move task", {
    1 => NoSuchTask(task),
    2 => NotRunning(task),
});

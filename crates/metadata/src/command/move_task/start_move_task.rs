//! StartMoveTask: moves the messages of a dead-letter queue back.

use crate::coded::{fields, variants};
use crate::record::move_task::{MOVE_TASKS_LISTED, MOVE_TASKS_MAX, MoveStatus, MoveTask};
use crate::state::ClusterState;
use hikyaku_queue::{MoveOrder, MoveTaskId, QueueId};
use std::collections::BTreeMap;

/// Starts a move task; the metadata leader carries it out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StartMoveTask {
    /// The dead-letter queue.
    pub queue: QueueId,
    /// The id of the task, drawn by the caller.
    pub task: MoveTaskId,
    /// The queue to which all messages go; `None`: each to the queue it came from.
    pub destination: Option<QueueId>,
    /// Messages a second at most; `None` leaves it to the cluster.
    pub rate: Option<u16>,
    /// The number of messages in the queue.
    pub to_move: u64,
}

/// Why the task was not started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StartMoveTaskError {
    /// The queue does not exist.
    #[error("queue {0} does not exist")]
    NoSuchQueue(QueueId),
    /// The destination does not exist or belongs to another tenant.
    #[error("destination queue {0} does not exist")]
    NoSuchDestination(QueueId),
    /// It is not the dead-letter queue of any queue.
    #[error("the queue is not a dead-letter queue")]
    NoDeadLetterQueue,
    /// Only one of the two is a FIFO queue, or both are the same queue.
    #[error("messages of this queue cannot be moved to queue {0}")]
    UnfitDestination(QueueId),
    /// The queue has an active task.
    #[error("the queue already has an active move task")]
    Active,
    /// Its owner has [`MOVE_TASKS_MAX`] active tasks.
    #[error("the tenant has reached its limit of {MOVE_TASKS_MAX} active move tasks")]
    TooMany,
}

impl StartMoveTask {
    /// Returns the version of the descriptor that orders the move.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, StartMoveTaskError> {
        let record = state.queue(self.queue);
        let record = record.ok_or(StartMoveTaskError::NoSuchQueue(self.queue))?;
        let destination = match self.destination {
            Some(queue) => {
                let target = state.queue(queue);
                let target = target.filter(|it| it.tenant == record.tenant);
                let target = target.ok_or(StartMoveTaskError::NoSuchDestination(queue))?;
                if target.is_fifo() != record.is_fifo() || queue == self.queue {
                    return Err(StartMoveTaskError::UnfitDestination(queue));
                }
                Some(target.name.clone())
            }
            None => None,
        };
        if !state.has_sources(record) {
            return Err(StartMoveTaskError::NoDeadLetterQueue);
        }
        if record.active_move().is_some() {
            return Err(StartMoveTaskError::Active);
        }
        if state.active_moves(record.tenant) >= MOVE_TASKS_MAX {
            return Err(StartMoveTaskError::TooMany);
        }
        let mut record = record.clone();
        record.moves.truncate(MOVE_TASKS_LISTED);
        record.moves.insert(
            0,
            MoveTask {
                id: self.task,
                destination,
                rate: self.rate,
                to_move: self.to_move,
                started_at_ms: state.now(),
                status: MoveStatus::Running,
                progress: BTreeMap::new(),
            },
        );
        record.descriptor.move_order = Some(MoveOrder {
            task: self.task,
            halted: false,
            destination: self.destination,
            sources: BTreeMap::new(),
        });
        let version = state.change(record);
        if let Some(mut target) = self
            .destination
            .and_then(|queue| state.queue(queue))
            .cloned()
            && target.descriptor.keeps_groups_whole()
        {
            state.allow_split_groups(&mut target);
            state.change(target);
        }
        Ok(version)
    }
}

fields! { StartMoveTask { queue, task, destination, rate, to_move } }

variants!(StartMoveTaskError, "error of starting a move task", {
    1 => NoSuchQueue(queue),
    2 => NoSuchDestination(queue),
    3 => NoDeadLetterQueue,
    4 => UnfitDestination(queue),
    5 => Active,
    6 => TooMany,
});

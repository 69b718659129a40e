//! Message move tasks, which move dead letters back to their queues (redrive).
//!
//! A task is part of its dead-letter queue's record. While it is active, the queue's descriptor
//! orders the move, so that every partition with messages of the queue knows the task. The metadata
//! leader makes the partitions move messages and reports their progress here. The task ends when
//! every partition is done: no message from before the start is left, or the order was halted. So
//! the final number of moved messages is exact, however the task ends.
//!
//! A partition may find that it has no queue for a message to go to. The metadata then either make
//! that queue a guest in the partition, or let the partition skip the message. The task fails at once if its destination is
//! deleted, and at its end if messages were skipped, which stay in the dead-letter queue.
//!
//! Invariants: only the latest task of a queue can be active, and the descriptor orders that one;
//! the order is halted unless the task is running.

use crate::coded::{fields, variants};
use hikyaku_queue::{MoveTaskId, PartitionId};
use std::collections::BTreeMap;

/// How long a task may run, in ms: 36 hours, as on SQS.
pub const MOVE_TASK_LIFE_MS: u64 = 36 * 60 * 60 * 1_000;

/// The most active tasks of one owner, as on SQS.
pub const MOVE_TASKS_MAX: usize = 100;

/// Ended tasks of a queue that can still be listed: as many as one answer can have.
pub const MOVE_TASKS_LISTED: usize = 10;

/// One task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveTask {
    /// Its id.
    pub id: MoveTaskId,
    /// The name of the queue to which all messages go; `None`: each to the queue it came from.
    pub destination: Option<String>,
    /// Messages a second at most; `None` leaves it to the cluster.
    pub rate: Option<u16>,
    /// The messages in the queue at the start.
    pub to_move: u64,
    /// When it was started, in ms of the metadata group's time.
    pub started_at_ms: u64,
    /// Its status.
    pub status: MoveStatus,
    /// The last reported progress of each partition.
    pub progress: BTreeMap<PartitionId, MoveProgress>,
}

/// The status of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveStatus {
    /// It moves messages.
    Running,
    /// It was cancelled, and waits for the partitions to report how many messages they moved.
    Cancelling,
    /// It failed, and waits for the same.
    Failing(MoveFailure),
    /// All messages were moved.
    Completed,
    /// It was cancelled.
    Cancelled,
    /// It has failed.
    Failed(MoveFailure),
}

/// Why a task failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveFailure {
    /// The destination, or the queue that a message came from, does not exist, or is of the other kind.
    NonExistentQueue,
    /// A message is not a dead letter of any queue, and the task has no destination.
    NoSource,
    /// It ran for longer than [`MOVE_TASK_LIFE_MS`].
    TimedOut,
}

/// The progress of a task in one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MoveProgress {
    /// Messages moved.
    pub moved: u64,
    /// Whether the partition will move no more.
    pub done: bool,
}

impl MoveTask {
    /// Messages moved, as far as partitions have reported.
    pub fn moved(&self) -> u64 {
        self.progress.values().map(|it| it.moved).sum()
    }

    /// Whether it has not ended.
    pub fn is_active(&self) -> bool {
        match self.status {
            MoveStatus::Running | MoveStatus::Cancelling | MoveStatus::Failing(_) => true,
            MoveStatus::Completed | MoveStatus::Cancelled | MoveStatus::Failed(_) => false,
        }
    }
}

fields! { MoveTask { id, destination, rate, to_move, started_at_ms, status, progress } }

fields! { MoveProgress { moved, done } }

variants!(MoveStatus, "status of a move task", {
    1 => Running,
    2 => Cancelling,
    3 => Failing(reason),
    4 => Completed,
    5 => Cancelled,
    6 => Failed(reason),
});

variants!(MoveFailure, "reason of a move task's failure", {
    1 => NonExistentQueue,
    2 => NoSource,
    3 => TimedOut,
});

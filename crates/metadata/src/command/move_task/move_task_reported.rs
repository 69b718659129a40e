//! MoveTaskReported: the progress of a move task in some partitions.

use crate::coded::fields;
use crate::record::move_task::{MOVE_TASK_LIFE_MS, MoveFailure, MoveProgress, MoveStatus};
use crate::state::ClusterState;
use hikyaku_queue::{MoveTaskId, PartitionId, QueueId};

/// Records the reported progress, ends the task when all partitions are done, and fails one that has
/// run for too long. Late, repeated and unknown reports change nothing: the number of moved messages
/// only grows, and a partition that is done stays so.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveTaskReported {
    /// The dead-letter queue.
    pub queue: QueueId,
    /// Its task.
    pub task: MoveTaskId,
    /// The progress of each partition.
    pub progress: Vec<(PartitionId, MoveProgress)>,
}

impl MoveTaskReported {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        let now = state.now();
        let record = state.queue(self.queue);
        if let Some(mut record) = record.cloned()
            && let Some(task) = record.active_move_mut(self.task)
        {
            for (partition, said) in self.progress {
                let known = task.progress.entry(partition).or_default();
                known.moved = known.moved.max(said.moved);
                known.done |= said.done;
            }
            if now >= task.started_at_ms.saturating_add(MOVE_TASK_LIFE_MS) {
                record.halt_move(MoveStatus::Failing(MoveFailure::TimedOut));
            }
            record.end_move_when_done();
            state.change(record);
        }
    }
}

fields! { MoveTaskReported { queue, task, progress } }

//! MoveTaskBlocked: a partition has no queue for the next message of a move task to go to.

use crate::coded::{fields, variants};
use crate::record::move_task::{MoveFailure, MoveStatus};
use crate::record::queue::QueueRecord;
use crate::state::ClusterState;
use hikyaku_queue::{Feature, MoveObstacle, MoveOrder, MoveTaskId, PartitionId, QueueId};

/// Makes the queue of the message a guest in the partition, marks it as a deleted source, or fails the task. If the queue is there
/// already, the partition only does not know it yet, and nothing changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveTaskBlocked {
    /// The dead-letter queue.
    pub queue: QueueId,
    /// Its task.
    pub task: MoveTaskId,
    /// The partition that has the message.
    pub partition: PartitionId,
    /// Why it cannot move the message.
    pub obstacle: MoveObstacle,
}

impl MoveTaskBlocked {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        let runs = |record: &&QueueRecord| {
            let task = record.active_move().filter(|it| it.id == self.task);
            task.is_some_and(|it| it.status == MoveStatus::Running)
        };
        let Some(record) = state.queue(self.queue).filter(runs) else {
            return;
        };
        match self.target(state, record) {
            Ok(target) => self.make_place(state, target),
            Err(_)
                if matches!(self.obstacle, MoveObstacle::NoPlace { source: Some(_) })
                    && state.formats.supports(Feature::CompleteRedrives) =>
            {
                self.make_place(state, MoveOrder::DELETED_SOURCE)
            }
            Err(reason) => {
                let mut record = record.clone();
                record.halt_move(MoveStatus::Failing(reason));
                state.change(record);
            }
        }
    }

    /// The queue that the message has to go to.
    fn target(&self, state: &ClusterState, from: &QueueRecord) -> Result<QueueId, MoveFailure> {
        let target = match &self.obstacle {
            MoveObstacle::NoSource => {
                let mut sources = from
                    .descriptor
                    .move_order
                    .iter()
                    .flat_map(|order| order.sources.values());
                return Err(
                    match sources.any(|source| *source == MoveOrder::DELETED_SOURCE) {
                        true => MoveFailure::NonExistentQueue,
                        false => MoveFailure::NoSource,
                    },
                );
            }
            MoveObstacle::NoPlace { source: Some(name) } => state.queue_by_name(from.tenant, name),
            MoveObstacle::NoPlace { source: None } => {
                let order = from.descriptor.move_order.as_ref();
                state.queue(
                    order
                        .and_then(|order| order.destination)
                        .unwrap_or(QueueId(0)),
                )
            }
        };
        let target = target.filter(|it| it.is_fifo() == from.is_fifo());
        target
            .map(|it| it.descriptor.id)
            .ok_or(MoveFailure::NonExistentQueue)
    }

    fn make_place(&self, state: &mut ClusterState, target: QueueId) {
        if let Some(mut record) = state.queue(target).cloned() {
            record.descriptor.accept_transfers(self.partition);
            // A restore puts dead letters into other partitions than they came from.
            if state
                .queue(self.queue)
                .is_some_and(|from| from.descriptor.defers_retention())
            {
                state.allow_split_groups(&mut record);
            }
            state.change(record);
        }
        // Last, because the queue's own dead-letter queue follows it and may be the one of this
        // task.
        if let Some(mut record) = state.queue(self.queue).cloned()
            && let MoveObstacle::NoPlace { source: Some(name) } = &self.obstacle
            && let Some(order) = &mut record.descriptor.move_order
        {
            order.sources.insert(name.to_string(), target);
            state.change(record);
        }
    }
}

fields! { MoveTaskBlocked { queue, task, partition, obstacle } }

variants!(MoveObstacle, "obstacle of a move", {
    1 => NoPlace { source },
    2 => NoSource,
});

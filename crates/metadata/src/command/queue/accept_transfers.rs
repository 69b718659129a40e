//! AcceptTransfers: an operator moves messages to a queue that does not take them in their partition yet.

use crate::coded::fields;
use crate::state::ClusterState;
use hikyaku_queue::{PartitionId, QueueId};

/// Lets a partition accept messages that move to the queue from another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcceptTransfers {
    /// The queue.
    pub queue: QueueId,
    /// The partition.
    pub partition: PartitionId,
}

impl AcceptTransfers {
    /// Returns the version of the descriptor; `None` if there is no such queue.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Option<u64> {
        let mut record = state.queue(self.queue)?.clone();
        record.descriptor.accept_transfers(self.partition);
        state.allow_split_groups(&mut record);
        Some(state.change(record))
    }
}

fields! { AcceptTransfers { queue, partition } }

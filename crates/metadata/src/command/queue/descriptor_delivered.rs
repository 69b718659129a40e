//! DescriptorDelivered: a partition has applied a version of a queue's descriptor.

use crate::coded::fields;
use crate::state::ClusterState;
use hikyaku_queue::{PartitionId, QueueId};

/// Records the confirmation. Late, repeated and unknown ones change nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DescriptorDelivered {
    /// The queue.
    pub queue: QueueId,
    /// The version of its descriptor that the partition applied.
    pub version: u64,
    /// The partition.
    pub partition: PartitionId,
}

impl DescriptorDelivered {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        state.confirm(self.queue, self.version, self.partition);
    }
}

fields! { DescriptorDelivered { queue, version, partition } }

//! PartitionEmptied: a draining partition has no message of the queue left.

use crate::coded::fields;
use crate::state::ClusterState;
use hikyaku_queue::{PartitionId, QueueId};

/// Removes a draining partition from the queue. The partition takes no sends under `version` of the
/// descriptor. A newer version may have made it part of the spread again, so nothing happens if the
/// version has changed. Late, repeated and unknown reports change nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionEmptied {
    /// The queue.
    pub queue: QueueId,
    /// The version of its descriptor.
    pub version: u64,
    /// The partition.
    pub partition: PartitionId,
}

impl PartitionEmptied {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        let record = state.queue(self.queue);
        if let Some(record) = record.filter(|it| it.descriptor.version == self.version) {
            let mut record = record.clone();
            record
                .descriptor
                .draining
                .retain(|partition| *partition != self.partition);
            state.change(record);
        }
    }
}

fields! { PartitionEmptied { queue, version, partition } }

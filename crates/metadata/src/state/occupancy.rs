//! An index of how many queues each partition has.
//!
//! Invariant: it counts each live queue once for every partition of its spread. Internal queues do not count: they
//! carry little load.

use crate::record::queue::QueueRecord;
use crate::record::tenant_id::TenantId;
use hikyaku_queue::PartitionId;
use std::collections::BTreeMap;

/// Queues by partition. Partitions without any are missing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Occupancy(BTreeMap<PartitionId, usize>);

impl Occupancy {
    /// The queues of a partition.
    pub(crate) fn get(&self, partition: PartitionId) -> usize {
        self.0.get(&partition).copied().unwrap_or(0)
    }

    /// Adds a live queue.
    pub(crate) fn index(&mut self, record: &QueueRecord) {
        for partition in counted(record) {
            *self.0.entry(*partition).or_default() += 1;
        }
    }

    /// Removes what [`Occupancy::index`] added for this record.
    pub(crate) fn unindex(&mut self, record: &QueueRecord) {
        for partition in counted(record) {
            let queues = self.0.get_mut(partition).expect("the queue was counted");
            *queues -= 1;
            if *queues == 0 {
                self.0.remove(partition);
            }
        }
    }
}

fn counted(record: &QueueRecord) -> &[PartitionId] {
    match record.tenant == TenantId::SYSTEM {
        true => &[],
        false => &record.descriptor.spread,
    }
}

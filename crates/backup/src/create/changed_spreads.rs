//! Finds the FIFO queues that have changed their spread. Their messages can move between partitions during a backup.

use std::collections::BTreeSet;

use hikyaku_metadata::{QueueRecord, Records};
use hikyaku_queue::QueueId;

/// The FIFO queues that have changed their spread.
pub(super) fn changed_queues(records: &Records) -> impl Iterator<Item = &QueueRecord> {
    let queues = records.queues.values();
    queues.filter(|record| record.descriptor.generation_number() > 0)
}

/// The ids of the [`changed_queues`].
pub(super) fn changed_ids(records: &Records) -> BTreeSet<QueueId> {
    changed_queues(records)
        .map(|record| record.descriptor.id)
        .collect()
}

//! The delivery of descriptors to partitions: a change is *pending* until every partition that may
//! have messages of the queue has confirmed it.

use super::ClusterState;
use hikyaku_queue::{Descriptor, PartitionId, QueueId};

impl ClusterState {
    /// Current descriptors with the partitions that have not confirmed them, by queue id. A new
    /// queue needs none: partitions fetch what they lack.
    pub fn pending_deliveries(&self) -> impl Iterator<Item = (&Descriptor, PartitionId)> {
        self.pending.iter().flat_map(|(queue, partitions)| {
            let descriptor = self
                .descriptor(*queue)
                .expect("a pending queue has a descriptor");
            partitions
                .keys()
                .map(move |partition| (descriptor, *partition))
        })
    }

    /// Draining partitions that have confirmed the current descriptor, with that descriptor, by
    /// queue id. During a handover they are still needed.
    pub fn draining(&self) -> impl Iterator<Item = (&Descriptor, PartitionId)> {
        let queues = self
            .draining
            .iter()
            .map(|queue| &self.records.queues[queue])
            .filter(|record| !record.descriptor.is_handing_over());
        queues.flat_map(|record| {
            let descriptor = &record.descriptor;
            let pending = self.pending.get(&descriptor.id);
            let waits = move |at: &PartitionId| pending.is_some_and(|it| it.contains_key(at));
            let draining = descriptor.draining.iter().copied();
            draining
                .filter(move |at| !waits(at))
                .map(move |at| (descriptor, at))
        })
    }

    /// Whether every partition of the spread has confirmed this version or a later one.
    pub fn is_delivered(&self, queue: QueueId, version: u64) -> bool {
        let waiting = self.pending.get(&queue);
        waiting.is_none_or(|partitions| partitions.values().all(|confirmed| *confirmed >= version))
    }

    pub(super) fn deliver(&mut self, descriptor: &Descriptor, old_version: u64) {
        let partitions = self.pending.entry(descriptor.id).or_default();
        for partition in descriptor.visited() {
            partitions.entry(partition).or_insert(old_version);
        }
        // Partitions that the queue no longer uses are empty and need no descriptor.
        partitions.retain(|partition, _| descriptor.visited().any(|it| it == *partition));
    }

    pub(crate) fn confirm(&mut self, queue: QueueId, version: u64, partition: PartitionId) {
        let Some(current) = self.descriptor(queue).map(|descriptor| descriptor.version) else {
            return;
        };
        let Some(partitions) = self.pending.get_mut(&queue) else {
            return;
        };
        let Some(confirmed) = partitions.get_mut(&partition) else {
            return;
        };
        *confirmed = version.max(*confirmed);
        if *confirmed >= current {
            partitions.remove(&partition);
        }
        if partitions.is_empty() {
            self.pending.remove(&queue);
            self.forget_deleted(queue);
        }
    }
}

//! Queues with active move tasks.

use super::ClusterState;
use crate::record::move_task::{MoveFailure, MoveStatus};
use crate::record::queue::QueueRecord;
use crate::record::tenant_id::TenantId;
use hikyaku_queue::{PartitionId, QueueId};

impl ClusterState {
    /// The records of queues with an active task, by owner and id.
    pub fn moving(&self) -> impl Iterator<Item = &QueueRecord> {
        self.moving
            .iter()
            .map(|(_, queue)| &self.records.queues[queue])
    }

    /// The same for one tenant.
    fn moving_of(&self, tenant: TenantId) -> impl Iterator<Item = &QueueRecord> {
        let all = (tenant, QueueId(0))..=(tenant, QueueId(u64::MAX));
        let moving = self.moving.range(all);
        moving.map(|(_, queue)| &self.records.queues[queue])
    }

    /// How many active tasks a tenant has.
    pub(crate) fn active_moves(&self, tenant: TenantId) -> usize {
        self.moving_of(tenant).count()
    }

    /// Whether the queue is the dead-letter queue of a queue of its kind.
    pub(crate) fn has_sources(&self, record: &QueueRecord) -> bool {
        self.sources.partitions(record).next().is_some()
    }

    /// Names of up to `limit` queues whose dead letters a partition may have in `queue`, and of which the order to
    /// move them back says nothing yet.
    pub fn sources_to_order(
        &self,
        queue: QueueId,
        partition: PartitionId,
        limit: usize,
    ) -> Vec<&str> {
        let Some(record) = self.queue(queue) else {
            return Vec::new();
        };
        let Some(order) = &record.descriptor.move_order else {
            return Vec::new();
        };
        let sources = self.sources.visiting(record, partition);
        let names = sources.map(|source| &*self.records.queues[&source].name);
        let unknown = names.filter(|name| !order.sources.contains_key(*name));
        unknown.take(limit).collect()
    }

    /// Fails the move tasks whose destination was deleted.
    pub(crate) fn fail_moves_to(&mut self, tenant: TenantId, destination: QueueId) {
        let to_it = |record: &&QueueRecord| {
            let order = record.descriptor.move_order.as_ref();
            order.is_some_and(|order| order.destination == Some(destination))
        };
        let failed = self.moving_of(tenant).filter(to_it);
        let failed: Vec<QueueRecord> = failed.cloned().collect();
        for mut record in failed {
            record.halt_move(MoveStatus::Failing(MoveFailure::NonExistentQueue));
            self.change(record);
        }
    }
}

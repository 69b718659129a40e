//! Finds the queues that one partition limits, for the status of the cluster.

use std::sync::Arc;

use hikyaku_metadata::{KeptWidth, QueueRecord, QueueRole, TenantId};
use hikyaku_queue::{PartitionId, QueueId, QueueKind};

use super::cluster_load::ClusterLoad;

/// A queue, topic or bus that has most of the work of its only partition, which is overloaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitedQueue {
    /// Its owner.
    pub tenant: TenantId,
    /// `queue`, `topic` or `bus`.
    pub kind: &'static str,
    /// Its name.
    pub name: String,
    /// Its partition.
    pub partition: PartitionId,
    /// What would give it more throughput, for people.
    pub remedy: &'static str,
}

/// The limited queues, by partition.
pub fn limited_queues(
    load: &ClusterLoad,
    record_of: impl Fn(QueueId) -> Option<Arc<QueueRecord>>,
) -> Vec<LimitedQueue> {
    let node_work = load.node_work();
    let limited = load.partitions.iter().filter_map(|(id, partition)| {
        let heaviest = partition.queues.first()?;
        let leader = partition.leader;
        let fills_partition = partition.pressure() >= 1.0 && heaviest.work > partition.work / 2.0;
        let fills_leader = load.cpu_pressure(leader) >= 1.0
            && heaviest.work * partition.weight_on(leader) > node_work[&leader] / 2.0;
        if partition.is_nearly_idle() || !(fills_partition || fills_leader) {
            return None;
        }
        let record = record_of(heaviest.queue)?;
        if record.descriptor.spread != [*id] || record.tenant == TenantId::SYSTEM {
            return None;
        }
        let kind = match record.role() {
            QueueRole::Queue => "queue",
            QueueRole::Topic => "topic",
            QueueRole::Bus => "bus",
            QueueRole::Buffer | QueueRole::ScheduleGroup => return None,
        };
        Some(LimitedQueue {
            tenant: record.tenant,
            kind,
            name: record.own_name().to_owned(),
            partition: *id,
            remedy: remedy(&record, load.nodes.len()),
        })
    });
    limited.collect()
}

fn remedy(record: &QueueRecord, nodes: usize) -> &'static str {
    let is_topic = record.role() == QueueRole::Topic;
    match record.descriptor.kind {
        _ if nodes == 1 && record.spreads_automatically() => {
            "give the node more CPU or a faster disk, or add nodes"
        }
        _ if nodes == 1 => "give the node more CPU or a faster disk",
        QueueKind::Fifo { .. } if is_topic => {
            "create a topic with `FifoThroughputScope=MessageGroup` in its place"
        }
        _ if record.needs_one_partition() => {
            "its flow control keeps it on one partition; divide its traffic among several queues"
        }
        QueueKind::Fifo { .. } => match record.kept_width() {
            Some(KeptWidth::QueueScope) => "set its `DeduplicationScope` to `messageGroup`",
            Some(_) => "`hikyaku queue show` says why it keeps its width",
            None if record.settings.spread_width > 0 => "raise or remove its `Hikyaku.Spread`",
            None => {
                "it widens by itself in a finalized cluster, while all nodes run and one is quieter; a single message group cannot use more partitions"
            }
        },
        QueueKind::Standard if record.spreads_automatically() => {
            "it widens by itself while all nodes run and one is quieter, or after up to 20 minutes if its tenant has caused many changes; otherwise add nodes, and check `cluster.grow_queues`"
        }
        QueueKind::Standard if record.options().priorities => {
            "set its `Hikyaku.Spread` above 1 if priorities within each partition suffice"
        }
        QueueKind::Standard => "raise or remove its `Hikyaku.Spread`",
    }
}

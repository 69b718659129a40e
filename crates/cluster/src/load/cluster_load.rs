//! The reports of all nodes, and what counts as overloaded.

use std::collections::BTreeMap;

use hikyaku_metadata::{GroupKey, Replicas};
use hikyaku_proto::node::{CpuUse, NodeLoad};
use hikyaku_queue::{PartitionId, QueueId};

use super::work::COMMAND_WORK;

/// The share of its CPU limit from which a node is overloaded.
const CPU_SHARE_MAX: f64 = 0.7;

/// The mean work in flight from which a partition is overloaded, whatever its nodes' CPUs do. Its entries are then large, so
/// a second partition makes no command much more expensive.
const WORK_IN_FLIGHT_MAX: f64 = 64.0 * COMMAND_WORK as f64;

/// A partition with less work per second is nearly idle.
pub(super) const PARTITION_WORK_MIN: f64 = 30.0 * COMMAND_WORK as f64;

/// The visible messages per partition from which an active queue widens.
pub(super) const BACKLOG_WIDENS: u64 = 1_000_000;

/// The visible messages in one partition from which an active queue does not narrow.
pub(super) const BACKLOG_KEEPS_WIDTH: u64 = BACKLOG_WIDENS / 4;

/// How much more a command costs the leader than a follower. The leader also serves the requests, and reads the bodies.
const LEADER_WEIGHT: f64 = 2.0;

/// The load of the nodes that have reported, and of the partitions that they lead.
#[derive(Clone, Default)]
pub struct ClusterLoad {
    /// `None` for a node whose use of the CPUs is unknown.
    pub(super) nodes: BTreeMap<u64, Option<CpuUse>>,
    pub(super) partitions: BTreeMap<PartitionId, Partition>,
}

/// A partition with its load.
#[derive(Clone)]
pub(super) struct Partition {
    pub leader: u64,
    pub followers: Vec<u64>,
    /// Per second.
    pub work: f64,
    pub work_in_flight: f64,
    /// The heaviest first. Light queues may be missing.
    pub queues: Vec<QueuePart>,
}

/// The load of a queue in one partition.
#[derive(Clone, Copy)]
pub(super) struct QueuePart {
    pub queue: QueueId,
    /// Per second.
    pub work: f64,
    pub visible_messages: u64,
    /// Whether the partition keeps counts of its deliveries, or of copies that were skipped for it.
    pub has_statistics: bool,
}

impl Partition {
    /// The nodes of its replicas, each with the factor by which the partition's work counts there.
    pub fn weights(&self) -> impl Iterator<Item = (u64, f64)> {
        let followers = self.followers.iter().map(|node| (*node, 1.0));
        [(self.leader, LEADER_WEIGHT)].into_iter().chain(followers)
    }

    /// The factor by which its work counts on a node.
    pub fn weight_on(&self, node: u64) -> f64 {
        let replica = self.weights().find(|(host, _)| *host == node);
        replica.map_or(0.0, |(_, weight)| weight)
    }

    /// Whether it has so little work that its nodes can only be busy for another reason.
    pub fn is_nearly_idle(&self) -> bool {
        self.work < PARTITION_WORK_MIN
    }

    /// Its work in flight, as a multiple of what counts as overloaded.
    pub fn pressure(&self) -> f64 {
        self.work_in_flight / WORK_IN_FLIGHT_MAX
    }
}

impl ClusterLoad {
    /// Combines the reports of nodes with the replicas of their partitions.
    pub fn new(reports: BTreeMap<u64, NodeLoad>, groups: &BTreeMap<GroupKey, Replicas>) -> Self {
        let mut load = Self::default();
        for (leader, report) in reports {
            load.nodes.insert(leader, report.cpu);
            for led in report.partitions {
                let id = PartitionId(led.partition);
                let Some(replicas) = groups.get(&GroupKey::Partition(id)) else {
                    continue;
                };
                let voters = replicas.voters().map(|member| member.node);
                let queues = led.queues.iter().map(|queue| QueuePart {
                    queue: QueueId(queue.queue),
                    work: queue.work_per_second as f64,
                    visible_messages: queue.visible_messages,
                    has_statistics: queue.has_statistics,
                });
                let partition = Partition {
                    leader,
                    followers: voters.filter(|node| *node != leader).collect(),
                    work: led.work_per_second as f64,
                    work_in_flight: led.work_in_flight as f64,
                    queues: queues.collect(),
                };
                load.partitions.insert(id, partition);
            }
        }
        load
    }

    /// The share of its CPU limit that each node uses, as far as it is known.
    pub fn cpu_shares(&self) -> BTreeMap<u64, f64> {
        let nodes = self.nodes.keys();
        nodes
            .filter_map(|node| Some((*node, self.cpu_share(*node)?)))
            .collect()
    }

    fn cpu_share(&self, node: u64) -> Option<f64> {
        let cpu = (*self.nodes.get(&node)?)?;
        Some(cpu.used_millicores as f64 / cpu.limit_millicores.max(1) as f64)
    }

    /// A node's use of its CPUs, as a multiple of what counts as overloaded. Zero if it is unknown.
    pub(super) fn cpu_pressure(&self, node: u64) -> f64 {
        self.cpu_share(node).unwrap_or(0.0) / CPU_SHARE_MAX
    }

    /// Whether a node uses at least one whole core, which is about the most that one partition can use.
    pub(super) fn uses_a_core(&self, node: u64) -> bool {
        let cpu = self.nodes.get(&node).copied().flatten();
        cpu.is_some_and(|cpu| cpu.used_millicores >= 1_000)
    }

    /// The highest pressure of a partition and of the CPUs of its nodes. From 1 on, the partition is overloaded.
    pub(super) fn pressure_on(&self, partition: &Partition) -> f64 {
        let nodes = partition.weights();
        nodes
            .map(|(node, _)| self.cpu_pressure(node))
            .fold(partition.pressure(), f64::max)
    }

    /// The work per second of each node, as leader and as follower.
    pub(super) fn node_work(&self) -> BTreeMap<u64, f64> {
        let mut work: BTreeMap<u64, f64> = self.nodes.keys().map(|node| (*node, 0.0)).collect();
        for partition in self.partitions.values() {
            for (node, weight) in partition.weights() {
                *work.entry(node).or_default() += weight * partition.work;
            }
        }
        work
    }

    /// The work per second that each listed queue causes on a node.
    pub(super) fn queue_work_on(&self, node: u64) -> BTreeMap<QueueId, f64> {
        let mut work = BTreeMap::new();
        for partition in self.partitions.values() {
            let weight = partition.weight_on(node);
            for part in partition.queues.iter().filter(|_| weight > 0.0) {
                *work.entry(part.queue).or_default() += weight * part.work;
            }
        }
        work
    }
}

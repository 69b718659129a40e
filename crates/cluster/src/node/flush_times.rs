//! Derives from the reports of nodes how long a partition's commits wait for disks.

use std::sync::{Arc, Weak};
use std::time::Duration;

use hikyaku_metadata::GroupKey;
use hikyaku_queue::PartitionId;
use hikyaku_raft::{Peers, RaftNode};

use crate::metadata::catalogue::Catalogue;

/// The flush times that a process knows.
pub struct FlushTimes {
    pub node: u64,
    /// Dangling on a router.
    pub raft: Weak<RaftNode>,
    pub peers: Peers,
    pub catalogue: Arc<Catalogue>,
}

impl FlushTimes {
    /// The time in which a majority of the voters completes a small flush; `None` unless a majority has reported.
    pub fn of_partition(&self, partition: PartitionId) -> Option<Duration> {
        let replicas = self.catalogue.replicas(GroupKey::Partition(partition))?;
        let mut times: Vec<Duration> = replicas
            .voters()
            .filter_map(|voter| self.of_node(voter.node))
            .collect();
        times.sort_unstable();
        let voters = replicas.voters().count();
        times.get(voters / 2).copied()
    }

    fn of_node(&self, node: u64) -> Option<Duration> {
        if node == self.node {
            self.raft.upgrade()?.flush_time()
        } else {
            self.peers.flush_time(node)
        }
    }
}

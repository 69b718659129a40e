//! Found: founds the cluster, once.

use crate::codec::{DecodeError, Reader};
use crate::coded::{fields, variants};
use crate::placement::first_replicas::{Placement, everywhere, misplaced};
use crate::record::cluster::{ClusterRecord, WITHOUT_PLACEMENT};
use crate::record::replicas::{GroupKey, MAX_REPLICATION};
use crate::state::ClusterState;
use std::collections::BTreeSet;

/// Founds the cluster. Repeated with the same cluster id it succeeds and changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The cluster.
    pub cluster: ClusterRecord,
    /// The nodes of each group, as the founding nodes opened it. The replicas have the ids of their
    /// nodes.
    pub placement: Placement,
}

/// Why a cluster was not founded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FoundError {
    /// Another cluster was founded before.
    #[error("cluster {cluster_id:032x} is already bootstrapped")]
    AlreadyFounded {
        /// The id of that cluster.
        cluster_id: u128,
    },
    /// There are no partitions.
    #[error("a cluster needs at least one partition")]
    NoPartitions,
    /// There are no nodes.
    #[error("a cluster needs at least one node")]
    NoNodes,
    /// There must be one or two keys for receipt handles.
    #[error("a cluster needs one or two handle keys, not {0}")]
    HandleKeys(u32),
    /// The number of replicas per group is not from 1 to 7.
    #[error("the replication factor must be from 1 to {MAX_REPLICATION}, not {0}")]
    Replication(u8),
    /// A node is listed twice.
    #[error("node {0} is listed twice")]
    NodeTwice(u64),
    /// A group is missing, is unknown, or is not on distinct active storage nodes.
    #[error("{0} is not placed on distinct storage nodes")]
    Misplaced(GroupKey),
}

impl Found {
    /// Founds the cluster with every group on every node.
    pub fn everywhere(cluster: ClusterRecord) -> Self {
        let placement = everywhere(&cluster);
        Self { cluster, placement }
    }

    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), FoundError> {
        let Self { cluster, placement } = self;
        if let Some(founded) = state.cluster() {
            let cluster_id = founded.cluster_id;
            let same = cluster_id == cluster.cluster_id;
            return if same {
                Ok(())
            } else {
                Err(FoundError::AlreadyFounded { cluster_id })
            };
        }
        check(&cluster)?;
        if let Some(group) = misplaced(&cluster, &placement) {
            return Err(FoundError::Misplaced(group));
        }
        state.found(cluster, &placement);
        Ok(())
    }

    /// Reads the oldest form of the command, with every group on every node.
    pub(crate) fn read_1(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let cluster = ClusterRecord::read_version(reader, WITHOUT_PLACEMENT)?;
        Ok(Self::everywhere(cluster))
    }
}

fields! { Found { cluster, placement } }

fn check(cluster: &ClusterRecord) -> Result<(), FoundError> {
    if cluster.partitions == 0 {
        return Err(FoundError::NoPartitions);
    }
    if cluster.nodes.is_empty() {
        return Err(FoundError::NoNodes);
    }
    if !(1..=2).contains(&cluster.handle_keys.len()) {
        let count = u32::try_from(cluster.handle_keys.len()).unwrap_or(u32::MAX);
        return Err(FoundError::HandleKeys(count));
    }
    if !(1..=MAX_REPLICATION).contains(&cluster.replication) {
        return Err(FoundError::Replication(cluster.replication));
    }
    let mut nodes = BTreeSet::new();
    let twice = cluster.nodes.iter().find(|it| !nodes.insert(it.node));
    twice.map_or(Ok(()), |record| Err(FoundError::NodeTwice(record.node)))
}

variants!(FoundError, "founding error", {
    1 => AlreadyFounded { cluster_id },
    2 => NoPartitions,
    3 => NoNodes,
    4 => HandleKeys(count),
    5 => Replication(replication),
    6 => NodeTwice(node),
    7 => Misplaced(group),
});

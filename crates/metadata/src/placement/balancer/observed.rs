//! What a plan needs to know besides the replicated state.

use crate::record::cluster::ClusterRecord;
use crate::record::node::NodeRecord;
use crate::record::replicas::GroupKey;
use std::collections::{BTreeMap, BTreeSet};

/// What the metadata leader observes of the nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Observed {
    /// For how long each node has been silent, in ms, counted from the start of the leadership at
    /// the earliest. A node that is missing here is taken neither as alive nor as dead.
    pub silent_ms: BTreeMap<u64, u64>,
    /// For how long each node has been reached without interruption, in ms. A node that is missing
    /// here has been reached for long.
    pub reached_ms: BTreeMap<u64, u64>,
    /// The nodes that lead groups, as far as is known.
    pub leaders: BTreeMap<GroupKey, u64>,
    /// The nodes that have not taken over the last leadership transferred to them. Balancing gives them no more.
    pub failed_to_lead: BTreeSet<u64>,
    /// The nodes whose disks are short of space.
    pub short_of_space: BTreeSet<u64>,
}

/// Limits of the moves under way, the times after which a node counts as dead, and the place of leaders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacementLimits {
    /// Moves under way in the whole cluster: each sends a snapshot.
    pub moves: usize,
    /// Moves in which one node gains or loses a replica.
    pub moves_per_node: usize,
    /// A node that was heard of within this time is alive, in ms.
    pub alive_within_ms: u64,
    /// Moves that wait for a node are abandoned after this silence, in ms.
    pub abandon_after_ms: u64,
    /// The replicas of a node are replaced after this silence, in ms. It is longer than a restart, a
    /// reboot and most repairs, because a replacement copies all data of the node.
    pub replace_after_ms: u64,
    /// Leaders are balanced once every node has been reached for this time, in ms. It is longer than
    /// the pause between the nodes of a rolling restart, which would otherwise move leaders after
    /// each node.
    pub settle_ms: u64,
    /// The zone whose nodes lead every partition that they can lead.
    pub leader_zone: Option<String>,
}

impl Default for PlacementLimits {
    fn default() -> Self {
        Self {
            moves: 4,
            moves_per_node: 2,
            alive_within_ms: 10_000,
            abandon_after_ms: 60_000,
            replace_after_ms: 600_000,
            settle_ms: 30_000,
            leader_zone: None,
        }
    }
}

impl Observed {
    /// Whether a node was heard within [`PlacementLimits::alive_within_ms`].
    pub fn is_alive(&self, node: u64, limits: &PlacementLimits) -> bool {
        let silent = self.silent_ms.get(&node);
        silent.is_some_and(|ms| *ms <= limits.alive_within_ms)
    }

    /// Whether a silent node's volume is lost: a node that joined later has its address.
    pub(crate) fn lost_its_volume(
        &self,
        cluster: &ClusterRecord,
        node: u64,
        limits: &PlacementLimits,
    ) -> bool {
        !self.is_alive(node, limits) && self.has_successor(cluster, node, limits)
    }

    /// Whether a living node that joined later has the address of `node`.
    pub(crate) fn has_successor(
        &self,
        cluster: &ClusterRecord,
        node: u64,
        limits: &PlacementLimits,
    ) -> bool {
        let mut later = cluster.nodes.iter().skip_while(|it| it.node != node);
        let Some(lost) = later.next().filter(|it| !it.address.is_empty()) else {
            return false;
        };
        let replaces = |it: &NodeRecord| it.is_member() && it.address == lost.address;
        later.any(|it| replaces(it) && self.is_alive(it.node, limits))
    }

    pub(crate) fn is_silent_for(&self, node: u64, ms: u64) -> bool {
        self.silent_ms
            .get(&node)
            .is_some_and(|silent| *silent >= ms)
    }
}

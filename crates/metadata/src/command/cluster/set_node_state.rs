//! SetNodeState: the state that an operator wants for a node.
//!
//! Before a node loses its replicas there must be enough other nodes. For each of its groups the
//! nodes are counted that keep a replica or could take one. If there are too few, the command is
//! refused before anything moves.

use crate::coded::{fields, variants};
use crate::record::node::{NodeRecord, NodeState};
use crate::record::replicas::{GroupKey, Replicas};
use crate::state::ClusterState;

/// Sets the state of a node. A node with replicas cannot be decommissioned at once: it is
/// *decommissioning* until they are moved away, and the reply says so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetNodeState {
    /// The node.
    pub node: u64,
    /// The new state; `Decommissioning` and `Decommissioned` have the same effect.
    pub state: NodeState,
}

/// Why the state was not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SetNodeStateError {
    /// The cluster has no such node, or is not founded.
    #[error("node {0:016x} does not exist")]
    NoSuchNode(u64),
    /// A decommissioned node cannot come back.
    #[error("node {0:016x} was decommissioned")]
    Decommissioned(u64),
    /// There are too few other nodes for a group's replicas.
    #[error(
        "removing this node would leave {places} storage nodes for {group}, which needs {needed}"
    )]
    TooFewNodes {
        /// The first such group.
        group: GroupKey,
        /// Nodes that keep a replica of it or could take one.
        places: u32,
        /// Replicas that it needs.
        needed: u32,
    },
}

impl SetNodeState {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<NodeState, SetNodeStateError> {
        let known = state.node(self.node);
        let known = known.ok_or(SetNodeStateError::NoSuchNode(self.node))?;
        let has_replicas = state.replicas_on(self.node) > 0;
        let wanted = match self.state {
            NodeState::Decommissioning | NodeState::Decommissioned if has_replicas => {
                NodeState::Decommissioning
            }
            NodeState::Decommissioning => NodeState::Decommissioned,
            state => state,
        };
        if known.state == wanted {
            return Ok(wanted);
        }
        if known.state == NodeState::Decommissioned {
            return Err(SetNodeStateError::Decommissioned(self.node));
        }
        let mut record = known.clone();
        record.state = wanted;
        if known.keeps_replicas() && !record.keeps_replicas() {
            check_places(state, self.node)?;
        }
        state.put_node(record);
        Ok(wanted)
    }
}

fields! { SetNodeState { node, state } }

/// Checks that there are enough other nodes for every group of the node.
fn check_places(state: &ClusterState, node: u64) -> Result<(), SetNodeStateError> {
    let cluster = state
        .cluster()
        .expect("a known node is of a founded cluster");
    let place = |replicas: &Replicas, record: &NodeRecord| {
        let stays = record.keeps_replicas() && replicas.on(record.node).is_some();
        record.node != node && (stays || record.takes_replicas())
    };
    for (group, replicas) in state.groups() {
        if replicas.on(node).is_none() {
            continue;
        }
        let needed = replicas.staying().count().min(cluster.replication.into());
        let nodes = cluster.nodes.iter();
        let places = nodes.filter(|record| place(replicas, record)).count();
        if places < needed {
            return Err(SetNodeStateError::TooFewNodes {
                group: *group,
                places: places as u32,
                needed: needed as u32,
            });
        }
    }
    Ok(())
}

variants!(SetNodeStateError, "error of setting a node's state", {
    1 => NoSuchNode(node),
    2 => Decommissioned(node),
    3 => TooFewNodes { group, places, needed },
});

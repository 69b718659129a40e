//! StartMove: a group gets a replica, loses one, or both.

use hikyaku_queue::{Feature, FormatLevel};

use crate::coded::{fields, variants};
use crate::record::node::NodeState;
use crate::record::replicas::{GroupKey, Member, ReplicaId, Replicas, Role};
use crate::state::ClusterState;

/// Starts a move of a group, if its replicas still have the expected version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StartMove {
    /// The group.
    pub group: GroupKey,
    /// The version of its replicas for which the move was planned.
    pub version: u64,
    /// The new replica, with an id drawn at random, and its node.
    pub add: Option<(ReplicaId, u64)>,
    /// The replica to remove.
    pub remove: Option<ReplicaId>,
}

/// Why the move was not started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StartMoveError {
    /// The cluster has no such group, or is not founded.
    #[error("Raft group {0} does not exist")]
    NoSuchGroup(GroupKey),
    /// The move was planned for an older version of the replicas.
    #[error("the replica set has changed and is now at version {0}")]
    Stale(u64),
    /// The group has a move under way.
    #[error("a replica move is already in progress in this group")]
    Moving,
    /// The move neither adds nor removes a replica.
    #[error("the move changes nothing")]
    Nothing,
    /// The replica id was used before.
    #[error("replica id {0} has already been used")]
    ReplicaKnown(ReplicaId),
    /// The cluster has no such node.
    #[error("node {0} does not exist")]
    NoSuchNode(u64),
    /// The node hosts no replicas.
    #[error("node {0} is not a storage node")]
    NoStorage(u64),
    /// The node takes no new replicas.
    #[error("node {node} is {state}")]
    NodeNotActive {
        /// The node.
        node: u64,
        /// Its state.
        state: NodeState,
    },
    /// The node already has a replica of the group.
    #[error("node {0} already has a replica of this group")]
    NodeHasReplica(u64),
    /// The replica to remove does not exist.
    #[error("the group has no replica {0}")]
    NoSuchReplica(ReplicaId),
    /// The group would have no voter left.
    #[error("replica {0} is the last voter")]
    LastVoter(ReplicaId),
}

impl StartMove {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, StartMoveError> {
        let replicas = state.replicas(self.group);
        let replicas = replicas.ok_or(StartMoveError::NoSuchGroup(self.group))?;
        if replicas.version != self.version {
            return Err(StartMoveError::Stale(replicas.version));
        }
        if replicas.is_moving() {
            return Err(StartMoveError::Moving);
        }
        if self.add.is_none() && self.remove.is_none() {
            return Err(StartMoveError::Nothing);
        }
        let mut members = replicas.members.clone();
        if let Some(replica) = self.remove {
            self.check_remove(replicas, replica)?;
            members
                .entry(replica)
                .and_modify(|it| it.role = Role::Leaving);
        }
        if let Some((replica, node)) = self.add {
            check_add(state, replicas, replica, node)?;
            let role = Role::Joining;
            members.insert(replica, Member { node, role });
        }
        Ok(state.put_members(self.group, members))
    }

    fn check_remove(&self, replicas: &Replicas, replica: ReplicaId) -> Result<(), StartMoveError> {
        if !replicas.members.contains_key(&replica) {
            return Err(StartMoveError::NoSuchReplica(replica));
        }
        if self.add.is_none() && replicas.members.len() == 1 {
            return Err(StartMoveError::LastVoter(replica));
        }
        Ok(())
    }
}

fields! { StartMove { group, version, add, remove } }

/// Whether no replica with the id of a node can be added. The replicas of the bootstrap have the ids of their nodes,
/// and only a forced recovery adds such a replica again.
pub(crate) fn reserves_node_ids(level: FormatLevel) -> bool {
    !level.supports(Feature::ReturningReplicas)
}

fn check_add(
    state: &ClusterState,
    replicas: &Replicas,
    replica: ReplicaId,
    node: u64,
) -> Result<(), StartMoveError> {
    let is_reserved = state.is_bootstrap_replica(replica) && reserves_node_ids(state.formats());
    if is_reserved || replicas.members.contains_key(&replica) {
        return Err(StartMoveError::ReplicaKnown(replica));
    }
    let record = state.node(node).ok_or(StartMoveError::NoSuchNode(node))?;
    if !record.storage {
        return Err(StartMoveError::NoStorage(node));
    }
    let state = record.state;
    if state != NodeState::Active {
        return Err(StartMoveError::NodeNotActive { node, state });
    }
    if replicas.on(node).is_some() {
        return Err(StartMoveError::NodeHasReplica(node));
    }
    Ok(())
}

variants!(StartMoveError, "error of starting a move", {
    1 => NoSuchGroup(group),
    2 => Stale(version),
    3 => Moving,
    4 => Nothing,
    5 => ReplicaKnown(replica),
    6 => NoSuchNode(node),
    7 => NoStorage(node),
    8 => NodeNotActive { node, state },
    9 => NodeHasReplica(node),
    10 => NoSuchReplica(replica),
    11 => LastVoter(replica),
});

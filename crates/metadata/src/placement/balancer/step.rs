//! The steps of a plan.

use crate::record::replicas::{GroupKey, ReplicaId};

/// One step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Start a move ([`crate::StartMove`]); its caller draws the replica id.
    Move {
        /// The group.
        group: GroupKey,
        /// The version of its replicas.
        version: u64,
        /// The node that gets a replica.
        add_on: Option<u64>,
        /// The replica to remove.
        remove: Option<ReplicaId>,
    },
    /// Abandon the move under way ([`crate::AbandonMove`]).
    Abandon {
        /// The group.
        group: GroupKey,
        /// The version of its replicas.
        version: u64,
    },
    /// Transfer the leadership of a group.
    TransferLeader {
        /// The group.
        group: GroupKey,
        /// The node that is to lead it.
        to_node: u64,
    },
    /// Complete the decommissioning of a node that has no replicas left, or whose volume is lost
    /// ([`crate::SetNodeState`]).
    CompleteDecommission {
        /// The node.
        node: u64,
    },
}

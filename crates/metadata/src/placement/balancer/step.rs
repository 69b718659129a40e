//! The steps of a plan.

use crate::record::replicas::{GroupKey, ReplicaId};
use std::fmt;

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
        /// Why the move cannot finish.
        reason: AbandonReason,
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

/// Why a replica move is abandoned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AbandonReason {
    /// The node of the joining replica is considered lost.
    TargetLost,
    /// The node of the joining replica is being drained or decommissioned.
    TargetLeaving,
    /// The group has no healthy majority without the leaving replica.
    VoterNeeded,
}

impl fmt::Display for AbandonReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::TargetLost => "the new replica's node is considered lost",
            Self::TargetLeaving => "the new replica's node is being drained or decommissioned",
            Self::VoterNeeded => "the group needs the leaving replica for a majority",
        })
    }
}

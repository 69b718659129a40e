//! Why a recovery fails.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::{GroupKey, SetNodeStateError};
use hikyaku_raft::PeerError;

/// Causes in one message, which must fit into a gRPC header.
const CAUSES_MAX: usize = 5;

/// Why nothing was recovered, or not all. The order may be given again.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// This node does not know its cluster yet.
    #[error("this node has no cluster metadata yet")]
    Unfounded,
    /// This node still opens its replicas.
    #[error(
        "this node is still opening its replicas; if that persists, stop it and name it with `--lost` on another node"
    )]
    Opening,
    /// A lost node is no member.
    #[error("there is no node {0:016x}")]
    NoSuchNode(u64),
    /// A node that was named as lost is there.
    #[error("node {0:016x} is reachable, so it cannot be declared lost")]
    NotLost(u64),
    /// A node that may have the most complete copy of a group does not say what it has.
    #[error(
        "{0}; that node may hold the most complete replica of a group: start it with this release, or declare it lost with `--lost`"
    )]
    Silent(PeerError),
    /// Nodes that the local catalogue lacks do not respond.
    #[error(
        "nodes that this node's copy of the metadata lacks do not respond; they may hold the most complete replica of a group: start them, or declare them lost with `{}`",
        lost_flags(.0)
    )]
    SilentUnlisted(BTreeSet<u64>),
    /// All replicas of the metadata are gone.
    #[error(
        "no metadata replica survives; the cluster can only be restored from a backup of its volumes"
    )]
    MetadataLost,
    /// A group has no replica left, and the operator did not say that it may start without messages.
    #[error(
        "no replica of {0} survives; its messages are lost, and it can only be recreated empty"
    )]
    NothingLeft(GroupKey),
    /// No node can take a replica of the group.
    #[error(
        "no node can host a replica of {0}; end the drain of a remaining node with `hikyaku node uncordon`, and run the command again"
    )]
    NoPlace(GroupKey),
    /// The metadata has given up the replica, and its format level cannot add a replica with the id of a node.
    #[error(
        "{0} runs on one replica that the metadata does not list as intact, so it cannot be replicated yet; run `hikyaku cluster finalize`, and then this command again"
    )]
    Unreplicable(GroupKey),
    /// A replica could not be made the only voter of its group.
    #[error("{group} has not recovered yet: {reason}")]
    Replica {
        /// The group.
        group: GroupKey,
        /// What its node said.
        reason: String,
    },
    /// The metadata have no leader, or none for long enough.
    #[error("the metadata group is not available yet")]
    Metadata,
    /// The metadata refused a step.
    #[error("the metadata leader rejected a recovery step for {group}: {reason}")]
    Refused {
        /// The group.
        group: GroupKey,
        /// Their answer.
        reason: String,
    },
    /// The metadata refused to decommission a node.
    #[error(transparent)]
    Node(#[from] SetNodeStateError),
    /// More than one group has failed. All other groups were recovered.
    #[error("{}", describe_all(.0))]
    Several(BTreeMap<GroupKey, RecoveryError>),
}

impl RecoveryError {
    /// Fails unless `failures` is empty.
    pub(super) fn check(mut failures: BTreeMap<GroupKey, Self>) -> Result<(), Self> {
        for (group, error) in &failures {
            tracing::warn!(%group, %error, "failed to recover a group");
        }
        if failures.len() > 1 {
            return Err(Self::Several(failures));
        }
        failures.pop_first().map_or(Ok(()), |(_, error)| Err(error))
    }
}

fn lost_flags(nodes: &BTreeSet<u64>) -> String {
    let flags: Vec<String> = nodes
        .iter()
        .map(|node| format!("--lost {node:016x}"))
        .collect();
    flags.join(" ")
}

fn describe_all(failures: &BTreeMap<GroupKey, RecoveryError>) -> String {
    let groups: Vec<String> = failures.keys().map(ToString::to_string).collect();
    let mut lines = vec![format!(
        "the recovery is incomplete for {}:",
        groups.join(", ")
    )];
    lines.extend(failures.values().take(CAUSES_MAX).map(ToString::to_string));
    if failures.len() > CAUSES_MAX {
        lines.push("this node logs the other causes as `failed to recover a group`".to_owned());
    }
    lines.join("\n")
}

/// Adds the node and the remedy to a reason that does not have them yet.
pub fn blocked_by(node: u64, reason: &str) -> String {
    if reason.contains("--lost") {
        return reason.to_owned();
    }
    // That node only needs more time, and giving it up would lose the most complete replica.
    if reason.ends_with("run the command again") {
        return format!("node {node:016x}: {reason}");
    }
    format!(
        "node {node:016x}: {reason}; if that persists, repair the node, or stop it and add `--lost {node:016x}`"
    )
}

//! Describes the conditions that nodes and routers report.

use hikyaku_cluster::ConditionKind;
use hikyaku_proto::admin as wire;

use super::names;

/// Who reports what, and what to do about it.
pub fn describe(survey: &wire::Survey, condition: &wire::Condition) -> String {
    let id = names::id(condition.node);
    let reporter = match survey.nodes.iter().find(|it| it.node == condition.node) {
        Some(node) if node.address.is_empty() => format!("node {id}"),
        Some(node) => format!("node {id} at {}", node.address),
        None => format!("router {id}"),
    };
    let (kind, detail, remedy) = (&condition.kind, &condition.detail, remedy(condition));
    format!("{reporter} reports {kind} ({detail}): {remedy}")
}

/// What an operator should do.
pub fn remedy(condition: &wire::Condition) -> &'static str {
    ConditionKind::from_name(&condition.kind).map_or("check its log", ConditionKind::remedy)
}

/// Whether the node counts as failed. A kind of a later release does, so fault tolerance is never overstated.
pub fn reduces_fault_tolerance(condition: &wire::Condition) -> bool {
    ConditionKind::from_name(&condition.kind).is_none_or(ConditionKind::reduces_fault_tolerance)
}

/// Whether a node reports that its disk stalls.
pub fn has_stalled_disk(survey: &wire::Survey, node: u64) -> bool {
    reports(survey, node, ConditionKind::DiskStalled)
}

fn reports(survey: &wire::Survey, node: u64, kind: ConditionKind) -> bool {
    let kind = kind.name();
    let mut conditions = survey.conditions.iter();
    conditions.any(|condition| condition.node == node && condition.kind == kind)
}

/// Whether the condition is to be expected on healthy nodes, given that a node is down or a quorum is lost.
pub fn is_symptom(condition: &wire::Condition, node_down: bool, quorum_lost: bool) -> bool {
    use ConditionKind as Kind;
    Kind::from_name(&condition.kind).is_some_and(|kind| match kind {
        Kind::PeerUnreachable => node_down,
        Kind::CatalogueStale
        | Kind::QueueCreationBlocked
        | Kind::InboundUnreachable
        | Kind::SnapshotFailing
        | Kind::JoinStalled => quorum_lost,
        Kind::StaleVolume
        | Kind::DivergedReplica
        | Kind::OrphanedMessages
        | Kind::ReplicaFailed
        | Kind::MessageUnreadable
        | Kind::PolicyMistake
        | Kind::CertificateMismatch
        | Kind::IssuerUnreachable
        | Kind::IssuerKeysUnknown
        | Kind::TimeUncertain
        | Kind::TaskRestarted
        | Kind::ControllerBlocked
        | Kind::EncryptionPending
        | Kind::KeyMissing
        | Kind::KeyServiceUnreachable
        | Kind::DiskStalled
        | Kind::MemoryExhausted => false,
    })
}

//! Converts the cluster's types to messages of the gRPC service.

use hikyaku_cluster::{ClusterStatus, Condition, Finalization, LimitedQueue, RecoveredGroup};
use hikyaku_metadata::{
    AccessKeyRecord, AccessKeyState, FormatLevel, GroupKey, NodeRecord, NodeState, Replicas, Role,
    TenantId, TenantRecord, TenantState,
};
use hikyaku_proto::admin as wire;

/// The status of the cluster; `answered_by` is the node that collected it.
pub fn survey(answered_by: u64, survey: &ClusterStatus) -> wire::Survey {
    let nodes = survey.cluster.nodes.iter();
    let groups = survey.groups.iter();
    wire::Survey {
        answered_by,
        cluster_id: survey.cluster.cluster_id.to_be_bytes().to_vec().into(),
        replication: survey.cluster.replication.into(),
        current: survey.current,
        unfinished_restores: survey.unfinished_restores.clone(),
        limited_queues: survey.limited_queues.iter().map(limited_queue).collect(),
        conditions: survey.conditions.iter().map(condition).collect(),
        encrypts: (survey.current || survey.encrypts).then_some(survey.encrypts),
        format: survey.current.then_some(wire::FormatStatus {
            level: survey.format_level.0,
            supported: FormatLevel::LATEST.0,
        }),
        nodes: nodes.map(|record| node(survey, record)).collect(),
        groups: groups
            .map(|(key, replicas)| group(survey, *key, replicas))
            .collect(),
    }
}

fn node(survey: &ClusterStatus, record: &NodeRecord) -> wire::Node {
    let lags = survey.lags.get(&record.node).into_iter().flatten();
    wire::Node {
        node: record.node,
        address: record.address.clone(),
        zone: record.zone.clone(),
        certificate_name: record.certificate_name.clone().unwrap_or_default(),
        storage: record.storage,
        state: state(record.state).into(),
        answers: survey.answers(record.node),
        replicas: count(survey.replicas_on(record.node)),
        leads: count(survey.leads(record.node)),
        lags: lags.map(lag).collect(),
        cpu_percent: survey
            .cpu_shares
            .get(&record.node)
            .map(|share| (share * 100.0).round().min(100.0) as u32),
        space: survey.space.get(&record.node).map(|it| wire::DiskSpace {
            free_bytes: it.free_bytes,
            refuses_sends: it.refuses_sends(),
        }),
        release: survey
            .releases
            .get(&record.node)
            .cloned()
            .unwrap_or_default(),
    }
}

fn limited_queue(limited: &LimitedQueue) -> wire::LimitedQueue {
    wire::LimitedQueue {
        tenant: limited.tenant.to_string(),
        kind: limited.kind.to_owned(),
        name: limited.name.clone(),
        partition: limited.partition.0,
        remedy: limited.remedy.to_owned(),
    }
}

fn condition(condition: &Condition) -> wire::Condition {
    wire::Condition {
        node: condition.node,
        kind: condition.kind.clone(),
        detail: condition.detail.clone(),
    }
}

fn lag((group, entries): (&GroupKey, &u64)) -> wire::Lag {
    wire::Lag {
        partition: partition(*group),
        entries: *entries,
    }
}

/// The result of `cluster finalize`.
pub fn finalization(result: Finalization) -> wire::FinalizeResponse {
    let blockers = result.blockers.into_iter();
    let blockers = blockers.map(|member| wire::FinalizeBlocker {
        node: member.node,
        address: member.address,
        supported_level: member.supported.map(|level| level.0),
    });
    wire::FinalizeResponse {
        previous_level: result.previous.0,
        level: result.level.0,
        target_level: FormatLevel::LATEST.0,
        blockers: blockers.collect(),
    }
}

/// The number of a partition; `None` for the metadata.
fn partition(group: GroupKey) -> Option<u32> {
    match group {
        GroupKey::Metadata => None,
        GroupKey::Partition(partition) => Some(partition.0),
    }
}

fn group(survey: &ClusterStatus, key: GroupKey, replicas: &Replicas) -> wire::Group {
    let leader = survey.leader(key);
    let members = replicas.members.iter();
    wire::Group {
        partition: partition(key),
        leader: leader.map(|(node, _)| node),
        term: leader.map_or(0, |(_, term)| term),
        replicas: members
            .map(|(replica, member)| wire::Replica {
                replica: replica.0,
                node: member.node,
                role: role(member.role).into(),
            })
            .collect(),
    }
}

/// A group that went on without lost nodes.
pub fn recovered(recovered: RecoveredGroup) -> wire::RecoveredGroup {
    wire::RecoveredGroup {
        partition: partition(recovered.group),
        node: recovered.from.map(|(node, _)| node),
        last_index: recovered.from.map_or(0, |(_, last)| last),
        lost_entries: recovered.lost_entries,
        rollback: recovered.rollback.map(rollback),
    }
}

fn rollback(rollback: hikyaku_cluster::Rollback) -> wire::Rollback {
    let records = rollback.records.into_iter();
    let records = records.map(|(record, state)| wire::AffectedRecord {
        kind: record.kind_name().to_owned(),
        tenant: record.tenant.to_string(),
        name: record.name,
        state: state.to_owned(),
    });
    wire::Rollback {
        since_ms: rollback.since_ms,
        records: records.collect(),
        later_queues: rollback.later_queues,
        omitted: rollback.omitted,
    }
}

/// A number as it is sent. Real ones are far below the limit.
pub fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// A node's state as it is sent.
pub fn state(state: NodeState) -> wire::NodeState {
    match state {
        NodeState::Active => wire::NodeState::Active,
        NodeState::Cordoned => wire::NodeState::Cordoned,
        NodeState::Draining => wire::NodeState::Draining,
        NodeState::Decommissioning => wire::NodeState::Decommissioning,
        NodeState::Decommissioned => wire::NodeState::Decommissioned,
    }
}

/// A node's state as it was received; `None` if this version does not have it.
pub fn state_of(state: i32) -> Option<NodeState> {
    match wire::NodeState::try_from(state).ok()? {
        wire::NodeState::Unspecified => None,
        wire::NodeState::Active => Some(NodeState::Active),
        wire::NodeState::Cordoned => Some(NodeState::Cordoned),
        wire::NodeState::Draining => Some(NodeState::Draining),
        wire::NodeState::Decommissioning => Some(NodeState::Decommissioning),
        wire::NodeState::Decommissioned => Some(NodeState::Decommissioned),
    }
}

/// A tenant and its number of queues.
pub fn tenant(record: &TenantRecord, queues: usize) -> wire::Tenant {
    wire::Tenant {
        tenant: record.tenant.to_string(),
        name: record.name.clone(),
        state: tenant_state(record.state).into(),
        created_at_ms: record.created_at_ms,
        queues: count(queues),
        keys: count(record.keys.len()),
    }
}

/// An access key, without its secret.
pub fn access_key(tenant: TenantId, key: &str, record: &AccessKeyRecord) -> wire::AccessKey {
    wire::AccessKey {
        key: key.to_owned(),
        tenant: tenant.to_string(),
        active: record.state == AccessKeyState::Active,
        description: record.description.clone(),
        created_at_ms: record.created_at_ms,
        sealed_by: record.sealed.key,
    }
}

fn tenant_state(state: TenantState) -> wire::TenantState {
    match state {
        TenantState::Active => wire::TenantState::Active,
        TenantState::Suspended => wire::TenantState::Suspended,
        TenantState::Deleting => wire::TenantState::Deleting,
        TenantState::Deleted => wire::TenantState::Deleted,
    }
}

/// A tenant's state as it was received; `None` if this version does not have it.
pub fn tenant_state_of(state: i32) -> Option<TenantState> {
    match wire::TenantState::try_from(state).ok()? {
        wire::TenantState::Unspecified => None,
        wire::TenantState::Active => Some(TenantState::Active),
        wire::TenantState::Suspended => Some(TenantState::Suspended),
        wire::TenantState::Deleting => Some(TenantState::Deleting),
        wire::TenantState::Deleted => Some(TenantState::Deleted),
    }
}

fn role(role: Role) -> wire::Role {
    match role {
        Role::Voter => wire::Role::Voter,
        Role::Joining => wire::Role::Joining,
        Role::Leaving => wire::Role::Leaving,
        Role::Abandoned => wire::Role::Abandoned,
        Role::Damaged => wire::Role::Damaged,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_come_back_as_they_were_sent() {
        for sent in [
            NodeState::Active,
            NodeState::Cordoned,
            NodeState::Draining,
            NodeState::Decommissioning,
            NodeState::Decommissioned,
        ] {
            assert_eq!(state_of(state(sent).into()), Some(sent));
        }
        assert_eq!(state_of(0), None);
        assert_eq!(state_of(99), None);
    }
}

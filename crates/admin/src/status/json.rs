//! The cluster, its nodes, partitions and tenants as JSON.

use hikyaku_proto::admin as wire;
use serde_json::{Value, json};

use super::problems::{is_member, may_fail, moving};
use super::{conditions, names};

/// The cluster in short, and its problems.
pub fn cluster(survey: &wire::Survey, problems: &[String]) -> serde_json::Value {
    json!({
        "cluster": names::cluster_id(&survey.cluster_id),
        "answered_by": names::id(survey.answered_by),
        "current": survey.current,
        "replication": survey.replication,
        "format_level": survey.format.map(|it| it.level),
        "encrypts": survey.encrypts,
        "finalize_pending": survey.format.map(|it| it.level < it.supported),
        "nodes": survey.nodes.iter().filter(|it| is_member(it)).count(),
        "groups": survey.groups.len(),
        "led": survey.groups.iter().filter(|it| it.leader.is_some()).count(),
        "moving": moving(survey),
        "may_fail": may_fail(survey),
        "unfinished_restores": survey.unfinished_restores,
        "troubles": problems,
        "conditions": survey.conditions.iter().map(condition).collect::<Vec<_>>(),
    })
}

fn condition(condition: &wire::Condition) -> Value {
    json!({
        "node": names::id(condition.node),
        "kind": condition.kind,
        "detail": condition.detail,
        "remedy": conditions::remedy(condition),
    })
}

/// A node.
pub fn node(node: &wire::Node) -> Value {
    let known = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    json!({
        "node": names::id(node.node),
        "state": names::state(node.state()),
        "answers": node.answers,
        "replicas": node.replicas,
        "leads": node.leads,
        "address": node.address,
        "zone": known(&node.zone),
        "certificate_name": known(&node.certificate_name),
        "storage": node.storage,
    })
}

/// The metadata or a partition, with its replicas.
pub fn group(group: &wire::Group) -> Value {
    let replicas = group.replicas.iter().map(|replica| {
        json!({
            "replica": names::id(replica.replica),
            "node": names::id(replica.node),
            "role": names::role(replica.role()),
        })
    });
    json!({
        "partition": group.partition,
        "leader": group.leader.map(names::id),
        "term": group.leader.map(|_| group.term),
        "replicas": replicas.collect::<Vec<_>>(),
    })
}

/// A tenant.
pub fn tenant(tenant: &wire::Tenant) -> Value {
    let created = (tenant.created_at_ms > 0).then_some(tenant.created_at_ms);
    json!({
        "tenant": tenant.tenant,
        "name": tenant.name,
        "state": names::tenant_state(tenant.state()),
        "created_at_ms": created,
        "queues": tenant.queues,
        "keys": tenant.keys,
    })
}

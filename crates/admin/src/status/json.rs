//! The cluster, its nodes and partitions as JSON.

use std::collections::BTreeMap;

use hikyaku_proto::admin as wire;
use serde::Serialize;
use utoipa::ToSchema;

use super::problems::{is_member, may_fail, moving};
use super::{bottlenecks, conditions, names};

/// The cluster in short, and its problems.
#[derive(Serialize, ToSchema)]
pub struct ClusterSummary {
    cluster: String,
    answered_by: String,
    current: bool,
    replication: u32,
    format_level: Option<u32>,
    encrypts: Option<bool>,
    finalize_pending: Option<bool>,
    nodes: usize,
    groups: usize,
    led: usize,
    moving: usize,
    may_fail: usize,
    unfinished_restores: Vec<String>,
    troubles: Vec<String>,
    bottlenecks: Vec<String>,
    /// By node id.
    cpu_percent: BTreeMap<String, u32>,
    conditions: Vec<Condition>,
}

#[derive(Serialize, ToSchema)]
struct Condition {
    node: String,
    kind: String,
    detail: String,
    remedy: &'static str,
}

/// Summarises a survey.
pub fn cluster(survey: &wire::Survey, problems: &[String]) -> ClusterSummary {
    let conditions = survey.conditions.iter().map(|condition| Condition {
        node: names::id(condition.node),
        kind: condition.kind.clone(),
        detail: condition.detail.clone(),
        remedy: conditions::remedy(condition),
    });
    let led = survey.groups.iter().filter(|group| group.leader.is_some());
    let nodes = survey.nodes.iter();
    let cpu_percent = nodes.filter_map(|node| Some((names::id(node.node), node.cpu_percent?)));
    ClusterSummary {
        cluster: names::cluster_id(&survey.cluster_id),
        answered_by: names::id(survey.answered_by),
        current: survey.current,
        replication: survey.replication,
        format_level: survey.format.map(|format| format.level),
        encrypts: survey.encrypts,
        finalize_pending: survey.format.map(|format| format.level < format.supported),
        nodes: survey.nodes.iter().filter(|node| is_member(node)).count(),
        groups: survey.groups.len(),
        led: led.count(),
        moving: moving(survey),
        may_fail: may_fail(survey),
        unfinished_restores: survey.unfinished_restores.clone(),
        troubles: problems.to_vec(),
        bottlenecks: bottlenecks(survey),
        cpu_percent: cpu_percent.collect(),
        conditions: conditions.collect(),
    }
}

/// A node.
#[derive(Serialize, ToSchema)]
pub struct NodeSummary {
    node: String,
    state: &'static str,
    answers: bool,
    replicas: u32,
    leads: u32,
    address: String,
    zone: Option<String>,
    certificate_name: Option<String>,
    storage: bool,
    cpu_percent: Option<u32>,
}

/// Summarises a node.
pub fn node(node: &wire::Node) -> NodeSummary {
    let known = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    NodeSummary {
        node: names::id(node.node),
        state: names::state(node.state()),
        answers: node.answers,
        replicas: node.replicas,
        leads: node.leads,
        address: node.address.clone(),
        zone: known(&node.zone),
        certificate_name: known(&node.certificate_name),
        storage: node.storage,
        cpu_percent: node.cpu_percent,
    }
}

/// The metadata or a partition, with its replicas.
#[derive(Serialize, ToSchema)]
pub struct ClusterGroup {
    #[schema(required)]
    partition: Option<u32>,
    leader: Option<String>,
    term: Option<u64>,
    replicas: Vec<Replica>,
}

#[derive(Serialize, ToSchema)]
struct Replica {
    replica: String,
    node: String,
    role: &'static str,
}

/// Summarises a group.
pub fn group(group: &wire::Group) -> ClusterGroup {
    let replicas = group.replicas.iter().map(|replica| Replica {
        replica: names::id(replica.replica),
        node: names::id(replica.node),
        role: names::role(replica.role()),
    });
    ClusterGroup {
        partition: group.partition,
        leader: group.leader.map(names::id),
        term: group.leader.map(|_| group.term),
        replicas: replicas.collect(),
    }
}

//! A cluster for the tests of these commands.

use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::{NodeState, Role};

/// Three nodes without problems, and two partitions with replicas on all of them.
pub fn healthy() -> wire::Survey {
    let nodes = 1..=3;
    let replicas = nodes.clone().map(|id| wire::Replica {
        replica: id,
        node: id,
        role: Role::Voter.into(),
    });
    let groups = (0..2).map(|partition| wire::Group {
        partition: Some(partition),
        leader: Some(u64::from(partition) + 1),
        term: 1,
        replicas: replicas.clone().collect(),
    });
    wire::Survey {
        answered_by: 1,
        cluster_id: vec![7; 16].into(),
        replication: 3,
        current: true,
        nodes: nodes
            .map(|id| wire::Node {
                node: id,
                address: format!("node-{id}:1"),
                storage: true,
                state: NodeState::Active.into(),
                answers: true,
                replicas: 2,
                ..wire::Node::default()
            })
            .collect(),
        groups: groups.collect(),
        ..wire::Survey::default()
    }
}

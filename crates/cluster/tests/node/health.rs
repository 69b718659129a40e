//! Conditions of nodes and routers reach the cluster status on every node.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{ConditionKind, Node};
use hikyaku_metadata::{Command, GroupKey, ReplicaId, Reply, StartMove};
use hikyaku_queue::PartitionId;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::Wires;
use tokio::time::sleep;

use super::membership::{join, wait_for_record};
use super::routers::router;
use super::support::{cluster, disks};

/// Who reports a condition, according to the status collected by `node`.
pub async fn reporters(node: &Node, kind: ConditionKind) -> Vec<u64> {
    let status = node.cluster_status().await.expect("bootstrapped");
    let raised = status.conditions.iter().filter(|it| it.kind == kind.name());
    let mut nodes: Vec<u64> = raised.map(|it| it.node).collect();
    nodes.sort_unstable();
    nodes
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_routers_condition_is_shown_until_it_is_cleared_or_the_router_stops() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    // No task of a router clears this kind.
    let kind = ConditionKind::JoinStalled;
    router.conditions().raise(kind, "detail");
    sleep(Duration::from_secs(2)).await;
    for node in nodes.iter().chain([&router]) {
        assert_eq!(reporters(node, kind).await, [router.id()]);
    }
    router.conditions().clear(kind);
    sleep(Duration::from_secs(2)).await;
    assert!(reporters(&nodes[0], kind).await.is_empty());

    router.conditions().raise(kind, "detail");
    sleep(Duration::from_secs(2)).await;
    router.stop().await;
    sleep(Duration::from_secs(11)).await;
    assert!(reporters(&nodes[0], kind).await.is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_joining_replica_is_reported_while_it_makes_no_progress() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    wires.close_port(4);
    let _joining = join(&wires, 4, &Arc::new(SimDisk::new(4))).await;
    wait_for_record(&nodes[0], 4, |_| true).await;
    let group = GroupKey::Partition(PartitionId(0));
    let start = Command::StartMove(StartMove {
        group,
        version: nodes[0]
            .catalogue()
            .replicas(group)
            .expect("placed")
            .version,
        add: Some((ReplicaId(44), 4)),
        remove: None,
    });
    let started = nodes[0].control().execute(start).await.expect("executed");
    assert!(matches!(started, Reply::MoveStarted(Ok(_))));

    let kind = ConditionKind::JoinStalled;
    sleep(Duration::from_secs(10)).await;
    assert!(reporters(&nodes[0], kind).await.is_empty());
    sleep(Duration::from_secs(25)).await;
    assert_eq!(reporters(&nodes[0], kind).await, [4]);
    wires.open_port(4);
    sleep(Duration::from_secs(20)).await;
    assert!(reporters(&nodes[0], kind).await.is_empty());
}

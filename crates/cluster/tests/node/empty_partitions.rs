//! A recovery recreates a partition of which no replica has kept anything, in one run.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{ConditionKind, Node, RecoveryOrder};
use hikyaku_metadata::{NodeState, QueueRecord, SetNodeState};
use hikyaku_raft::salvage_as_stale;
use hikyaku_storage::{GroupId, Log, LogConfig, Salvage, SimDisk, Work};
use hikyaku_test_node::{NodeBuilder, Wires};
use hikyaku_test_support::wait::until;
use tokio::time::sleep;

use super::membership::{join, wait_for_record, wait_until_on};
use super::recovery::order;
use super::support::{cluster, disks, drain, lose_all, message, send, start, two_queues};

/// Longer than elections and reports of damaged replicas.
const SETTLED: Duration = Duration::from_secs(30);

/// What a corrupted log has kept of a replica.
#[derive(Clone, Copy)]
enum Remains {
    Nothing,
    OnlyItsId,
}

/// The salvaged volume of a stopped node, which has lost its replica of the partition of `queue`.
async fn salvaged(
    disk: &SimDisk,
    node: u64,
    queue: &QueueRecord,
    remains: Remains,
) -> Arc<SimDisk> {
    let disk = Arc::new(disk.image());
    let config = LogConfig::small();
    let group = GroupId(u64::from(queue.descriptor.spread[0].0) + 1);
    let log = Log::open(disk.clone(), config.clone(), Work::Thread).expect("opens");
    log.group(group).forget().expect("erased");
    match remains {
        Remains::Nothing => {}
        Remains::OnlyItsId => drop(log.open_replica(group, node).expect("claimed")),
    }
    log.close().await;
    let salvage = Salvage::read(disk.clone(), &config).expect("read");
    salvage_as_stale(salvage, node).expect("salvaged");
    Arc::new(disk.image())
}

fn start_empty(lost: &[u64]) -> RecoveryOrder {
    RecoveryOrder {
        start_empty: true,
        ..order(lost)
    }
}

async fn restart_standalone(disk: &Arc<SimDisk>) -> Arc<Node> {
    let mut builder = NodeBuilder::standalone(disk);
    builder.settings.founds_groups = false;
    let node = builder.start().await;
    sleep(SETTLED).await;
    node
}

async fn set_state(through: &Node, node: u64, state: NodeState) {
    let reply = through
        .control()
        .execute(SetNodeState { node, state })
        .await;
    assert_eq!(reply, Ok(Ok(state)));
}

/// Both queues had the message 1.
async fn expect_only_one_emptied(node: &Node, [emptied, other]: &[Arc<QueueRecord>; 2]) {
    send(node, emptied, vec![message(2)]).await;
    assert_eq!(drain(node, emptied).await, [2]);
    assert_eq!(drain(node, other).await, [1]);
    let is_stale = || node.conditions().is_raised(ConditionKind::StaleVolume);
    until("no replica is stale", || !is_stale()).await;
}

async fn recover_standalone(remains: Remains) {
    let disk = Arc::new(SimDisk::new(1));
    let node = start(&disk).await;
    let queues = two_queues(&node).await;
    node.stop().await;
    let disk = salvaged(&disk, node.id(), &queues[0], remains).await;
    let node = restart_standalone(&disk).await;

    node.recover(&start_empty(&[])).await.expect("recovered");

    expect_only_one_emptied(&node, &queues).await;
    wait_until_on(&node, [node.id()]).await;
    node.stop().await;
    let node = restart_standalone(&Arc::new(disk.image())).await;
    send(&node, &queues[0], vec![message(3)]).await;
}

async fn recover_three_nodes(remains: Remains) {
    let wires = Wires::default();
    let disks = disks();
    let nodes = cluster(&wires, &disks).await;
    let queues = two_queues(&nodes[0]).await;
    sleep(SETTLED).await;
    lose_all(&wires, nodes).await;
    let mut nodes = Vec::new();
    for (disk, node) in disks.iter().zip(1..) {
        let disk = salvaged(disk, node, &queues[0], remains).await;
        nodes.push(join(&wires, node, &disk).await);
    }
    sleep(SETTLED).await;

    let recovered = nodes[1].recover(&start_empty(&[])).await;
    recovered.expect("recovered");

    wait_until_on(&nodes[0], [1, 2, 3]).await;
    expect_only_one_emptied(&nodes[0], &queues).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stale_replica_without_entries_starts_empty_on_a_standalone_node() {
    recover_standalone(Remains::OnlyItsId).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_vanished_replica_starts_empty_on_a_standalone_node() {
    recover_standalone(Remains::Nothing).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn three_stale_replicas_without_entries_start_empty() {
    recover_three_nodes(Remains::OnlyItsId).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn three_vanished_replicas_start_empty() {
    recover_three_nodes(Remains::Nothing).await;
}

/// Loses all nodes but node 1, which is in `state` and has lost its replica of the first queue's partition.
async fn only_survivor(state: NodeState) -> (Arc<Node>, [Arc<QueueRecord>; 2]) {
    let wires = Wires::default();
    let disks = disks();
    let mut nodes = cluster(&wires, &disks).await;
    let queues = two_queues(&nodes[0]).await;
    sleep(SETTLED).await;
    // A drain needs a spare node.
    nodes.push(join(&wires, 4, &Arc::new(SimDisk::new(4))).await);
    wait_for_record(&nodes[0], 4, |state| state == NodeState::Active).await;
    set_state(&nodes[0], 1, state).await;
    lose_all(&wires, nodes).await;
    let disk = salvaged(&disks[0], 1, &queues[0], Remains::Nothing).await;
    let survivor = join(&wires, 1, &disk).await;
    sleep(SETTLED).await;
    (survivor, queues)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_starts_empty_on_a_cordoned_node_which_stays_cordoned() {
    let (node, queues) = only_survivor(NodeState::Cordoned).await;

    let recovered = node.recover(&start_empty(&[2, 3, 4])).await;
    recovered.expect("recovered");

    expect_only_one_emptied(&node, &queues).await;
    wait_for_record(&node, 1, |state| state == NodeState::Cordoned).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_without_a_host_does_not_stop_the_recovery_of_others() {
    let (node, [emptied, other]) = only_survivor(NodeState::Draining).await;
    let order = start_empty(&[2, 3, 4]);

    let error = node.recover(&order).await.expect_err("no host");
    assert_eq!(drain(&node, &other).await, [1]);
    let error = error.to_string();
    assert!(error.contains("`hikyaku node uncordon`"), "{error}");

    set_state(&node, 1, NodeState::Active).await;
    node.recover(&order).await.expect("recovered");
    send(&node, &emptied, vec![message(2)]).await;
    wait_until_on(&node, [1]).await;
}

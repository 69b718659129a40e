//! Three nodes whose data exceeds a small peer message limit.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{ConditionKind, Node, Outgoing};
use hikyaku_metadata::{Command, NodeState, Role, SetNodeState, TenantId};
use hikyaku_raft::RaftConfig;
use hikyaku_storage::{CrashKind, SimDisk};
use hikyaku_test_node::{NodeBuilder, Wires, address};
use hikyaku_test_support::wait::until;
use tokio::time::sleep;

use super::support::{Expect, disks, message, queue, send, up_to};

const LIMIT: usize = 8 << 10;

async fn start(wires: &Wires, node: u64, disk: &Arc<SimDisk>, limit: usize) -> Arc<Node> {
    let config = RaftConfig {
        message_bytes_max: limit,
        ..RaftConfig::default()
    };
    let builder = if node <= 3 {
        NodeBuilder::founder(wires, node, disk)
    } else {
        NodeBuilder::member(wires, node, disk).announcing(&address(node))
    };
    builder.with_raft(config).start().await
}

async fn cluster(wires: &Wires, disks: &[Arc<SimDisk>], limit: usize) -> Vec<Arc<Node>> {
    let mut nodes = Vec::new();
    for (disk, node) in disks.iter().zip(1..) {
        nodes.push(start(wires, node, disk, limit).await);
    }
    until("ready", || nodes.iter().all(|node| node.is_ready())).await;
    nodes
}

fn sized(bytes: usize) -> Vec<Outgoing> {
    let body = vec![7; bytes].into();
    vec![Outgoing { body, ..message(1) }]
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn entries_receives_and_peeks_stay_within_the_limit() {
    let nodes = cluster(&Wires::default(), &disks(), LIMIT).await;
    let orders = queue(&nodes[0], "orders", false).await;
    join_all((0..60).map(|it| send(&nodes[it % 3], &orders, sized(1_500)))).await;
    for node in &nodes {
        let from = node.first_position(&orders);
        let page = node.peek(&orders, &from, None, 50, 1 << 20).await;
        assert!(!page.expect("peeked").messages.is_empty());
    }
    let mut received = 0;
    for node in nodes.iter().cycle().take(30) {
        received += node.received(&orders, up_to(10)).await.len();
        // The messages that did not fit return to the queue in the background.
        sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(received, 60);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_statistics_of_many_queues_arrive_in_pages() {
    let nodes = cluster(&Wires::default(), &disks(), LIMIT / 2).await;
    for number in 0..300 {
        let queue = queue(&nodes[0], &format!("q{number}"), false).await;
        send(&nodes[0], &queue, sized(1)).await;
    }
    sleep(Duration::from_secs(1)).await;
    for node in &nodes {
        let stats = node.queue_numbers(TenantId::DEFAULT).await;
        assert!(stats.is_complete());
        assert_eq!(stats.queues.len(), 300);
        assert!(stats.queues.values().all(|it| it.counts.visible == 1));
    }
}

/// Node 3 rejects the pieces of a snapshot for as long as its limit is lower than that of the others.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_failing_snapshot_raises_a_condition_until_it_succeeds() {
    let (wires, disks) = (Wires::default(), disks());
    let mut nodes = cluster(&wires, &disks, 8 * LIMIT).await;
    let orders = queue(&nodes[0], "orders", false).await;
    nodes.pop().expect("three").stop().await;
    for _ in 0..200 {
        send(&nodes[0], &orders, sized(8_000)).await;
        sleep(Duration::from_millis(100)).await;
    }
    let kind = ConditionKind::SnapshotFailing;
    let detail = || nodes.iter().find_map(|it| it.conditions().detail(kind));
    assert_eq!(detail(), None, "a node that is down is another problem");

    let disk = Arc::new(disks[2].crash(CrashKind::PowerCut));
    let third = start(&wires, 3, &disk, LIMIT).await;
    let has_cause = |it: String| it.contains("0000000000000003") && it.contains("too large");
    until("raised", || detail().is_some_and(has_cause)).await;

    third.stop().await;
    let disk = Arc::new(disk.crash(CrashKind::PowerCut));
    let third = start(&wires, 3, &disk, 8 * LIMIT).await;
    until("cleared", || detail().is_none() && third.is_ready()).await;
    nodes.pop().expect("two").stop().await;
    send(&third, &orders, sized(1)).await;
}

/// The lower limit of node 4 keeps the snapshot of the queue's partition from arriving.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_serves_a_partition_while_its_replica_waits_for_a_snapshot() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks(), 8 * LIMIT).await;
    let orders = queue(&nodes[0], "orders", false).await;
    for _ in 0..200 {
        send(&nodes[0], &orders, sized(5_000)).await;
        sleep(Duration::from_millis(100)).await;
    }
    let fourth = start(&wires, 4, &Arc::new(SimDisk::new(4)), LIMIT).await;
    until("ready", || fourth.is_ready()).await;
    let (node, state) = (3, NodeState::Draining);
    let drain = Command::SetNodeState(SetNodeState { node, state });
    nodes[0].control().execute(drain).await.expect("executed");
    let count = |role| {
        let replicas = fourth.catalogue().replicas_on(4).into_iter();
        replicas.filter(|(_, (_, it))| *it == role).count()
    };
    until("placed", || {
        (count(Role::Voter), count(Role::Joining)) == (2, 1)
    })
    .await;
    sleep(Duration::from_secs(5)).await;
    send(&fourth, &orders, sized(1)).await;

    let partition = orders.descriptor.visited().next().expect("has one");
    let leader = nodes.iter().find(|node| node.router().leads(partition));
    leader.expect("is led").stop().await;
    send(&fourth, &orders, sized(1)).await;
}

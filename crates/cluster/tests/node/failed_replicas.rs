//! Replicas that cannot open, because their checkpoints are corrupted or an entry panics, and the ways to bring them back.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{ApplyObserver, ConditionKind, Node, RecoveryError, RecoveryOrder};
use hikyaku_metadata::{GroupKey, QueueRecord};
use hikyaku_queue::{Outcome, PartitionId, Reply};
use hikyaku_storage::{CrashKind, SimDisk};
use hikyaku_test_node::{NodeBuilder, Wires};
use hikyaku_test_support::wait::until;

use super::membership::wait_until_replicated;
use super::recovery::order;
use super::support::{
    disks, drain, hosted, lose_all, message, partition_of, send, start, start_with_raft, try_send,
    two_queues,
};

/// The number of the message on which [`Bug`] panics.
const POISON: u8 = 13;

/// Panics in `apply`, as a bug of the state machine would.
struct Bug;

impl ApplyObserver for Bug {
    fn applied(&self, _: PartitionId, _: u64, _: &[u8], outcomes: &[Outcome]) {
        for outcome in outcomes {
            if let Reply::Sent(results) = &outcome.reply {
                let mut ids = results.iter().flatten().map(|sent| sent.id);
                assert!(ids.all(|id| id != message(POISON).id), "injected");
            }
        }
    }
}

async fn start_with_bug(builder: NodeBuilder) -> Arc<Node> {
    let (node, _) = start_with_raft(builder, Some(Arc::new(Bug))).await;
    node
}

fn failure(node: &Node) -> Option<String> {
    let kind = ConditionKind::from_name("replica_failed")?;
    node.conditions().detail(kind)
}

async fn stop(node: Arc<Node>, disk: &SimDisk) -> Arc<SimDisk> {
    node.stop().await;
    Arc::new(disk.crash(CrashKind::ProcessDeath))
}

async fn wait_until_repaired(nodes: &[Arc<Node>]) {
    let is_clear = || nodes.iter().all(|node| failure(node).is_none());
    until("the condition clears", is_clear).await;
}

/// Starts three nodes with the bug, and stops the partition of the returned queue with it.
async fn poisoned_cluster(
    wires: &Wires,
    disks: &[Arc<SimDisk>],
) -> (Vec<Arc<Node>>, Arc<QueueRecord>) {
    let mut nodes = Vec::new();
    for (disk, node) in disks.iter().zip(1..) {
        nodes.push(start_with_bug(NodeBuilder::founder(wires, node, disk)).await);
    }
    let [broken, other] = two_queues(&nodes[0]).await;
    let sent = try_send(&nodes[0], &broken, vec![message(POISON)]).await;
    assert!(sent.is_err(), "{sent:?}");
    // The third replica may never learn that the entry is committed.
    let failures = || nodes.iter().filter_map(|node| failure(node)).count();
    until("a majority reports the failure", || failures() >= 2).await;
    assert_eq!(drain(&nodes[0], &other).await, [1]);
    (nodes, broken)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_entry_that_always_panics_is_named_and_stops_only_its_partition() {
    let disk = Arc::new(SimDisk::new(1));
    let node = start_with_bug(NodeBuilder::standalone(&disk)).await;
    let [broken, other] = two_queues(&node).await;
    let partition = partition_of(&broken);
    let index = hosted(&node, partition).applied_index() + 1;
    let sent = try_send(&node, &broken, vec![message(POISON)]).await;
    assert!(sent.is_err(), "{sent:?}");
    let is_named = |node: &Node| {
        let detail = failure(node).unwrap_or_default();
        detail.contains(&format!("partition {partition}"))
            && detail.contains(&format!("entry {index} panics each time"))
    };
    until("the entry is named", || is_named(&node)).await;

    let disk = stop(node, &disk).await;
    let node = start_with_bug(NodeBuilder::standalone(&disk)).await;
    until("the entry is named after a restart", || is_named(&node)).await;
    assert_eq!(drain(&node, &other).await, [1]);

    let recovered = node.recover(&order(&[])).await.expect("recovered");
    assert_eq!(recovered[0].from, Some((node.id(), index - 1)));
    assert!(recovered[0].lost_entries >= Some(1), "{recovered:?}");
    send(&node, &broken, vec![message(2)]).await;
    assert_eq!(drain(&node, &broken).await, [1, 2]);
    wait_until_repaired(&[node]).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_drops_an_entry_that_panics_on_all_replicas() {
    let (nodes, broken) = poisoned_cluster(&Wires::default(), &disks()).await;
    let recovered = nodes[0].recover(&order(&[])).await.expect("recovered");
    assert_eq!(recovered.len(), 1, "{recovered:?}");
    wait_until_repaired(&nodes).await;
    wait_until_replicated(&nodes[0]).await;
    for (node, number) in nodes.iter().zip(2..) {
        send(node, &broken, vec![message(number)]).await;
    }
    assert_eq!(drain(&nodes[0], &broken).await, [1, 2, 3, 4]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_release_without_the_bug_applies_the_entry_on_the_same_replicas() {
    let wires = Wires::default();
    let disks = disks();
    let (nodes, broken) = poisoned_cluster(&wires, &disks).await;
    lose_all(&wires, nodes).await;
    let mut nodes = Vec::new();
    for (disk, node) in disks.iter().zip(1..) {
        let disk = Arc::new(disk.crash(CrashKind::ProcessDeath));
        nodes.push(NodeBuilder::member(&wires, node, &disk).start().await);
    }
    until("the node is ready", || nodes[0].is_ready()).await;
    assert_eq!(drain(&nodes[0], &broken).await, [1, POISON]);
    let group = GroupKey::Partition(partition_of(&broken));
    let replicas = nodes[0].catalogue().replicas(group).expect("placed");
    assert!(!replicas.is_moving(), "{replicas:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_without_an_intact_checkpoint_stops_alone_and_can_start_empty() {
    let disk = Arc::new(SimDisk::new(1));
    let node = start(&disk).await;
    let [broken, other] = two_queues(&node).await;
    // This exceeds the log's budget, so that its start is purged.
    for _ in 0..150 {
        let mut large = message(3);
        large.body = vec![3; 10_000].into();
        send(&node, &broken, vec![large]).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let disk = stop(node, &disk).await;
    let partition = partition_of(&broken);
    let folder = format!("{}/", partition.0 + 1);
    for path in disk.files() {
        if path.ends_with(".ckpt") && path.contains(&folder) {
            disk.flip_bit(&path, 50, 2);
        }
    }

    let node = start(&disk).await;
    until("the failure is reported", || failure(&node).is_some()).await;
    let detail = failure(&node).unwrap_or_default();
    assert!(
        detail.contains(&format!("partition {partition}")),
        "{detail}"
    );
    assert_eq!(drain(&node, &other).await, [1]);
    let rejected = node.recover(&order(&[])).await;
    assert!(
        matches!(rejected, Err(RecoveryError::NothingLeft(_))),
        "{rejected:?}"
    );

    let start_empty = RecoveryOrder {
        start_empty: true,
        ..order(&[])
    };
    node.recover(&start_empty).await.expect("recovered");
    send(&node, &broken, vec![message(2)]).await;
    until("the condition clears", || failure(&node).is_none()).await;
    let node = start(&stop(node, &disk).await).await;
    assert_eq!(drain(&node, &broken).await, [2]);
}

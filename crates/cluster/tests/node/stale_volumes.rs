//! Node 1 is down while nodes 2 and 3 acknowledge messages. Node 2 then starts from an older image, without node 3.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{ConditionKind, Node};
use hikyaku_metadata::{Command, GroupKey, QueueRecord, ReplicaDamaged, ReplicaId, TenantId};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, Wires};
use tokio::time::sleep;

use super::health::reporters;
use super::membership::wait_until_replicated;
use super::recovery::order;
use super::support::{cluster, disks, lose, lose_all, message, queue, receive_all, send};

/// Longer than elections and reports of progress.
const SETTLED: Duration = Duration::from_secs(20);

async fn restart(wires: &Wires, node: u64, disk: &SimDisk) -> Arc<Node> {
    NodeBuilder::member(wires, node, &Arc::new(disk.image()))
        .start()
        .await
}

/// Returns nodes 1 and 2, the disk of node 3, and a queue whose 20 messages are only on that disk.
async fn restore_second(
    wires: &Wires,
    first_knows: bool,
) -> ([Arc<Node>; 2], Arc<SimDisk>, Arc<QueueRecord>) {
    let disks = disks();
    let mut nodes = cluster(wires, &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    sleep(SETTLED).await;
    let early = disks[1].image();
    queue(&nodes[0], "later", false).await;
    sleep(SETTLED).await;
    lose(wires, nodes.remove(0)).await;
    let image = if first_knows { early } else { disks[1].image() };
    queue(&nodes[0], "lost", false).await;
    for number in 0..20 {
        send(&nodes[0], &orders, vec![message(number)]).await;
    }
    sleep(SETTLED).await;
    lose_all(wires, nodes).await;
    let nodes = [
        restart(wires, 1, &disks[0]).await,
        restart(wires, 2, &image).await,
    ];
    sleep(SETTLED).await;
    (nodes, Arc::clone(&disks[2]), orders)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stale_volume_is_reported_until_it_is_rebuilt_and_no_message_is_lost() {
    let wires = Wires::default();
    let ([first, second], disk, orders) = restore_second(&wires, true).await;
    assert!(second.conditions().is_raised(ConditionKind::StaleVolume));
    assert!(!first.conditions().is_raised(ConditionKind::StaleVolume));
    assert_eq!(reporters(&first, ConditionKind::StaleVolume).await, [2]);

    let third = restart(&wires, 3, &disk).await;
    sleep(SETTLED).await;
    assert_eq!(receive_all(&first, &orders, 20).await.len(), 20);
    wait_until_replicated(&first).await;
    sleep(SETTLED).await;
    assert!(!second.conditions().is_raised(ConditionKind::StaleVolume));
    assert!(!third.conditions().is_raised(ConditionKind::DivergedReplica));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_messages_of_a_diverged_replica_can_be_recovered() {
    let wires = Wires::default();
    let (majority, disk, orders) = restore_second(&wires, false).await;
    let third = restart(&wires, 3, &disk).await;
    sleep(SETTLED).await;
    let home = GroupKey::Partition(orders.descriptor.spread[0]);
    let detail = third.conditions().detail(ConditionKind::DivergedReplica);
    assert!(detail.expect("raised").contains(&home.to_string()));
    assert_eq!(
        reporters(&majority[0], ConditionKind::DivergedReplica).await,
        [3]
    );

    lose_all(&wires, majority).await;
    third.recover(&order(&[1, 2])).await.expect("recovered");
    assert_eq!(receive_all(&third, &orders, 20).await.len(), 20);
    sleep(SETTLED).await;
    assert!(!third.conditions().is_raised(ConditionKind::DivergedReplica));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_diverged_replica_is_kept_although_its_group_has_removed_it() {
    let wires = Wires::default();
    let (majority, disk, orders) = restore_second(&wires, false).await;
    let group = GroupKey::Partition(orders.descriptor.spread[0]);
    let replica = ReplicaId(3);
    let remove = Command::ReplicaDamaged(ReplicaDamaged { group, replica });
    majority[0]
        .control()
        .execute(remove)
        .await
        .expect("applied");
    sleep(SETTLED).await;
    let placed = majority[0].catalogue().replicas(group).expect("placed");
    assert!(!placed.members.contains_key(&replica));

    let third = restart(&wires, 3, &disk).await;
    sleep(3 * SETTLED).await;
    let detail = third.conditions().detail(ConditionKind::DivergedReplica);
    assert!(detail.expect("raised").contains(&group.to_string()));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_with_diverged_replicas_serves_the_history_of_the_majority() {
    let wires = Wires::default();
    let (majority, disk, orders) = restore_second(&wires, false).await;
    let new = queue(&majority[0], "new", false).await;
    let third = restart(&wires, 3, &disk).await;
    sleep(SETTLED).await;

    let id_of = async |name| {
        let found = third.find_queue(TenantId::DEFAULT, name).await;
        found.expect("responds").map(|it| it.descriptor.id)
    };
    assert_eq!(id_of("new").await, Some(new.descriptor.id));
    assert_ne!(id_of("lost").await, Some(new.descriptor.id));
    send(&third, &orders, vec![message(99)]).await;
    assert_eq!(receive_all(&third, &orders, 1).await, [99].into());
}

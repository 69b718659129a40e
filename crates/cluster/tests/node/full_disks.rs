//! Three nodes, some with a full disk.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_cluster::{CallError, Node, Outgoing, SendFailure};
use hikyaku_metadata::QueueRecord;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::Wires;
use hikyaku_test_support::wait::{Wait, retry, until};

use super::support::{cluster, consume, disks, hosted, message, queue, stop_all, try_send};

/// How long a cluster may take to use new space.
const RECOVERY: Wait = Wait::for_secs(120).every_ms(1_000);

/// Leaves a disk no free space.
fn fill(disk: &SimDisk) {
    disk.set_capacity(Some(disk.used_bytes()));
}

fn large() -> Outgoing {
    Outgoing {
        body: Bytes::from(vec![0; 4_096]),
        ..message(0)
    }
}

/// Sends 50 messages a second until one is refused. Returns how many were accepted.
async fn send_until_refused(node: &Node, queue: &QueueRecord) -> usize {
    send_all_until_refused(node, queue, &large()).await
}

async fn send_all_until_refused(node: &Node, queue: &QueueRecord, message: &Outgoing) -> usize {
    for taken in 0..10_000 {
        match try_send(node, queue, vec![message.clone()]).await {
            Ok(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            Err(refused) => {
                assert_eq!(refused, SendFailure::Call(CallError::DiskFull));
                return taken;
            }
        }
    }
    panic!("the disks are never full");
}

/// Waits until sends are accepted, two minutes at most.
async fn sends_come_back(node: &Node, queue: &QueueRecord) {
    let send = async || try_send(node, queue, vec![large()]).await.map_err(retry);
    RECOVERY.poll(send).await.expect("sends come back");
}

/// The node that leads the queue's first partition. Waits until there is one.
async fn leader(nodes: &[Arc<Node>], queue: &QueueRecord) -> u64 {
    let home = queue.descriptor.spread[0];
    let leads = |node: &&Arc<Node>| hosted(node, home).leadership().serving;
    until("a node leads", || nodes.iter().any(|node| leads(&node))).await;
    nodes.iter().find(leads).expect("a node leads").id()
}

fn disk_of(disks: &[Arc<SimDisk>], node: u64) -> &SimDisk {
    &disks[usize::try_from(node).expect("a small number") - 1]
}

/// The nodes that report that they refuse new messages.
async fn refusing(node: &Arc<Node>) -> Vec<u64> {
    let survey = node.cluster_status().await.expect("the cluster is founded");
    let space = survey.space.iter();
    let refusing = space.filter(|(_, space)| space.refuses_sends());
    refusing.map(|(node, _)| *node).collect()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_operator_sees_whose_disk_is_full() {
    let disks = disks();
    let nodes = cluster(&Wires::default(), &disks).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(refusing(&nodes[0]).await.is_empty());
    fill(&disks[1]);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(refusing(&nodes[0]).await, [2]);
    disks[1].set_capacity(None);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(refusing(&nodes[0]).await.is_empty());
    stop_all(nodes).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn full_disks_of_both_followers_stop_sends_and_nothing_else() {
    let disks = disks();
    let nodes = cluster(&Wires::default(), &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    let leader = leader(&nodes, &orders).await;
    let followers = (1..=3).filter(|node| *node != leader);
    followers.for_each(|node| fill(disk_of(&disks, node)));
    let taken = send_until_refused(&nodes[0], &orders).await;
    consume(&nodes[0], &orders, taken).await;
    disks.iter().for_each(|disk| disk.set_capacity(None));
    sends_come_back(&nodes[0], &orders).await;
    stop_all(nodes).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn leadership_leaves_a_full_disk_and_comes_back() {
    let disks = disks();
    let nodes = cluster(&Wires::default(), &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    let full = leader(&nodes, &orders).await;
    fill(disk_of(&disks, full));
    tokio::time::sleep(Duration::from_secs(3)).await;
    for second in 0..60 {
        let sent = try_send(&nodes[0], &orders, vec![large()]).await;
        assert!(sent.is_ok(), "{sent:?} after {second} s");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let leads = || {
        let node = nodes.iter().find(|node| node.id() == full).expect("one");
        let partitions = node.partitions();
        let led = partitions.iter().filter(|it| it.leadership().serving);
        led.count() + usize::from(node.control().leads().is_some())
    };
    assert_eq!(leads(), 0);
    disk_of(&disks, full).set_capacity(None);
    let returned = RECOVERY.until("leadership", async || Ok(leads() > 0));
    returned.await.expect("it leads again");
    stop_all(nodes).await;
}

/// It falls behind like a node that failed, and catches up later.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn one_full_disk_keeps_its_reserve_while_the_others_go_on() {
    let disks = disks();
    let nodes = cluster(&Wires::default(), &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    let leader = leader(&nodes, &orders).await;
    let full = (1..=3).find(|node| *node != leader).expect("two follow");
    fill(disk_of(&disks, full));
    for _ in 0..500 {
        let sent = try_send(&nodes[0], &orders, vec![large()]).await;
        sent.expect("two of three have space");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let files = disk_of(&disks, full).files();
    let spares = files.iter().filter(|path| path.contains("spare-"));
    assert!(spares.count() >= 2, "{files:?}");
    let home = orders.descriptor.spread[0];
    let applied = |node: u64| {
        let node = nodes.iter().find(|it| it.id() == node).expect("one");
        hosted(node, home).applied_index()
    };
    assert!(applied(full) + 100 < applied(leader));
    disk_of(&disks, full).set_capacity(None);
    let caught_up = RECOVERY.until("entries", async || Ok(applied(full) >= applied(leader)));
    caught_up.await.expect("it catches up");
    stop_all(nodes).await;
}

/// No disk is replaced and no message sent meanwhile.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn consumers_make_room_on_full_disks() {
    let disks = disks();
    let nodes = cluster(&Wires::default(), &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    for (disk, more) in disks.iter().zip([2 << 20, 3 << 20, 4 << 20]) {
        disk.set_capacity(Some(disk.used_bytes() + more));
    }
    let taken = send_until_refused(&nodes[0], &orders).await;
    assert!(taken > 300, "{taken}");
    consume(&nodes[0], &orders, taken).await;
    sends_come_back(&nodes[0], &orders).await;
    stop_all(nodes).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn consumers_make_room_on_the_full_disk_of_a_node_alone() {
    let disk = Arc::new(SimDisk::new(1));
    let node = super::support::start(&disk).await;
    let orders = queue(&node, "orders", false).await;
    disk.set_capacity(Some(disk.used_bytes() + (2 << 20)));
    let taken = send_until_refused(&node, &orders).await;
    assert!(taken > 100, "{taken}");
    consume(&node, &orders, taken).await;
    sends_come_back(&node, &orders).await;
    node.stop().await;
}

/// They are in a checkpoint, and the entries that delete them are too few to fill a segment.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn deleting_a_few_very_large_messages_makes_room() {
    let disk = Arc::new(SimDisk::new(1));
    let node = super::support::start(&disk).await;
    let orders = queue(&node, "orders", false).await;
    disk.set_capacity(Some(disk.used_bytes() + (1 << 20)));
    let very_large = Outgoing {
        body: Bytes::from(vec![0; 15 << 10]),
        ..message(0)
    };
    let taken = send_all_until_refused(&node, &orders, &very_large).await;
    assert!(taken > 20, "{taken}");
    tokio::time::sleep(Duration::from_secs(5)).await;
    consume(&node, &orders, taken).await;
    sends_come_back(&node, &orders).await;
    node.stop().await;
}

//! The limit of a tenant's stored bytes.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{Node, Outgoing};
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_storage::{LogConfig, SimDisk};
use hikyaku_test_node::{NodeBuilder, Wires};
use hikyaku_test_support::wait::Wait;
use tokio::time::sleep;

use super::support::{
    Expect, cluster, delete_all, disks, large_batches, message, queue, queue_with, send, start,
    start_ready, stop_all, up_to,
};

const LIMIT: u64 = 1_000;

/// Longer than sums are used.
const LONGER_THAN_A_SUM_IS_USED: Duration = Duration::from_millis(1_100);
const SUMS: Wait = Wait::for_secs(60).every_ms(LONGER_THAN_A_SUM_IS_USED.as_millis() as u64);

fn sized(number: u8, size_bytes: u32) -> Outgoing {
    Outgoing {
        size_bytes,
        ..message(number)
    }
}

async fn is_accepted(node: &Node, bytes: u64) -> bool {
    let admitted = node.admit_bytes(TenantId::DEFAULT, [bytes], LIMIT).await;
    admitted == [Ok(())]
}

/// Waits until a message of this size is accepted. It does not fit before that, so no attempt changes the
/// sum.
async fn until_accepted(node: &Node, bytes: u64) {
    let has_room = SUMS.until("room", async || Ok(is_accepted(node, bytes).await));
    has_room.await.expect("the tenant has room");
}

async fn receive_and_delete(node: &Node, queue: &QueueRecord) {
    let received = node.received(queue, up_to(10)).await;
    assert_eq!(received.len(), 1);
    delete_all(node, queue, &received).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_full_tenant_has_room_again_when_messages_are_gone() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let (one, other) = (
        queue(&node, "one", false).await,
        queue(&node, "other.fifo", true).await,
    );
    send(&node, &one, vec![sized(1, 600)]).await;
    let ordered = Outgoing {
        message_group: Some("g".to_owned()),
        deduplication_id: Some("d".to_owned()),
        ..sized(2, 400)
    };
    send(&node, &other, vec![ordered]).await;
    assert!(!is_accepted(&node, 1).await, "both queues are the tenant's");
    let stranger = TenantId::parse("000000000001").expect("twelve digits");
    let admitted = node.admit_bytes(stranger, [LIMIT], LIMIT).await;
    assert_eq!(admitted, [Ok(())]);

    receive_and_delete(&node, &one).await;
    until_accepted(&node, 600).await;
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn of_several_messages_those_are_let_in_for_which_there_is_room() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let sizes = [700, 400, 300, 1];
    let admitted = node.admit_bytes(TenantId::DEFAULT, sizes, LIMIT).await;
    let admitted: Vec<bool> = admitted.iter().map(Result::is_ok).collect();
    assert_eq!(admitted, [true, false, true, false]);
    node.stop().await;
}

/// Every node knows what is stored, wherever the partition is led.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn all_nodes_know_of_what_is_stored() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let queue = queue(&nodes[0], "q", false).await;
    send(&nodes[0], &queue, vec![sized(1, 1_000)]).await;
    for node in &nodes {
        sleep(LONGER_THAN_A_SUM_IS_USED).await;
        let is_full = SUMS.until("a rejection", async || Ok(!is_accepted(node, 1).await));
        is_full.await.expect("the tenant is full");
    }
    receive_and_delete(&nodes[0], &queue).await;
    for node in &nodes {
        until_accepted(node, LIMIT).await;
    }
    stop_all(nodes).await;
}

/// A tiny message takes about a hundred times its size on the disk.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn tiny_messages_use_up_the_limit_by_their_number() {
    const LIMIT: u64 = 1 << 20;
    let mut builder = NodeBuilder::standalone(&Arc::new(SimDisk::new(1)));
    builder.log = LogConfig::default();
    let node = start_ready(builder).await;
    let orders = queue_with(&node, "orders", false, large_batches(1_000)).await;
    let has_room = async || {
        sleep(LONGER_THAN_A_SUM_IS_USED).await;
        node.admit_bytes(TenantId::DEFAULT, [1], LIMIT).await == [Ok(())]
    };
    for _ in 0..108 {
        send(&node, &orders, vec![sized(0, 1); 1_000]).await;
    }
    assert!(has_room().await);

    send(&node, &orders, vec![sized(0, 1); 1_000]).await;
    assert!(!has_room().await);
    let used = node.stored_bytes_by_tenant().await;
    assert_eq!(used[&TenantId::DEFAULT], 9_000 * 128);

    let received = node.received(&orders, up_to(1_000)).await;
    delete_all(&node, &orders, &received).await;
    assert!(has_room().await);
    node.stop().await;
}

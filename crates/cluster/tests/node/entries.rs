//! How many log entries operations cost. Each entry is written to the disk of every replica.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::Node;
use hikyaku_metadata::QueueRecord;
use hikyaku_test_node::Wires;
use tokio::task::JoinHandle;

use super::support::{
    Expect, bodies, cluster, disks, message, queue, send, spawn_long_poll, start_with_queue,
    waiting,
};

pub fn applied(node: &Node) -> u64 {
    node.partitions()
        .iter()
        .map(|partition| partition.applied_index())
        .sum()
}

/// Receives so many messages one after the other, and deletes each.
fn consumer(node: &Arc<Node>, queue: &Arc<QueueRecord>, messages: u32) -> JoinHandle<()> {
    let (node, queue) = (Arc::clone(node), Arc::clone(queue));
    tokio::spawn(async move {
        for _ in 0..messages {
            let received = node.received(&queue, waiting(20)).await;
            assert_eq!(bodies(&received), [1]);
            let deleted = node.delete(&queue, &[&received[0].receipt_handle]).await;
            assert_eq!(deleted, [Ok(())]);
        }
    })
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn idle_long_polls_write_nothing() {
    let (node, queue) = start_with_queue().await;
    let before = applied(&node);
    let polls: Vec<_> = (0..100).map(|_| spawn_long_poll(&node, &queue)).collect();
    for poll in polls {
        assert!(poll.await.expect("no panic").expect("answered").is_empty());
    }
    assert_eq!(applied(&node), before);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_message_reaches_a_waiting_consumer_with_the_entry_that_brings_it() {
    let (node, queue) = start_with_queue().await;
    // This brings the queue's descriptor to the partition.
    send(&node, &queue, vec![message(1)]).await;
    consumer(&node, &queue, 1).await.expect("one message");
    let consumer = consumer(&node, &queue, 1);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = applied(&node);
    send(&node, &queue, vec![message(1)]).await;
    consumer.await.expect("one message");
    assert_eq!(applied(&node) - before, 2, "the other is the delete");
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn deletes_travel_with_sends_while_other_consumers_wait() {
    let (node, queue) = start_with_queue().await;
    send(&node, &queue, vec![message(1)]).await;
    consumer(&node, &queue, 1).await.expect("one message");
    let before = applied(&node);
    let consumers = [consumer(&node, &queue, 50), consumer(&node, &queue, 50)];
    for _ in 0..100 {
        tokio::time::sleep(Duration::from_millis(4)).await;
        send(&node, &queue, vec![message(1)]).await;
    }
    for consumer in consumers {
        consumer.await.expect("its messages");
    }
    assert_eq!(applied(&node) - before, 101, "the last is a delete");
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_clients_of_a_busy_queue_share_entries() {
    let disks = disks();
    let nodes = cluster(&Wires::default(), &disks).await;
    let (node, orders) = (&nodes[0], &queue(&nodes[0], "orders", false).await);
    for disk in &disks {
        disk.set_flush_time(Duration::from_millis(1));
    }
    let before = applied(node);
    // Each client pauses for a different time, so that they do not stay in step.
    let clients = (0..32).map(|client| async move {
        for _ in 0..50 {
            send(node, orders, vec![message(client)]).await;
            tokio::time::sleep(Duration::from_millis(u64::from(client % 4))).await;
        }
    });
    join_all(clients).await;
    let entries = applied(node) - before;
    assert!(entries < 32 * 50 / 8, "{entries} entries");
}

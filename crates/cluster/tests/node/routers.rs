//! Routers: nodes without replicas, which serve clients like all others.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{BodyMemory, CallError, Node, Outgoing, ReceiveError, Received};
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_raft::Net;
use hikyaku_test_node::{LinkState, NodeBuilder, Wires};
use tokio::task::JoinHandle;

use super::support::{
    Expect, bodies, cluster, delete_all, disks, drain, hosted, leader_of, lose, message, queue,
    read_queue, send, spawn_long_poll, start_ready, up_to, waiting,
};

/// The id of the router.
const ROUTER: u64 = 9;

pub async fn router(wires: &Wires) -> Arc<Node> {
    start_ready(NodeBuilder::router(Arc::new(wires.clone()), ROUTER)).await
}

pub async fn router_over(net: Arc<dyn Net>, message_bytes_max: usize) -> Arc<Node> {
    start_ready(router_with_limit(net, message_bytes_max)).await
}

pub fn router_with_limit(net: Arc<dyn Net>, message_bytes_max: usize) -> NodeBuilder {
    let router = NodeBuilder::router(net, ROUTER);
    router.peers.set_message_bytes_max(message_bytes_max);
    router
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_does_all_that_a_node_with_replicas_does() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    assert!(router.partitions().is_empty());

    let orders = queue(&router, "orders", false).await;
    send(&router, &orders, vec![message(1)]).await;
    let received = router.received(&orders, up_to(1)).await;
    assert_eq!(bodies(&received), [1]);
    let counts = router.counts(&orders).await.expect("counted");
    assert_eq!((counts.visible, counts.in_flight), (0, 1));
    let deleted = router.delete(&orders, &[&received[0].receipt_handle]).await;
    assert_eq!(deleted, [Ok(())]);

    let poll = spawn_long_poll(&router, &orders);
    tokio::time::sleep(Duration::from_secs(2)).await;
    send(&nodes[1], &orders, vec![message(2)]).await;
    let granted = poll.await.expect("no panic").expect("received");
    assert_eq!(bodies(&granted), [2]);

    router
        .purge_queue(orders.descriptor.id)
        .await
        .expect("purged");
    let counts = router.counts(&orders).await.expect("counted");
    assert_eq!((counts.visible, counts.in_flight), (0, 0));
    router
        .delete_queue(orders.descriptor.id)
        .await
        .expect("deleted");
    let gone = nodes[2].read_queue(TenantId::DEFAULT, "orders").await;
    assert_eq!(gone.expect("answered"), None);
    router.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_sees_at_once_what_was_answered_elsewhere() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    for number in 0..20 {
        let name = format!("queue-{number}");
        let made = queue(&nodes[number % 3], &name, false).await;
        let seen = read_queue(&router, &name).await;
        assert_eq!(seen.descriptor.id, made.descriptor.id);
    }
    let listed = router
        .list_queues(TenantId::DEFAULT, "queue-", None, 100)
        .await;
    assert_eq!(listed.expect("answered").len(), 20);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_finds_the_new_leader_when_one_goes() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    let orders = queue(&router, "orders", false).await;
    let home = orders.descriptor.spread[0];
    for (number, gone) in [(1, true), (2, false)] {
        send(&router, &orders, vec![message(number)]).await;
        if gone {
            let leader = leader_of(&nodes[0], home);
            lose(&wires, &nodes[leader as usize - 1]).await;
        }
    }
    let received = router.received(&orders, up_to(10)).await;
    assert_eq!(bodies(&received), [1, 2]);
}

/// The stop ends a long poll whose answer is on the way. Its messages return to the queue before the node has
/// stopped.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stop_returns_messages_that_no_client_will_see() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    let orders = queue(&router, "orders", false).await;
    let mut poll = Box::pin(router.receive(&orders, waiting(20)));
    let parked = tokio::time::timeout(Duration::from_secs(1), &mut poll);
    assert!(parked.await.is_err(), "nothing to receive yet");
    send(&nodes[0], &orders, vec![message(1)]).await;
    tokio::time::sleep(Duration::from_millis(50)).await;
    let counts = nodes[0].counts(&orders).await.expect("counted");
    assert_eq!(counts.in_flight, 1, "granted");
    drop(poll);
    router.stop().await;
    let received = nodes[0].received(&orders, up_to(1)).await;
    assert_eq!(bodies(&received), [1]);
    assert_eq!(received[0].receive_count, 1);
}

/// Gives messages that were handed out and not delivered the time to return to the queue.
async fn let_messages_return() {
    tokio::time::sleep(Duration::from_millis(100)).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_is_given_no_more_than_it_has_memory_for() {
    const MESSAGE_BYTES: usize = 7_000;
    const MEMORY_BYTES: usize = 20_000;
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    router.share_body_memory(BodyMemory::new(MEMORY_BYTES, MEMORY_BYTES));
    let orders = queue(&router, "orders", false).await;
    for number in 0..6 {
        let large = Outgoing {
            body: vec![number; MESSAGE_BYTES].into(),
            size_bytes: MESSAGE_BYTES as u32,
            ..message(number)
        };
        send(&nodes[0], &orders, vec![large]).await;
    }

    let held = router.received(&orders, up_to(10)).await;
    assert_eq!(held.len(), 2);
    assert!(router.body_memory_bytes() <= MEMORY_BYTES);
    let_messages_return().await;
    let refused = router.receive(&orders, up_to(10)).await;
    let room = Err(ReceiveError::Call(CallError::NoRoom {
        bytes: MESSAGE_BYTES + hikyaku_queue::MESSAGE_OVERHEAD_BYTES,
    }));
    assert_eq!(refused.map(|received| received.len()), room);
    drop(held);
    assert_eq!(router.body_memory_bytes(), 0);

    let mut left = router.received(&orders, up_to(10)).await;
    let_messages_return().await;
    let others = nodes[0].receive(&orders, up_to(10)).await;
    left.extend(others.expect("received"));
    assert_eq!(left.len(), 4);
    assert!(left.iter().all(|message| message.receive_count == 1));
}

const POLLED_MEMORY_BYTES: usize = 21_000;

type LongPoll = JoinHandle<Result<Vec<Received>, ReceiveError>>;

/// Three long polls at a router, which get 30 messages. Each is offered the room that there is when it begins, so together
/// they exceed it.
async fn overfill_polls(
    router: &Arc<Node>,
    sender: &Node,
    queue: &Arc<QueueRecord>,
) -> Vec<LongPoll> {
    router.share_body_memory(BodyMemory::new(POLLED_MEMORY_BYTES, POLLED_MEMORY_BYTES));
    let mut polls = Vec::new();
    for _ in 0..3 {
        polls.push(spawn_long_poll(router, queue));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    for first in [0, 10, 20] {
        let large = |number| Outgoing {
            body: vec![number; 1_000].into(),
            size_bytes: 1_000,
            ..message(number)
        };
        send(sender, queue, (first..first + 10).map(large).collect()).await;
    }
    let_messages_return().await;
    polls
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn unread_long_polls_leave_a_router_memory_for_other_tenants() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    let orders = queue(&router, "orders", false).await;
    let mut held = Vec::new();
    for poll in overfill_polls(&router, &nodes[0], &orders).await {
        held.extend(poll.await.expect("no panic").unwrap_or_default());
    }
    assert!(held.len() >= 10, "{}", held.len());
    assert!(router.body_memory_bytes() < POLLED_MEMORY_BYTES);
    let other = TenantId::parse("000000000002").expect("an id");
    assert!(router.body_memory_of(other).take(100).is_some());

    delete_all(&nodes[0], &orders, &held).await;
    tokio::time::sleep(Duration::from_secs(31)).await;
    let mut numbers = [bodies(&held), drain(&nodes[0], &orders).await].concat();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..30));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn long_polls_that_are_read_in_turn_hide_no_message() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    let orders = queue(&router, "orders", false).await;
    let mut delivered = 0;
    for poll in overfill_polls(&router, &nodes[0], &orders).await {
        let received = poll.await.expect("no panic").expect("received");
        assert!(received.iter().all(|message| message.receive_count == 1));
        delivered += received.len() as u64;
    }
    let counts = router.counts(&orders).await.expect("counted");
    assert_eq!(
        (counts.in_flight, counts.visible),
        (delivered, 30 - delivered)
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_that_was_retried_is_undone_by_its_guard() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = start_ready(NodeBuilder::router(Arc::new(wires.used_by(ROUTER)), ROUTER)).await;
    let orders = queue(&router, "orders", false).await;
    send(&router, &orders, vec![message(1), message(2)]).await;

    for node in &nodes {
        wires.one_way(node.id(), ROUTER, LinkState::Drops);
    }
    let recover = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        for node in &nodes {
            wires.between(ROUTER, node.id(), LinkState::Up);
            wires.reset(ROUTER, node.id());
        }
    };
    let receive = router.receive_until(&orders, up_to(1), std::future::pending());
    let (retried, ()) = tokio::join!(receive, recover);
    assert_eq!(retried.expect("received").messages.len(), 1);
    let_messages_return().await;
    let again = router.received(&orders, up_to(10)).await;
    let counts: Vec<u32> = again.iter().map(|message| message.receive_count).collect();
    assert_eq!(counts, [1, 1]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_batch_beyond_the_provisional_limit_is_received_whole_in_one_entry() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    let orders = queue(&router, "orders", false).await;
    for number in 0..10 {
        let large = Outgoing {
            body: vec![number; 7_000].into(),
            size_bytes: 7_000,
            ..message(number)
        };
        send(&router, &orders, vec![large]).await;
    }
    let home = orders.descriptor.spread[0];
    let applied_index = || {
        nodes
            .iter()
            .map(|node| hosted(node, home).applied_index())
            .max()
    };
    let_messages_return().await;
    let before = applied_index();
    assert_eq!(router.received(&orders, up_to(10)).await.len(), 10);
    let_messages_return().await;
    assert_eq!(applied_index(), before.map(|index| index + 1));

    // The large response makes the next poll reserve memory, but only briefly.
    let poll = spawn_long_poll(&router, &orders);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(!poll.is_finished());
    assert_eq!(router.body_memory_bytes(), 0);
    assert!(nodes.iter().all(|node| node.body_memory_bytes() == 0));
}

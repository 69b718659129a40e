//! Queues on several partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::poll;
use hikyaku_cluster::{CallError, Node, Outgoing, ReceiveError, ReceiveRequest};
use hikyaku_metadata::{Attributes, QueueRecord, SetAttributes, TenantId, message_group_partition};
use hikyaku_queue::{DeduplicationScope, PartitionId};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{LinkState, NodeBuilder, Wires};

use super::support::{
    Expect, bodies, cluster, delete_all, disks, handles, message, ordered, queue, queue_with,
    read_queue, send, spawn_long_poll, start, start_ready, stop_all, try_send, up_to, waiting,
};

async fn one_node() -> Arc<Node> {
    start(&Arc::new(SimDisk::new(1))).await
}

async fn by_group(node: &Node) -> Arc<QueueRecord> {
    let attributes = Attributes {
        deduplication_scope: Some(DeduplicationScope::MessageGroup),
        ..wide(2)
    };
    let queue = queue_with(node, "groups.fifo", true, attributes).await;
    assert_eq!(queue.descriptor.spread.len(), 2);
    queue
}

fn wide(width: u32) -> Attributes {
    Attributes {
        spread_width: Some(width),
        ..Attributes::default()
    }
}

async fn set_width(node: &Node, queue: &QueueRecord, width: u32) -> Arc<QueueRecord> {
    let change = SetAttributes {
        queue: queue.descriptor.id,
        attributes: wide(width),
    };
    node.set_attributes(change).await.expect("set");
    read_queue(node, &queue.name).await
}

/// Two message groups on different partitions.
fn two_groups(queue: &QueueRecord) -> [String; 2] {
    let partition = |group: &str| {
        let descriptor = &queue.descriptor;
        message_group_partition(descriptor.id, &descriptor.spread, group)
    };
    let groups = (0..).map(|number| format!("g{number}"));
    let mut by_partition: BTreeMap<PartitionId, String> = BTreeMap::new();
    for group in groups {
        by_partition.entry(partition(&group)).or_insert(group);
        if by_partition.len() == 2 {
            break;
        }
    }
    let mut groups = by_partition.into_values();
    [(); 2].map(|()| groups.next().expect("there are two"))
}

/// Receives and deletes until so many different messages have come.
async fn take_distinct(node: &Node, queue: &QueueRecord, messages: usize) {
    let mut seen = BTreeSet::new();
    while seen.len() < messages {
        let received = node.received(queue, up_to(10)).await;
        assert!(!received.is_empty(), "{} of {messages}", seen.len());
        node.delete(queue, &handles(&received)).await;
        seen.extend(bodies(&received));
    }
}

/// Numbered messages, alternately for the two groups.
fn in_turn(groups: &[String; 2], count: u8) -> Vec<Outgoing> {
    let group = |number: u8| &groups[usize::from(number % 2)];
    (0..count)
        .map(|number| ordered(group(number), number))
        .collect()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_batch_over_message_groups_is_one_and_comes_out_whole() {
    let node = one_node().await;
    let queue = by_group(&node).await;
    let groups = two_groups(&queue);
    let batch = in_turn(&groups, 8);
    let sent = send(&node, &queue, batch.clone()).await;
    let ids: Vec<u8> = sent.iter().map(|sent| sent.id.0[0]).collect();
    assert_eq!(ids, [0, 1, 2, 3, 4, 5, 6, 7], "answers are in order");
    let again = send(&node, &queue, batch).await;
    assert!(again.iter().all(|sent| sent.duplicate));
    assert_eq!(node.counts(&queue).await.expect("counted").visible, 8);

    let received = node.received(&queue, up_to(10)).await;
    let of = |rest: u8| -> Vec<u8> {
        let numbers = bodies(&received).into_iter();
        numbers.filter(|number| number % 2 == rest).collect()
    };
    assert_eq!(of(0), [0, 2, 4, 6]);
    assert_eq!(of(1), [1, 3, 5, 7]);
    let results = node.delete(&queue, &handles(&received)).await;
    assert!(results.iter().all(Result::is_ok), "on both partitions");
    let counts = node.counts(&queue).await.expect("counted");
    assert_eq!((counts.visible, counts.in_flight), (0, 0));
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_takes_no_more_than_asked_for_and_passes_no_partition_over() {
    let node = one_node().await;
    let queue = by_group(&node).await;
    let groups = two_groups(&queue);
    send(&node, &queue, in_turn(&groups, 10)).await;
    let mut seen = BTreeSet::new();
    for _ in 0..5 {
        let received = node.received(&queue, up_to(2)).await;
        assert!(received.len() <= 2);
        node.delete(&queue, &handles(&received)).await;
        seen.extend(bodies(&received));
    }
    assert_eq!(seen.len(), 10);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_purge_empties_every_partition_and_its_memory() {
    let node = one_node().await;
    let queue = by_group(&node).await;
    let batch = in_turn(&two_groups(&queue), 4);
    send(&node, &queue, batch.clone()).await;
    node.purge_queue(queue.descriptor.id).await.expect("purged");
    assert_eq!(node.counts(&queue).await.expect("counted").visible, 0);
    let again = send(&node, &queue, batch).await;
    assert!(again.iter().all(|sent| !sent.duplicate));
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_repeated_attempt_gets_the_same_messages_wherever_they_are() {
    let node = one_node().await;
    let queue = by_group(&node).await;
    let groups = two_groups(&queue);
    let attempt = |name: &str| ReceiveRequest {
        attempt_id: Some(name.to_owned()),
        ..up_to(1)
    };
    for (number, group) in groups.iter().enumerate() {
        let name = format!("attempt {number}");
        let only = ordered(group, 1);
        send(&node, &queue, vec![only]).await;
        let first = node.received(&queue, attempt(&name)).await;
        assert_eq!(first.len(), 1);
        // Newer messages in every partition do not change what the retry gets.
        let newer = groups.iter().map(|group| ordered(group, 2)).collect();
        send(&node, &queue, newer).await;
        let again = node.received(&queue, attempt(&name)).await;
        assert_eq!(handles(&again), handles(&first));
        node.delete(&queue, &handles(&first)).await;
        let rest = node.received(&queue, up_to(10)).await;
        node.delete(&queue, &handles(&rest)).await;
    }
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_is_granted_by_the_first_partition_and_counted_by_no_other() {
    let node = one_node().await;
    let queue = by_group(&node).await;
    let groups = two_groups(&queue);
    for round in 0..4 {
        let poll = spawn_long_poll(&node, &queue);
        tokio::time::sleep(Duration::from_secs(3)).await;
        // Both partitions have a message for the one poll at the same moment.
        let both = groups.iter().map(|group| ordered(group, round)).collect();
        send(&node, &queue, both).await;
        let granted = poll.await.expect("no panic").expect("received");
        assert!(!granted.is_empty());
        tokio::time::sleep(Duration::from_secs(1)).await;
        let others = node.received(&queue, up_to(10)).await;
        assert_eq!(granted.len() + others.len(), 2, "none is hidden");
        let counted = granted.iter().chain(&others).map(|it| it.receive_count);
        assert_eq!(counted.collect::<Vec<_>>(), [1, 1]);
        node.delete(&queue, &handles(&granted)).await;
        node.delete(&queue, &handles(&others)).await;
    }
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn what_another_node_grants_too_late_goes_back_uncounted() {
    let nodes = cluster(&Wires::default(), &disks()).await;
    let queue = by_group(&nodes[0]).await;
    let groups = two_groups(&queue);
    for (round, node) in (0..).zip(nodes.iter().cycle().take(6)) {
        let found = node.find_queue(TenantId::DEFAULT, &queue.name).await;
        assert!(found.expect("answered").is_some());
        let poll = spawn_long_poll(node, &queue);
        tokio::time::sleep(Duration::from_secs(2)).await;
        let both = groups.iter().map(|group| ordered(group, round)).collect();
        send(&nodes[0], &queue, both).await;
        let granted = poll.await.expect("no panic").expect("received");
        tokio::time::sleep(Duration::from_secs(1)).await;
        let others = node.received(&queue, up_to(10)).await;
        let counted = granted.iter().chain(&others).map(|it| it.receive_count);
        assert_eq!(counted.collect::<Vec<_>>(), [1, 1], "none is hidden");
        node.delete(&queue, &handles(&granted)).await;
        node.delete(&queue, &handles(&others)).await;
    }
    stop_all(nodes).await;
}

/// The links recover after the request budget, when a return no longer takes a message back.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_fails_if_its_return_is_too_late() {
    const ROUTER: u64 = 9;
    const BUDGET: Duration = Duration::from_secs(3);
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let mut builder = NodeBuilder::router(Arc::new(wires.used_by(ROUTER)), ROUTER);
    builder.settings.request_budget = BUDGET;
    let router = start_ready(builder).await;
    let queue = queue_with(&router, "wide", false, wide(2)).await;
    let lose_responses = async || {
        for node in &nodes {
            wires.one_way(node.id(), ROUTER, LinkState::Drops);
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
        for node in &nodes {
            wires.one_way(ROUTER, node.id(), LinkState::Drops);
        }
        tokio::time::sleep(BUDGET + Duration::from_secs(1)).await;
        for node in &nodes {
            wires.between(ROUTER, node.id(), LinkState::Up);
            wires.reset(ROUTER, node.id());
        }
    };

    // A poll that loses only the response to a probe gets the message once the links have recovered.
    for number in 0..32 {
        // Leaves probes at the leaders, which report the message before the poll begins.
        assert!(router.received(&queue, waiting(1)).await.is_empty());
        // Caches the number of messages in flight, so that the poll's first request is its receive.
        assert!(router.received(&queue, up_to(1)).await.is_empty());
        send(&router, &queue, vec![message(number)]).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        let poll = router.receive_until(&queue, waiting(20), pending());
        let ((), polled) = tokio::join!(lose_responses(), poll);
        match polled.map(hikyaku_cluster::GuardedMessages::confirm) {
            Ok(received) => {
                assert_eq!(bodies(&received), [number], "the poll hid its message");
                delete_all(&router, &queue, &received).await;
            }
            Err(error) => {
                let unknown = CallError::Unavailable { no_effect: false };
                assert_eq!(error, ReceiveError::Call(unknown));
                let counts = router.counts(&queue).await.expect("counted");
                assert_eq!(counts.in_flight, 1);
                return;
            }
        }
    }
    panic!("no poll lost a response with a message");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_idle_long_poll_proposes_nothing_anywhere() {
    let node = one_node().await;
    let queue = by_group(&node).await;
    let groups = two_groups(&queue);
    send(&node, &queue, in_turn(&groups, 2)).await;
    let received = node.received(&queue, up_to(10)).await;
    node.delete(&queue, &handles(&received)).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    let before = super::entries::applied(&node);
    assert!(node.received(&queue, waiting(10)).await.is_empty());
    assert!(node.received(&queue, up_to(10)).await.is_empty());
    assert_eq!(super::entries::applied(&node), before);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_standard_queue_is_spread_over_as_many_partitions_as_its_owner_says() {
    let node = one_node().await;
    let queue = queue_with(&node, "wide", false, wide(2)).await;
    for number in 0..40 {
        send(&node, &queue, vec![message(number)]).await;
    }
    for partition in &queue.descriptor.spread {
        let counts = node.router().counts(*partition, queue.descriptor.id).await;
        let visible = counts.expect("counted").visible;
        assert!((5..=35).contains(&visible), "{visible} of 40 in one of two");
    }
    take_distinct(&node, &queue, 40).await;
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_waiting_receive_notices_new_partitions() {
    let node = one_node().await;
    let queue = queue(&node, "orders", false).await;
    let poll = spawn_long_poll(&node, &queue);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let queue = set_width(&node, &queue, 2).await;
    // With so many sends, some go to the new partition.
    let mut at_new = 0;
    let mut sends = 0..1_000;
    while at_new == 0 {
        assert!(sends.next().is_some(), "no send reaches the new partition");
        let _ = node.receive(&queue, up_to(10)).await;
        send(&node, &queue, vec![message(1)]).await;
        let new = queue.descriptor.spread[1];
        let counts = node.router().counts(new, queue.descriptor.id).await;
        let counts = counts.expect("counted");
        at_new = counts.visible + counts.in_flight;
    }
    let started = tokio::time::Instant::now();
    let granted = poll.await.expect("no panic").expect("received");
    assert!(!granted.is_empty());
    assert!(started.elapsed() < Duration::from_secs(1));
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_that_leaves_the_spread_is_emptied_and_let_go() {
    let node = one_node().await;
    let wide = queue_with(&node, "orders", false, wide(2)).await;
    for number in 0..20 {
        send(&node, &wide, vec![message(number)]).await;
    }
    let narrow = set_width(&node, &wide, 1).await;
    assert_eq!(narrow.descriptor.draining, wide.descriptor.spread[1..]);
    let left = narrow.descriptor.draining[0];
    let at_left = async || {
        let counts = node.router().counts(left, wide.descriptor.id).await;
        counts.expect("counted").visible
    };
    let before = at_left().await;
    assert!(before > 0);
    for number in 20..40 {
        // A router with an old copy learns of the change.
        send(&node, &wide, vec![message(number)]).await;
    }
    assert_eq!(at_left().await, before, "it takes no sends");

    take_distinct(&node, &narrow, 40).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let read = read_queue(&node, "orders").await;
    assert!(read.descriptor.draining.is_empty());
    assert_eq!(read.descriptor.spread, narrow.descriptor.spread);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_deleted_queue_is_gone_from_every_partition() {
    let node = one_node().await;
    let queue = by_group(&node).await;
    send(&node, &queue, in_turn(&two_groups(&queue), 2)).await;
    let poll = {
        let (node, queue) = (Arc::clone(&node), Arc::clone(&queue));
        tokio::spawn(async move {
            let held = node.received(&queue, up_to(10)).await;
            (held, node.receive(&queue, waiting(20)).await)
        })
    };
    tokio::time::sleep(Duration::from_secs(1)).await;
    node.delete_queue(queue.descriptor.id)
        .await
        .expect("deleted");
    let (held, waited) = poll.await.expect("no panic");
    assert!(waited.is_err(), "whoever waits hears of it");
    assert!(
        node.delete(&queue, &handles(&held))
            .await
            .iter()
            .all(Result::is_err)
    );
    assert!(
        try_send(&node, &queue, in_turn(&two_groups(&queue), 2))
            .await
            .is_err()
    );
    node.stop().await;
}

/// Sends concurrent batches with a message for each of the two groups, and checks each batch's results.
async fn send_split_batches(node: &Node, queue: &QueueRecord, numbers: std::ops::Range<u8>) {
    let groups = two_groups(queue);
    let batches = numbers.map(async |number| {
        let batch = vec![
            ordered(&groups[0], 2 * number),
            ordered(&groups[1], 2 * number + 1),
        ];
        let sent = send(node, queue, batch).await;
        let ids: Vec<u8> = sent.iter().map(|sent| sent.id.0[0]).collect();
        assert_eq!(ids, [2 * number, 2 * number + 1]);
    });
    join_all(batches).await;
}

fn forwarded_requests(router: &Node) -> u64 {
    let mut requests = router.peer_requests().into_iter();
    requests
        .find(|(kind, _)| *kind == "forward")
        .expect("it is counted")
        .1
}

/// A router of three nodes, and a FIFO queue on two partitions.
async fn routed_fifo_queue() -> (Vec<Arc<Node>>, Arc<Node>, Arc<QueueRecord>) {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = start_ready(NodeBuilder::router(Arc::new(wires.used_by(9)), 9)).await;
    let queue = by_group(&router).await;
    send_split_batches(&router, &queue, 100..101).await;
    take_distinct(&router, &queue, 2).await;
    (nodes, router, queue)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn concurrent_batches_that_are_split_share_commands() {
    let (nodes, router, queue) = routed_fifo_queue().await;
    let before = forwarded_requests(&router);
    send_split_batches(&router, &queue, 0..50).await;
    assert_eq!(forwarded_requests(&router) - before, 26, "instead of 100");

    let mut received = Vec::new();
    for group in 0..40 {
        send(
            &router,
            &queue,
            vec![ordered(&format!("own-{group}"), 210 + group)],
        )
        .await;
    }
    while received.len() < 60 {
        received.extend(router.received(&queue, up_to(10)).await);
    }
    let in_flight = router.counts(&queue).await.expect("counted").in_flight;
    let handles = handles(&received);
    let before = forwarded_requests(&router);
    // Each batch has a handle of every receive, and ends with an invalid one.
    let deletes = (0..10).map(async |first| {
        let mut batch: Vec<&str> = handles.iter().copied().skip(first).step_by(10).collect();
        batch.push("invalid");
        let mut results = router.delete(&queue, &batch).await;
        assert!(results.pop().expect("one for each handle").is_err());
        assert!(results.iter().all(Result::is_ok));
    });
    join_all(deletes).await;
    assert!(forwarded_requests(&router) - before <= 14, "instead of 20");
    assert_eq!(in_flight, handles.len() as u64);
    assert_eq!(router.counts(&queue).await.expect("counted").in_flight, 0);
    stop_all(nodes).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_shared_command_outlasts_the_request_that_began_it() {
    let (nodes, router, queue) = routed_fifo_queue().await;
    let mut in_progress = Box::pin(send_split_batches(&router, &queue, 0..8));
    let mut first = Box::pin(send_split_batches(&router, &queue, 8..9));
    let mut second = Box::pin(send_split_batches(&router, &queue, 9..10));
    assert!(poll!(&mut in_progress).is_pending());
    assert!(poll!(&mut first).is_pending());
    assert!(poll!(&mut second).is_pending());
    drop(first);
    tokio::join!(in_progress, second);
    assert_eq!(router.counts(&queue).await.expect("counted").visible, 20);
    stop_all(nodes).await;
}

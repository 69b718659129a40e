//! What operators do with queues and single messages.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{Consumer, Node, PeekedMessage, ReceiveRequest};
use hikyaku_metadata::{Attributes, PauseQueue, QueueRecord, SetAttributes};
use hikyaku_queue::{ChosenMessage, WaitsFor};
use hikyaku_storage::SimDisk;

use super::support::{
    Expect, bodies, drain, hosted, message, queue, queue_with, send, spawn_long_poll, start,
    start_with_queue, up_to,
};

async fn pause(node: &Node, queue: &QueueRecord, paused: bool) {
    let change = PauseQueue {
        queue: queue.descriptor.id,
        message_group: None,
        paused,
    };
    node.pause_queue(change).await.expect("changed");
}

/// All messages of a queue, looked at in pages of two.
async fn all(node: &Node, queue: &QueueRecord) -> Vec<PeekedMessage> {
    let mut next = node.first_position(queue);
    let mut all = Vec::new();
    while !next.is_empty() {
        let page = node.peek(queue, &next, None, 2, 1 << 20).await;
        let page = page.expect("answered");
        all.extend(page.messages);
        next = page.next;
    }
    all
}

fn chosen(message: &PeekedMessage) -> Vec<ChosenMessage> {
    vec![ChosenMessage {
        name: message.place.name,
        message_group: None,
    }]
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_of_a_paused_queue_goes_on_when_it_is_resumed() {
    let disk = Arc::new(SimDisk::new(1));
    let node = start(&disk).await;
    let queue = queue(&node, "q", false).await;
    pause(&node, &queue, true).await;
    send(&node, &queue, vec![message(1)]).await;
    let found = node.receive(&queue, up_to(10)).await.expect("answered");
    assert!(found.is_empty());
    let delay = Attributes {
        visibility_timeout_ms: Some(5_000),
        ..Attributes::default()
    };
    let set = SetAttributes {
        queue: queue.descriptor.id,
        attributes: delay,
    };
    node.set_attributes(set).await.expect("set");
    node.stop().await;
    drop(node);

    let node = start(&disk).await;
    let poll = spawn_long_poll(&node, &queue);
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(!poll.is_finished(), "it is paused after a restart, too");
    assert_eq!(all(&node, &queue).await[0].waits_for, WaitsFor::Resume);
    let resumed = tokio::time::Instant::now();
    pause(&node, &queue, false).await;
    let received = poll.await.expect("no panic").expect("received");
    assert_eq!(bodies(&received), [1]);
    assert!(resumed.elapsed() < Duration::from_secs(1));
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_polls_of_a_paused_queue_do_not_keep_visiting_passed_deadlines() {
    const MESSAGES: usize = 300;
    let (node, _) = start_with_queue().await;
    let attributes = Attributes {
        spread_width: Some(1),
        visibility_timeout_ms: Some(10_000),
        ..Attributes::default()
    };
    let queue = queue_with(&node, "paused", false, attributes).await;
    for _ in 0..MESSAGES / 10 {
        send(&node, &queue, (0..10).map(message).collect()).await;
        assert_eq!(node.received(&queue, up_to(10)).await.len(), 10);
    }
    pause(&node, &queue, true).await;
    tokio::time::sleep(Duration::from_secs(11)).await;

    assert!(node.received(&queue, up_to(10)).await.is_empty());
    tokio::time::sleep(Duration::from_secs(1)).await;

    let partition = hosted(&node, queue.descriptor.spread[0]);
    let now_ms = partition.now_ms().expect("the replica leads");
    let id = queue.descriptor.id;
    let passed = partition
        .group()
        .with_machine(|machine| machine.0.passed_deadlines(id, MESSAGES, now_ms));
    assert_eq!(passed, 0);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_message_in_flight_says_who_has_it() {
    let (node, queue) = start_with_queue().await;
    send(&node, &queue, vec![message(1), message(2)]).await;
    let consumer = Consumer::new([10, 0, 0, 7].into(), Some("key"), Some("agent"));
    let receive = ReceiveRequest {
        consumer: Some(consumer.clone()),
        ..up_to(1)
    };
    node.received(&queue, receive).await;
    let holders: Vec<Option<Consumer>> = all(&node, &queue)
        .await
        .into_iter()
        .map(|it| it.consumer)
        .collect();
    assert_eq!(holders, [Some(consumer), None]);
    tokio::time::sleep(Duration::from_secs(31)).await;
    let free = all(&node, &queue).await;
    assert!(free.iter().all(|message| message.consumer.is_none()));
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn chosen_messages_are_removed_and_moved_in_every_partition() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let wide = Attributes {
        spread_width: Some(2),
        ..Attributes::default()
    };
    let wide = queue_with(&node, "wide", false, wide).await;
    let narrow = queue(&node, "narrow", false).await;
    for number in 0..20 {
        send(&node, &wide, vec![message(number)]).await;
    }
    let messages = all(&node, &wide).await;
    assert_eq!(messages.len(), 20);
    let mut moved = 0;
    for (place, message) in messages.iter().enumerate() {
        let (partition, target) = (message.partition, narrow.descriptor.id);
        let done = match place % 2 {
            0 => {
                node.remove_messages(&wide, partition, chosen(message))
                    .await
            }
            _ => {
                moved += 1;
                node.move_messages(&wide, partition, chosen(message), target)
                    .await
            }
        };
        assert_eq!(done.expect("answered"), [true]);
    }
    assert_eq!(all(&node, &wide).await.len(), 0);
    let left = drain(&node, &narrow).await;
    let mut expected: Vec<u8> = messages
        .iter()
        .skip(1)
        .step_by(2)
        .map(|it| it.body[0])
        .collect();
    expected.sort_unstable();
    assert_eq!((left.len(), &left), (moved, &expected));
    node.stop().await;
}

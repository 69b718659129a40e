//! Blocked groups, releases and forced moves, through the leader and through other nodes.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{CallError, Consumer, Node, OperateError, PeekedMessage, ReceiveRequest};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{ChosenMessage, PeekFilter};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::Wires;

use super::support::{
    Expect, bodies, cluster, disks, ordered, queue, read_queue, send, start, stop_all, up_to,
    waiting,
};

/// All messages that match a filter, in pages of two.
async fn list(
    node: &Node,
    queue: &QueueRecord,
    filter: PeekFilter,
) -> Result<Vec<PeekedMessage>, OperateError> {
    let (mut next, mut all) = (node.first_position(queue), Vec::new());
    while !next.is_empty() {
        let page = node.peek_filtered(queue, &next, filter, 2, 1 << 20).await?;
        all.extend(page.messages);
        next = page.next;
    }
    Ok(all)
}

/// Sends a message and receives it. Returns its receipt handle, and how an operator sees it.
async fn hold(node: &Node, queue: &QueueRecord, number: u8) -> (String, PeekedMessage) {
    send(node, queue, vec![ordered("a", number)]).await;
    let received = node.received(queue, up_to(1)).await.remove(0);
    let in_flight = list(node, queue, PeekFilter::InFlight).await;
    (
        received.receipt_handle,
        in_flight.expect("listed").remove(0),
    )
}

async fn release(node: &Node, queue: &QueueRecord, seen: &PeekedMessage) -> bool {
    let delivery = [(seen.place.name, seen.receive_number)];
    let released = node.release_messages(queue, seen.partition, &delivery);
    released.await.expect("responds")[0]
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn every_node_lists_all_blocked_groups_or_fails() {
    let nodes = cluster(&Wires::default(), &disks()).await;
    let orders = queue(&nodes[0], "orders.fifo", true).await;
    let consumer = Consumer::new([10, 0, 0, 7].into(), Some("key"), Some("agent"));
    let groups = ["a", "b", "c", "d", "e"];
    for group in groups {
        send(
            &nodes[0],
            &orders,
            vec![ordered(group, 1), ordered(group, 2)],
        )
        .await;
        let receive = ReceiveRequest {
            consumer: Some(consumer.clone()),
            ..up_to(1)
        };
        assert_eq!(nodes[1].received(&orders, receive).await.len(), 1);
    }
    for node in &nodes {
        let blocked = list(node, &orders, PeekFilter::BlockedGroups).await;
        let mut ids = Vec::new();
        for head in blocked.expect("listed") {
            let group = head.group.expect("the filter adds it");
            assert_eq!((group.in_flight, group.waiting, head.body[0]), (1, 1, 1));
            assert_eq!(head.consumer.as_ref(), Some(&consumer));
            ids.push(group.id);
        }
        ids.sort();
        assert_eq!(ids, groups);
    }
    let home = orders.descriptor.spread[0];
    let follower = nodes.iter().position(|it| !it.router().leads(home));
    let follower = follower.expect("one node leads");
    for other in [1, 2] {
        nodes[(follower + other) % 3].stop().await;
    }
    // The last node may have been given the leadership. It notices the lost quorum within seconds.
    tokio::time::sleep(Duration::from_secs(10)).await;
    let listed = list(&nodes[follower], &orders, PeekFilter::BlockedGroups).await;
    assert!(matches!(
        listed,
        Err(OperateError::Call(CallError::Unavailable { .. }))
    ));
    nodes[follower].stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_release_wakes_a_long_poll_and_cannot_end_its_delivery() {
    let nodes = cluster(&Wires::default(), &disks()).await;
    for (name, fifo) in [("orders", false), ("orders.fifo", true)] {
        let orders = queue(&nodes[0], name, fifo).await;
        for (node, number) in nodes.iter().zip(1..) {
            let (_, seen) = hold(node, &orders, number).await;
            let (again, released) = tokio::join!(nodes[0].received(&orders, waiting(20)), async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                release(node, &orders, &seen).await
            });
            assert!(released);
            assert_eq!((bodies(&again), again[0].receive_count), (vec![number], 2));
            assert!(!release(node, &orders, &seen).await);
            assert_eq!(node.counts(&orders).await.expect("counted").in_flight, 1);
            let deleted = node.delete(&orders, &[&again[0].receipt_handle]).await;
            assert_eq!(deleted, [Ok(())]);
        }
    }
    stop_all(nodes).await;
}

/// When the release arrives, the applied state still has the first delivery.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_release_does_not_end_a_delivery_that_is_proposed_before_it() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let orders = queue(&node, "orders", false).await;
    let (handle, seen) = hold(&node, &orders, 1).await;
    let give_back = [(handle.as_str(), 0)];
    // The send lets the leader propose the long poll at once. It gets the older message.
    let (again, _) = tokio::join!(node.received(&orders, waiting(20)), async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let (_, _, released) = tokio::join!(
            biased;
            node.change_visibility(&orders, &give_back),
            send(&node, &orders, vec![ordered("a", 2)]),
            release(&node, &orders, &seen),
        );
        assert!(!released);
    });
    assert_eq!(again.len(), 2);
    assert_eq!(node.counts(&orders).await.expect("counted").in_flight, 2);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_waiting_long_poll_does_not_get_a_message_that_is_moved_by_force() {
    let nodes = cluster(&Wires::default(), &disks()).await;
    for (suffix, fifo) in [("", false), (".fifo", true)] {
        let orders = queue(&nodes[0], &format!("orders{suffix}"), fifo).await;
        let parked = queue(&nodes[0], &format!("parked{suffix}"), fifo).await;
        for (node, number) in nodes.iter().zip(1..) {
            let (handle, seen) = hold(node, &orders, number).await;
            let chosen = vec![ChosenMessage {
                name: seen.place.name,
                message_group: Some("a".to_owned()),
            }];
            let (polled, moved) = tokio::join!(nodes[0].received(&orders, waiting(10)), async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                let target = parked.descriptor.id;
                node.force_move_messages(&orders, seen.partition, chosen, target)
                    .await
            });
            assert_eq!((polled.len(), moved.expect("responds")), (0, vec![true]));
            assert_eq!(node.delete(&orders, &[&handle]).await, [Ok(())]);
        }
        let parked = read_queue(&nodes[0], &parked.name).await;
        let left = nodes[0].counts(&orders).await.expect("counted");
        let arrived = nodes[0].counts(&parked).await.expect("counted");
        assert_eq!((left.visible, left.in_flight, arrived.visible), (0, 0, 3));
    }
    stop_all(nodes).await;
}

//! Sends, receives and changes of queues on one node.

use std::future::Future;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_cluster::{CallError, ControlError, HandleError, Outgoing, SendFailure};
use hikyaku_metadata::{Attributes, CreateQueueError, PurgeQueueError, SetAttributes, TenantId};
use hikyaku_queue::{Operation, Reply, RequestId};
use hikyaku_storage::{CrashKind, SimDisk};
use hikyaku_test_node::NodeBuilder;
use hikyaku_test_support::wait::{Wait, retry};

use super::support::{
    Expect, bodies, command, consume, delete_all, hosted, message, new_queue, ordered, queue,
    receive_operation, send, spawn_long_poll, start, start_with_queue, try_send, up_to, waiting,
};

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_that_has_just_started_shows_its_cluster() {
    let node = NodeBuilder::standalone(&Arc::new(SimDisk::new(1)))
        .start()
        .await;
    let status = node.cluster_status().await.expect("it founds one");
    assert!(status.cluster.nodes.iter().any(|record| record.node == 7));
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_message_is_sent_received_and_deleted() {
    let (node, queue) = start_with_queue().await;
    let sent = send(&node, &queue, vec![message(1), message(2)]).await;
    assert_eq!(sent.len(), 2);
    let received = node.received(&queue, up_to(10)).await;
    assert_eq!(bodies(&received), [1, 2]);
    assert_eq!(received[0].receive_count, 1);
    assert!(node.received(&queue, up_to(10)).await.is_empty());
    delete_all(&node, &queue, &received).await;
    let counts = node.counts(&queue).await.expect("counted");
    assert_eq!(
        (counts.visible, counts.in_flight, counts.delayed),
        (0, 0, 0)
    );
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_message_returns_after_its_visibility_timeout() {
    let (node, queue) = start_with_queue().await;
    send(&node, &queue, vec![message(1)]).await;
    assert_eq!(node.received(&queue, up_to(1)).await.len(), 1);
    tokio::time::sleep(Duration::from_millis(29_900)).await;
    assert!(node.received(&queue, up_to(1)).await.is_empty());
    tokio::time::sleep(Duration::from_millis(200)).await;
    let again = node.received(&queue, up_to(1)).await;
    assert_eq!(again[0].receive_count, 2);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn fifo_keeps_order_and_drops_duplicates() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let queue = queue(&node, "q.fifo", true).await;
    let first = send(&node, &queue, vec![ordered("a", 1), ordered("a", 2)]).await;
    let again = send(&node, &queue, vec![ordered("a", 1)]).await;
    let (first, again) = (first[0], again[0]);
    assert_eq!(
        (again.id, again.sequence, again.duplicate),
        (first.id, first.sequence, true)
    );
    let received = node.received(&queue, up_to(10)).await;
    assert_eq!(bodies(&received), [1, 2]);
    assert!(received[0].sequence < received[1].sequence);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_wakes_when_a_message_comes() {
    let (node, queue) = start_with_queue().await;
    let poll = spawn_long_poll(&node, &queue);
    tokio::time::sleep(Duration::from_secs(5)).await;
    send(&node, &queue, vec![message(4)]).await;
    let received = poll.await.expect("no panic").expect("received");
    assert_eq!(bodies(&received), [4]);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_wakes_when_a_delay_ends() {
    let (node, queue) = start_with_queue().await;
    let delayed = Outgoing {
        delay_ms: Some(3_000),
        ..message(9)
    };
    send(&node, &queue, vec![delayed]).await;
    let started = tokio::time::Instant::now();
    let received = node.received(&queue, waiting(20)).await;
    assert_eq!(bodies(&received), [9]);
    let waited = started.elapsed();
    assert!(waited >= Duration::from_millis(2_990) && waited < Duration::from_secs(4));
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_grant_whose_client_has_gone_is_returned_uncounted() {
    let (node, queue) = start_with_queue().await;
    let gone = tokio::time::timeout(Duration::from_secs(1), node.receive(&queue, waiting(20)));
    assert!(gone.await.is_err());
    send(&node, &queue, vec![message(1)]).await;
    let received = node.received(&queue, waiting(20)).await;
    assert_eq!(received[0].receive_count, 1);
    node.stop().await;
}

/// The return and the receive travel apart. After the return the receive must find nothing, even if its call
/// is still there.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_that_was_given_up_hands_nothing_out() {
    let (node, queue) = start_with_queue().await;
    let home = queue.descriptor.spread[0];
    let handle = hosted(&node, home);
    let receive = |number| {
        let until = tokio::time::Instant::now() + Duration::from_secs(20);
        handle.submit(
            command(&queue, number, receive_operation(10)),
            Vec::new(),
            Some(until),
            None,
            false,
        )
    };
    let cancel = |number| {
        let operation = Operation::ReturnUnread {
            receive: RequestId(number),
            deliveries: Vec::new(),
        };
        handle.submit(
            command(&queue, number + 100, operation),
            Vec::new(),
            None,
            None,
            false,
        )
    };
    let mut parked = Box::pin(receive(1));
    let started = std::future::poll_fn(|cx| Poll::Ready(parked.as_mut().poll(cx).is_pending()));
    assert!(started.await, "nothing to receive yet");
    for number in [1, 2] {
        assert_eq!(
            cancel(number).await.expect("answered").reply,
            Reply::Returned
        );
    }
    send(&node, &queue, vec![message(1)]).await;
    for late in [parked.await, receive(2).await] {
        assert!(late.expect("answered").unconfirmed.is_none());
    }
    let received = node.received(&queue, waiting(20)).await;
    assert_eq!(received[0].receive_count, 1);
    node.stop().await;
}

/// The router does not repeat a confirmed return, so the next leader must find the return in the log.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_return_is_not_confirmed_while_its_receive_waits_to_be_proposed() {
    let (node, queue) = start_with_queue().await;
    send(&node, &queue, vec![message(1)]).await;
    let handle = hosted(&node, queue.descriptor.spread[0]);
    let submit = |number, operation| {
        handle.submit(
            command(&queue, number, operation),
            Vec::new(),
            None,
            None,
            false,
        )
    };
    let index_before = handle.applied_index();
    let mut receive = Box::pin(submit(1, receive_operation(1)));
    let started = std::future::poll_fn(|cx| Poll::Ready(receive.as_mut().poll(cx).is_pending()));
    assert!(started.await, "the leader has not run yet");

    let operation = Operation::ReturnUnread {
        receive: RequestId(1),
        deliveries: Vec::new(),
    };
    submit(2, operation).await.expect("confirmed");

    assert!(handle.applied_index() > index_before);
    assert_eq!(node.received(&queue, up_to(1)).await[0].receive_count, 1);
}

/// When a link heals, the attempts that a router has abandoned arrive together with the one that it awaits.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn abandoned_attempts_of_a_receive_do_not_hide_its_messages_from_the_last_one() {
    for abandoned_count in [1, 2] {
        let (node, queue) = start_with_queue().await;
        send(&node, &queue, vec![message(1)]).await;
        let handle = hosted(&node, queue.descriptor.spread[0]);
        let receive = command(&queue, 1, receive_operation(10));
        let attempt = || handle.submit(receive.clone(), Vec::new(), None, None, false);
        let mut abandoned = Vec::new();
        for _ in 0..abandoned_count {
            abandoned.push(attempt().await.expect("answered"));
        }
        drop(abandoned);

        let last = attempt().await.expect("answered");
        let unconfirmed = last.unconfirmed.expect("the message is delivered");
        assert_eq!(unconfirmed.deliveries()[0].receive_count, 1);
        node.stop().await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_answer_nobody_fetched_is_returned_uncounted() {
    let (node, queue) = start_with_queue().await;
    let mut poll = Box::pin(node.receive(&queue, waiting(20)));
    let started = std::future::poll_fn(|cx| Poll::Ready(poll.as_mut().poll(cx).is_pending()));
    assert!(started.await, "nothing to receive yet");
    send(&node, &queue, vec![message(1)]).await;
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert_eq!(
        node.counts(&queue).await.expect("counted").in_flight,
        1,
        "granted"
    );
    drop(poll);
    let received = node.received(&queue, waiting(20)).await;
    assert_eq!(received[0].receive_count, 1);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn what_was_acknowledged_survives_a_power_cut() {
    let disk = Arc::new(SimDisk::new(3));
    let node = start(&disk).await;
    let orders = queue(&node, "orders", false).await;
    send(&node, &orders, vec![message(1), message(2), message(3)]).await;
    let received = node.received(&orders, up_to(2)).await;
    node.delete(&orders, &[&received[0].receipt_handle]).await;
    let disk = Arc::new(disk.crash(CrashKind::PowerCut));
    drop(node);

    let node = start(&disk).await;
    let orders = queue(&node, "orders", false).await;
    assert_eq!(bodies(&node.received(&orders, up_to(10)).await), [3]);
    let counts = node.counts(&orders).await.expect("counted");
    assert_eq!((counts.visible, counts.in_flight), (0, 2));
    assert_eq!(
        node.delete(&orders, &[&received[1].receipt_handle]).await,
        [Ok(())]
    );
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_full_disk_refuses_sends_and_lets_receives_and_deletes_go_on() {
    let disk = Arc::new(SimDisk::new(1));
    let node = start(&disk).await;
    let queue = queue(&node, "q", false).await;
    disk.set_capacity(Some(disk.used_bytes() + (1 << 20)));
    let large = || Outgoing {
        body: Bytes::from(vec![0; 8_192]),
        ..message(0)
    };
    let mut accepted = 0;
    let refused = loop {
        match try_send(&node, &queue, vec![large()]).await {
            Ok(sent) => accepted += sent.len(),
            Err(refused) => break refused,
        }
        assert!(accepted < 10_000, "the disk is never full");
    };
    assert_eq!(refused, SendFailure::Call(CallError::DiskFull));
    consume(&node, &queue, accepted).await;
    disk.set_capacity(None);
    let send = async || try_send(&node, &queue, vec![large()]).await.map_err(retry);
    let sent = Wait::for_secs(60).every_ms(1_000).poll(send).await;
    sent.expect("sends come back without a restart");
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn purge_and_delete_are_points_in_time() {
    let (node, queue) = start_with_queue().await;
    send(&node, &queue, vec![message(1)]).await;
    node.purge_queue(queue.descriptor.id).await.expect("purged");
    send(&node, &queue, vec![message(2)]).await;
    assert_eq!(bodies(&node.received(&queue, up_to(10)).await), [2]);
    let refused = node.purge_queue(queue.descriptor.id).await;
    assert!(matches!(
        refused,
        Err(ControlError::Refused(PurgeQueueError::InProgress { .. }))
    ));
    node.delete_queue(queue.descriptor.id)
        .await
        .expect("deleted");
    let sent = try_send(&node, &queue, vec![message(3)]).await;
    assert_eq!(sent.unwrap_err(), SendFailure::Call(CallError::QueueGone));
    assert_eq!(
        node.read_queue(TenantId::DEFAULT, "q")
            .await
            .expect("answered"),
        None
    );
    let refused = node.create_queue(new_queue(TenantId::DEFAULT, "q")).await;
    assert!(matches!(
        refused,
        Err(ControlError::Refused(
            CreateQueueError::DeletedRecently { .. }
        ))
    ));
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn attributes_reach_the_partition_before_the_answer() {
    let (node, queue) = start_with_queue().await;
    send(&node, &queue, vec![message(1)]).await;
    let attributes = Attributes {
        visibility_timeout_ms: Some(1_000),
        ..Attributes::default()
    };
    let change = SetAttributes {
        queue: queue.descriptor.id,
        attributes,
    };
    node.set_attributes(change).await.expect("set");
    assert_eq!(node.received(&queue, up_to(1)).await.len(), 1);
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    assert_eq!(node.received(&queue, up_to(1)).await.len(), 1);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_handle_of_another_queue_is_refused() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let (one, other) = (
        queue(&node, "one", false).await,
        queue(&node, "other", false).await,
    );
    send(&node, &one, vec![message(1)]).await;
    let received = node.received(&one, up_to(1)).await;
    let handle = received[0].receipt_handle.as_str();
    assert_eq!(
        node.delete(&other, &[handle, "garbage"]).await,
        [Err(HandleError::Invalid), Err(HandleError::Invalid)]
    );
    assert_eq!(node.delete(&one, &[handle]).await, [Ok(())]);
    node.stop().await;
}

//! Nodes that run out of memory for message bodies, for state or for long polls.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{
    BodyMemory, CallError, ConditionKind, Node, Outgoing, ReceiveError, ReceiveRequest, SendFailure,
};
use hikyaku_metadata::{Attributes, CreateQueue, QueueRecord, TenantId};
use tokio::time::{sleep, timeout};

use super::health::reporters;
use super::support::{
    Expect, cluster_with, create_queue, delete_all, message, new_queue, ordered, queue, queue_with,
    send, start_with_queue, stop_all, try_send, up_to, waiting,
};

/// Sends to new message groups, and returns the first rejection.
async fn fill(node: &Node, queue: &QueueRecord) -> Option<SendFailure> {
    for group in 0..500 {
        let message = ordered(&format!("{group:0>120}"), 0);
        if let Err(rejected) = try_send(node, queue, vec![message]).await {
            return Some(rejected);
        }
        sleep(Duration::from_millis(50)).await;
    }
    None
}

async fn fifo_queue_of(node: &Node, tenant: TenantId) -> Arc<QueueRecord> {
    let create = CreateQueue {
        fifo: true,
        ..new_queue(tenant, "own.fifo")
    };
    create_queue(node, create).await
}

fn other_tenant() -> TenantId {
    TenantId::parse("111122223333").expect("twelve digits")
}

/// Each node has the small budget in turn, so that it is a follower's in most rounds.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tenant_that_fills_the_memory_budget_throttles_only_itself() {
    for small in 1..=3 {
        let nodes = cluster_with(|settings| {
            if settings.node == small {
                settings.memory_bytes = 512 << 10;
            }
        })
        .await;
        let node = &nodes[0];
        let flooded = fifo_queue_of(node, TenantId::DEFAULT).await;
        let quiet = fifo_queue_of(node, other_tenant()).await;
        let mut groups = (0..5_000).map(|group| ordered(&format!("{group:0>120}"), 0));
        let rejected = loop {
            let batch: Vec<_> = groups.by_ref().take(10).collect();
            assert!(!batch.is_empty(), "memory is bounded");
            if let Err(rejected) = try_send(node, &flooded, batch).await {
                break rejected;
            }
            sleep(Duration::from_millis(300)).await;
        };
        assert_eq!(rejected, SendFailure::Call(CallError::MemoryFull));
        send(node, &quiet, vec![ordered("quiet", 0)]).await;
        stop_all(&nodes).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn internal_queues_accept_sends_when_the_memory_budget_is_exceeded() {
    let nodes = cluster_with(|settings| settings.memory_bytes = 1).await;
    let node = &nodes[0];
    let orders = fifo_queue_of(node, TenantId::DEFAULT).await;
    let internal = fifo_queue_of(node, TenantId::SYSTEM).await;
    let rejected = fill(node, &orders).await;
    assert_eq!(rejected, Some(SendFailure::Call(CallError::MemoryFull)));
    sleep(Duration::from_secs(1)).await;
    send(node, &internal, vec![ordered("audit", 0)]).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn short_polls_are_throttled_while_messages_wait_for_memory() {
    let (node, queue) = start_with_queue().await;
    node.share_body_memory(BodyMemory::new(30_000, 30_000));
    for number in 0..40 {
        let large = Outgoing {
            body: vec![number; 7_000].into(),
            size_bytes: 7_000,
            ..message(number)
        };
        send(&node, &queue, vec![large]).await;
    }
    let polls = join_all((0..40).map(|_| node.receive(&queue, up_to(10)))).await;
    for poll in &polls {
        match poll {
            Ok(received) => assert!(!received.is_empty(), "the queue is not empty"),
            Err(ReceiveError::Call(CallError::Overloaded | CallError::NoRoom { .. })) => {}
            Err(other) => panic!("{other}"),
        }
    }
    drop(polls);
    for _ in 0..36 {
        assert_eq!(node.received(&queue, up_to(1)).await[0].receive_count, 1);
    }
    assert!(node.received(&queue, up_to(1)).await.is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn short_polls_that_lose_a_race_for_messages_are_not_throttled() {
    let (node, queue) = start_with_queue().await;
    send(&node, &queue, (0..10).map(message).collect()).await;
    let polls = join_all((0..40).map(|_| node.received(&queue, up_to(1)))).await;
    assert_eq!(polls.iter().filter(|it| it.is_empty()).count(), 30);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_that_cannot_be_parked_is_throttled() {
    let nodes = cluster_with(|settings| settings.limits.parked_polls = 2).await;
    let orders = queue(&nodes[0], "orders", false).await;
    let polls = join_all(nodes.iter().map(|node| node.receive(&orders, waiting(2)))).await;
    let errors: Vec<_> = polls.into_iter().filter_map(Result::err).collect();
    assert_eq!(errors, [ReceiveError::Call(CallError::Overloaded)]);
}

/// Each node has the small budget in turn, so that it is a follower's in most rounds.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_memory_budget_of_any_replica_throttles_sends() {
    const BUDGET_BYTES: usize = 64 << 10;
    for small in 0..3 {
        let nodes = cluster_with(|settings| {
            if settings.node == small as u64 + 1 {
                settings.memory_bytes = BUDGET_BYTES;
            }
        })
        .await;
        let (node, small) = (&nodes[0], &nodes[small]);
        let orders = queue(node, "orders.fifo", true).await;
        let rejected = fill(node, &orders).await;
        assert_eq!(rejected, Some(SendFailure::Call(CallError::MemoryFull)));
        assert!(small.state_bytes() < 2 * BUDGET_BYTES);
        let is_reported = || small.conditions().is_raised(ConditionKind::MemoryExhausted);
        sleep(Duration::from_secs(1)).await;
        assert!(is_reported());

        loop {
            let received = node.received(&orders, up_to(10)).await;
            if received.is_empty() {
                break;
            }
            delete_all(node, &orders, &received).await;
        }
        // Responses are remembered for retries this long.
        sleep(Duration::from_secs(45)).await;
        assert!(!is_reported());
        send(node, &orders, vec![ordered("again", 0)]).await;
        stop_all(&nodes).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_exhausted_memory_budget_shows_in_the_cluster_status() {
    let nodes = cluster_with(|settings| settings.memory_bytes = 64 << 10).await;
    let orders = queue(&nodes[0], "orders.fifo", true).await;
    assert_eq!(
        fill(&nodes[0], &orders).await,
        Some(SendFailure::Call(CallError::MemoryFull))
    );
    sleep(Duration::from_secs(1)).await;
    assert_eq!(
        reporters(&nodes[0], ConditionKind::MemoryExhausted).await,
        [1, 2, 3]
    );
}

/// The pusher of a webhook needs the size to reserve more for its next receive.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_reports_the_size_of_a_message_that_exceeds_its_estimate() {
    let (node, queue) = start_with_queue().await;
    let underestimated = Outgoing {
        body: vec![1; 3_000].into(),
        size_bytes: 1_000,
        ..message(1)
    };
    send(&node, &queue, vec![underestimated]).await;

    let error = node.receive_at_most(&queue, up_to(1), 2_000).await.err();

    assert!(
        matches!(
            error,
            Some(ReceiveError::Call(CallError::NoRoom { bytes: 3_000.. }))
        ),
        "{error:?}"
    );
    assert_eq!(node.received(&queue, waiting(5)).await[0].receive_count, 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn large_batches_that_lack_memory_do_not_delay_other_polls() {
    let (node, queue) = start_with_queue().await;
    let memory = BodyMemory::new(30_000, 30_000);
    node.share_body_memory(memory.clone());
    for number in 0..100 {
        let large = Outgoing {
            body: vec![number; 1_000].into(),
            size_bytes: 1_000,
            ..message(number)
        };
        send(&node, &queue, vec![large]).await;
    }
    // A few messages fit, but not a tenth of a large batch.
    let _occupied = memory.take(23_000).unwrap();
    let poll = async |max| {
        let request = ReceiveRequest { max, ..waiting(20) };
        node.received(&queue, request).await.len()
    };
    let polls = join_all([poll(100), poll(100), poll(1)]);
    let counts = timeout(Duration::from_secs(5), polls)
        .await
        .expect("no poll waits until it expires");
    assert!(!counts.contains(&0), "{counts:?}");
}

/// The probes keep reporting the backlog, so a poll that kept waiting would repeat its receive at every report.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn long_polls_of_a_wide_queue_end_when_their_tenant_is_throttled() {
    const POLLS: usize = 50;
    let throttled = ReceiveError::Call(CallError::MemoryFull);
    let nodes = cluster_with(|settings| settings.memory_bytes = 128 << 10).await;
    let node = &nodes[0];
    let attributes = Attributes {
        spread_width: Some(2),
        visibility_timeout_ms: Some(3_600_000),
        ..Attributes::default()
    };
    let backlog = queue_with(node, "backlog", false, attributes).await;
    for _ in 0..200 {
        send(node, &backlog, (0..10).map(message).collect()).await;
    }
    let filler = queue(node, "filler.fifo", true).await;
    assert!(fill(node, &filler).await.is_some());
    let mut is_throttled = false;
    for _ in 0..100 {
        is_throttled |= node.receive(&backlog, up_to(10)).await.err() == Some(throttled);
    }
    assert!(is_throttled);

    let polls = join_all((0..POLLS).map(|_| node.receive(&backlog, waiting(20)))).await;

    let errors: Vec<_> = polls.into_iter().filter_map(Result::err).collect();
    assert!(errors.iter().all(|error| *error == throttled), "{errors:?}");
    assert!(errors.len() > POLLS / 2, "{errors:?}");
}

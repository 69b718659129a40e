//! Receives that enlarge the state of a tenant that is throttled for memory.
//!
//! A message that waits takes almost no memory, so a backlog that fits into the budget can outgrow the budget many times
//! once it has been received.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{CallError, Node, Outgoing, ReceiveError, ReceiveRequest};
use hikyaku_metadata::{Attributes, QueueRecord, RedriveTarget};
use hikyaku_queue::QueueOptions;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::NodeBuilder;
use tokio::time::sleep;

use super::support::{large_batches, message, ordered, queue_with, send, start_ready, up_to};

const BUDGET_BYTES: usize = 1 << 20;
const BATCH: u16 = 200;
const BATCHES: usize = 150;
const PAUSE: Duration = Duration::from_secs(1);
const HOLD_MS: u64 = 3_600_000;

/// A node whose queue `orders` has a large backlog.
struct Scene {
    node: Arc<Node>,
    orders: Arc<QueueRecord>,
}

impl Scene {
    /// A message of `orders` becomes a dead letter at its second receive.
    async fn start(fifo: bool) -> Self {
        let mut builder = NodeBuilder::standalone(&Arc::new(SimDisk::new(1)));
        builder.settings.memory_bytes = BUDGET_BYTES;
        let node = start_ready(builder).await;
        let suffix = if fifo { ".fifo" } else { "" };
        let dead_letters = format!("dead{suffix}");
        queue_with(&node, &dead_letters, fifo, Attributes::default()).await;
        let mut attributes = large_batches(BATCH);
        attributes.redrive_target = Some(Some(RedriveTarget {
            queue: dead_letters,
            max_receive_count: 1,
        }));
        if fifo {
            let window = Some("1".into());
            attributes.tagged.set(QueueOptions::DEDUPLICATION, window);
        }
        let orders = queue_with(&node, &format!("orders{suffix}"), fifo, attributes).await;
        for batch in 0..BATCHES {
            let outgoing = |position| match fifo {
                true => Outgoing {
                    deduplication_id: Some(format!("{batch}-{position}")),
                    ..ordered("group", 0)
                },
                false => message(0),
            };
            send(&node, &orders, (0..BATCH).map(outgoing).collect()).await;
            sleep(PAUSE).await;
        }
        Self { node, orders }
    }

    /// The number of received messages, which is 0 if the receive is throttled.
    async fn receive(&self, visibility_timeout_ms: u64) -> usize {
        let request = ReceiveRequest {
            visibility_timeout_ms: Some(visibility_timeout_ms),
            ..up_to(BATCH)
        };
        match self.node.receive(&self.orders, request).await {
            Err(ReceiveError::Call(CallError::MemoryFull)) => 0,
            received => received.expect("received").len(),
        }
    }

    async fn assert_that_slow_receives_keep_the_budget(self, visibility_timeout_ms: u64) {
        for _ in 0..2 * BATCHES {
            self.receive(visibility_timeout_ms).await;
            sleep(PAUSE).await;
        }
        assert!(self.node.is_short_of_memory());
        let state_bytes = self.node.state_bytes();
        assert!(state_bytes < BUDGET_BYTES, "{state_bytes}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn one_receive_per_second_does_not_exceed_the_budget() {
    let scene = Scene::start(false).await;
    scene
        .assert_that_slow_receives_keep_the_budget(HOLD_MS)
        .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn dead_letters_do_not_exceed_the_budget() {
    let scene = Scene::start(false).await;
    scene.assert_that_slow_receives_keep_the_budget(0).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn fifo_dead_letters_do_not_exceed_the_budget() {
    let scene = Scene::start(true).await;
    scene.assert_that_slow_receives_keep_the_budget(0).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn concurrent_receives_of_a_throttled_tenant_get_small_batches() {
    const RECEIVES: usize = 30;
    let scene = Scene::start(false).await;
    while !scene.node.is_short_of_memory() {
        assert_eq!(scene.receive(HOLD_MS).await, usize::from(BATCH));
        sleep(PAUSE).await;
    }

    let batches = join_all((0..RECEIVES).map(|_| scene.receive(HOLD_MS))).await;

    let received: usize = batches.iter().sum();
    assert!(received < 1_000, "{batches:?}");
}

/// The messages are in flight only once, but the response to each receive is kept for a retry.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn receiving_the_same_messages_again_and_again_is_throttled() {
    const RECEIVES: usize = 1_000;
    let mut scene = Scene::start(false).await;
    scene.orders = queue_with(&scene.node, "same", false, large_batches(BATCH)).await;
    send(&scene.node, &scene.orders, vec![message(0); BATCH.into()]).await;

    for _ in 0..RECEIVES {
        scene.receive(0).await;
        sleep(Duration::from_millis(10)).await;
    }

    // The first MiB of a tenant's responses is free, and the allowance is another MiB.
    let state_bytes = scene.node.state_bytes();
    assert!(state_bytes < 3 << 20, "{state_bytes}");
}

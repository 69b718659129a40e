//! Timers and move tasks of a tenant that is throttled for memory.
//!
//! A message takes more memory once it has become due or been moved.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{CallError, Node, Outgoing, ReceiveError};
use hikyaku_metadata::{QueueRecord, RedriveTarget, StartMoveTask};
use hikyaku_queue::{MoveTaskId, QueueOptions};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::NodeBuilder;
use tokio::time::sleep;

use super::support::{delete_all, large_batches, message, queue_with, send, start_ready, up_to};

const BUDGET_BYTES: usize = 1 << 20;
const BATCH: u16 = 200;
const MESSAGES: usize = 12_000;
const PAUSE: Duration = Duration::from_secs(1);

/// Longer than it takes to send all messages.
const DELAY_SECONDS: u32 = 1_000;

/// A node with the queue `orders` and its dead-letter queue.
struct Scene {
    node: Arc<Node>,
    orders: Arc<QueueRecord>,
    dead_letters: Arc<QueueRecord>,
}

impl Scene {
    async fn start() -> Self {
        let mut builder = NodeBuilder::standalone(&Arc::new(SimDisk::new(1)));
        builder.settings.memory_bytes = BUDGET_BYTES;
        let node = start_ready(builder).await;
        let dead_letters = queue_with(&node, "dead", false, large_batches(BATCH)).await;
        let mut attributes = large_batches(BATCH);
        attributes.redrive_target = Some(Some(RedriveTarget {
            queue: "dead".to_owned(),
            max_receive_count: 1,
        }));
        let options = &mut attributes.tagged;
        options.set(QueueOptions::MAXIMUM_DELAY, Some("86400".into()));
        let orders = queue_with(&node, "orders", false, attributes).await;
        Self {
            node,
            orders,
            dead_letters,
        }
    }

    async fn fill(&self, queue: &QueueRecord, outgoing: Outgoing) {
        for _ in 0..MESSAGES / usize::from(BATCH) {
            send(&self.node, queue, vec![outgoing.clone(); BATCH.into()]).await;
            sleep(PAUSE).await;
        }
    }

    /// Waits until all messages could have arrived in `orders`, and then consumes them.
    async fn assert_that_messages_wait_for_memory(&self) {
        let queue = &self.orders;
        sleep(Duration::from_secs((2 * DELAY_SECONDS).into())).await;
        assert!(self.node.is_short_of_memory());
        let state_bytes = self.node.state_bytes();
        assert!(state_bytes < BUDGET_BYTES, "{state_bytes}");

        let mut deleted = 0;
        for _ in 0..2 * MESSAGES / usize::from(BATCH) {
            match self.node.receive(queue, up_to(BATCH)).await {
                Err(ReceiveError::Call(CallError::MemoryFull)) => {}
                received => {
                    let received = received.expect("received");
                    if !received.is_empty() {
                        delete_all(&self.node, queue, &received).await;
                    }
                    deleted += received.len();
                }
            }
            sleep(PAUSE).await;
        }
        assert_eq!(deleted, MESSAGES);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn scheduled_messages_that_are_due_wait_for_memory() {
    let scene = Scene::start().await;
    let scheduled = Outgoing {
        delay_ms: Some(u64::from(DELAY_SECONDS) * 1_000),
        ..message(0)
    };
    scene.fill(&scene.orders, scheduled).await;
    scene.assert_that_messages_wait_for_memory().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_move_task_waits_for_memory_to_move_messages_that_were_sent_directly() {
    let scene = Scene::start().await;
    scene.fill(&scene.dead_letters, message(0)).await;
    let task = StartMoveTask {
        queue: scene.dead_letters.descriptor.id,
        task: MoveTaskId(1),
        destination: Some(scene.orders.descriptor.id),
        rate: None,
        to_move: MESSAGES as u64,
    };
    scene.node.start_move_task(task).await.expect("started");
    scene.assert_that_messages_wait_for_memory().await;
}

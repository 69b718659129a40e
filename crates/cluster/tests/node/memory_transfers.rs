//! Timers and move tasks of a tenant that is throttled for memory.
//!
//! A message takes more memory once it has become due or been moved.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{CallError, Node, Outgoing, ReceiveError};
use hikyaku_metadata::{Attributes, QueueRecord, RedriveTarget, StartMoveTask};
use hikyaku_queue::{MoveTaskId, QueueOptions};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::NodeBuilder;
use tokio::time::sleep;

use super::support::{
    Expect, delete_all, large_batches, message, partition_of, queue_with, send, start_ready, up_to,
};

const BUDGET_BYTES: usize = 1 << 20;
const BATCH: u16 = 200;
const MESSAGES: usize = 12_000;
/// So many messages with a time to live almost fill the share of a tenant.
const EXPIRING: usize = 7_800;
const PAUSE: Duration = Duration::from_secs(1);

/// Longer than it takes to send all messages.
const DELAY_SECONDS: u32 = 1_000;

fn long_delays() -> Attributes {
    let mut attributes = large_batches(BATCH);
    let options = &mut attributes.tagged;
    options.set(QueueOptions::MAXIMUM_DELAY, Some("86400".into()));
    attributes
}

fn scheduled() -> Outgoing {
    Outgoing {
        delay_ms: Some(u64::from(DELAY_SECONDS) * 1_000),
        ..message(0)
    }
}

/// Creates a queue and its dead-letter queue, which also gets the expired messages.
async fn queue_with_dead_letters(node: &Node, name: &str) -> (Arc<QueueRecord>, Arc<QueueRecord>) {
    let dead = format!("{name}-dead");
    let dead_letters = queue_with(node, &dead, false, large_batches(BATCH)).await;
    let mut attributes = long_delays();
    attributes.redrive_target = Some(Some(RedriveTarget {
        queue: dead,
        max_receive_count: 1,
    }));
    let options = &mut attributes.tagged;
    options.set(QueueOptions::ON_EXPIRY, Some("DeadLetter".into()));
    let queue = queue_with(node, name, false, attributes).await;
    (queue, dead_letters)
}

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
        let (orders, dead_letters) = queue_with_dead_letters(&node, "orders").await;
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

    async fn fill_with_expiring(&self) {
        let mut expiring = message(0);
        expiring.options.ttl_seconds = Some(DELAY_SECONDS);
        for _ in 0..EXPIRING / usize::from(BATCH) {
            let batch = vec![expiring.clone(); BATCH.into()];
            send(&self.node, &self.orders, batch).await;
            sleep(PAUSE).await;
        }
    }

    /// Another queue and its dead-letter queue, in the partition of `orders`.
    async fn pair_beside_orders(&self) -> (Arc<QueueRecord>, Arc<QueueRecord>) {
        for number in 0..20 {
            let pair = queue_with_dead_letters(&self.node, &format!("other-{number}")).await;
            if partition_of(&pair.0) == partition_of(&self.orders) {
                return pair;
            }
        }
        panic!("no queue is in the partition of `orders`");
    }

    /// Waits until all messages could have arrived in `orders`, and then consumes them.
    async fn assert_that_messages_wait_for_memory(&self) {
        self.assert_that_the_state_stays_below(BUDGET_BYTES).await;
        let receives = 2 * MESSAGES / usize::from(BATCH);
        assert_eq!(self.consume(&self.orders, receives).await, MESSAGES);
    }

    /// Waits until all timers could have run.
    async fn assert_that_the_state_stays_below(&self, bytes: usize) {
        sleep(Duration::from_secs((2 * DELAY_SECONDS).into())).await;
        assert!(self.node.is_short_of_memory());
        let state_bytes = self.node.state_bytes();
        assert!(state_bytes < bytes, "{state_bytes}");
    }

    /// Deletes what so many receives return, and returns the number of messages.
    async fn consume(&self, queue: &QueueRecord, receives: usize) -> usize {
        let mut deleted = 0;
        for _ in 0..receives {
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
        deleted
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn scheduled_messages_that_are_due_wait_for_memory() {
    let scene = Scene::start().await;
    scene.fill(&scene.orders, scheduled()).await;
    scene.assert_that_messages_wait_for_memory().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn due_messages_of_many_short_queues_wait_for_memory() {
    const PER_QUEUE: usize = 100;
    const QUEUES: usize = 90;
    let scene = Scene::start().await;
    let mut queues = Vec::new();
    for number in 0..QUEUES {
        let queue = queue_with(&scene.node, &format!("q{number}"), false, long_delays()).await;
        send(&scene.node, &queue, vec![scheduled(); PER_QUEUE]).await;
        queues.push(queue);
        sleep(PAUSE).await;
    }

    // A few empty queues per partition still get their messages, which is a tenth of so small a budget.
    scene
        .assert_that_the_state_stays_below(BUDGET_BYTES * 9 / 8)
        .await;

    // The paused queues come first. The unconsumed messages of the other queues must not block them.
    for queue in queues.iter().rev() {
        assert_eq!(scene.consume(queue, 10).await, PER_QUEUE);
    }
}

/// The queue itself never holds many due messages, because they soon leave for its dead-letter queue.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn due_messages_that_expire_into_a_dead_letter_queue_wait_for_memory() {
    let scene = Scene::start().await;
    let mut expiring = scheduled();
    expiring.options.ttl_seconds = Some(1);
    scene.fill(&scene.orders, expiring).await;

    scene.assert_that_the_state_stays_below(BUDGET_BYTES).await;

    let source = scene.node.counts(&scene.orders).await.expect("counted");
    let dead = scene
        .node
        .counts(&scene.dead_letters)
        .await
        .expect("counted");
    assert_eq!(
        source.visible + source.delayed + dead.visible,
        MESSAGES as u64
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn expired_messages_wait_for_memory_to_become_dead_letters() {
    let scene = Scene::start().await;
    scene.fill_with_expiring().await;

    scene.assert_that_the_state_stays_below(BUDGET_BYTES).await;

    let deleted = scene
        .consume(&scene.dead_letters, 2 * EXPIRING / usize::from(BATCH))
        .await;
    assert_eq!(deleted, EXPIRING);
}

/// Each delete makes room for several new dead letters, so the queue grows although its consumer deletes everything.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_consumer_is_not_throttled_for_the_dead_letters_that_expiry_adds() {
    let scene = Scene::start().await;
    scene.fill_with_expiring().await;
    scene.assert_that_the_state_stays_below(BUDGET_BYTES).await;

    for _ in 0..150 {
        let received = scene.node.received(&scene.dead_letters, up_to(10)).await;
        assert_eq!(received.len(), 10);
        delete_all(&scene.node, &scene.dead_letters, &received).await;
        sleep(Duration::from_millis(20)).await;
    }
}

/// One command would both add the due message and move the expired message, and nobody receives from their queue.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_due_message_does_not_keep_an_expired_message_from_an_empty_dead_letter_queue() {
    let scene = Scene::start().await;
    let (mixed, dead_letters) = scene.pair_beside_orders().await;
    let mut expiring = message(0);
    expiring.options.ttl_seconds = Some(2 * DELAY_SECONDS);
    let due = Outgoing {
        delay_ms: Some(u64::from(2 * DELAY_SECONDS - 10) * 1_000),
        ..message(1)
    };
    send(&scene.node, &mixed, vec![expiring, due]).await;
    scene.fill_with_expiring().await;

    scene.assert_that_the_state_stays_below(BUDGET_BYTES).await;

    assert_eq!(scene.consume(&dead_letters, 1).await, 1);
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

//! Receives that enlarge the checkpoint of a full disk.
//!
//! Messages that wait take almost no room in a checkpoint, so the disk's reserve does not provide for their records once
//! they have been received. Only a checkpoint frees the disk.

use std::iter::repeat_n;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hikyaku_cluster::extension::Request;
use hikyaku_cluster::{CallError, Node, Outgoing, ReceiveError, ReceiveRequest, Received};
use hikyaku_metadata::{Attributes, QueueRecord, RedriveTarget};
use hikyaku_queue::{Deliver, Operation, PartitionId, QueueOptions, Reply, SendMessage};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::NodeBuilder;
use hikyaku_test_support::wait::{Wait, retry};
use tokio::time::{Instant, sleep, sleep_until};

use super::support::{
    consume, delete_all, large_batches, message, queue, queue_with, send, start_ready, try_send,
    up_to,
};

const BATCH: u16 = 100;
const PAUSE: Duration = Duration::from_millis(500);
const DRAIN_PAUSE: Duration = Duration::from_millis(100);
const HOLD: Duration = Duration::from_mins(10);

struct Setup {
    /// What the disk has left once `orders` has its first messages.
    free_bytes: u64,
    min_free_bytes: u64,
    /// They enter `orders` before the messages that fill the disk.
    first_messages: Vec<Outgoing>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            free_bytes: 2 << 20,
            min_free_bytes: 256 << 10,
            first_messages: Vec::new(),
        }
    }
}

/// A node whose disk is full of the tiny messages of `orders`.
struct Scene {
    node: Arc<Node>,
    disk: Arc<SimDisk>,
    orders: Arc<QueueRecord>,
    dead_letters: Arc<QueueRecord>,
    /// Has one message.
    other: Arc<QueueRecord>,
    stored: usize,
}

impl Scene {
    /// `adjust` changes the attributes of `orders`.
    async fn start(adjust: impl FnOnce(&mut Attributes)) -> Self {
        Self::start_with(adjust, Setup::default()).await
    }

    async fn start_with(adjust: impl FnOnce(&mut Attributes), setup: Setup) -> Self {
        let disk = Arc::new(SimDisk::new(1));
        let mut builder = NodeBuilder::standalone(&disk);
        builder.log.min_free_bytes = setup.min_free_bytes;
        let node = start_ready(builder).await;
        let dead_letters = queue_with(&node, "dead", false, large_batches(BATCH)).await;
        let mut attributes = large_batches(BATCH);
        adjust(&mut attributes);
        let orders = queue_with(&node, "orders", false, attributes).await;
        let other = queue(&node, "other", false).await;
        send(&node, &other, vec![message(1)]).await;
        for batch in setup.first_messages.chunks(BATCH.into()) {
            send(&node, &orders, batch.to_vec()).await;
        }

        disk.set_capacity(Some(disk.used_bytes() + setup.free_bytes));
        let batch = vec![message(0); BATCH.into()];
        let mut stored = setup.first_messages.len();
        while try_send(&node, &orders, batch.clone()).await.is_ok() {
            stored += batch.len();
            sleep(PAUSE).await;
        }
        assert!(stored > 20_000, "{stored}");
        Self {
            node,
            disk,
            orders,
            dead_letters,
            other,
            stored,
        }
    }

    /// `orders` also has scheduled messages, which are due so long after the function returns.
    async fn at_first_due_message(due_after: impl Iterator<Item = Duration>) -> Self {
        const FIRST_DUE: Duration = Duration::from_mins(20);
        let scheduled = due_after.map(|after| Outgoing {
            delay_ms: Some((FIRST_DUE + after).as_millis() as u64),
            ..message(0)
        });
        let allow_long_delays = |attributes: &mut Attributes| {
            let options = &mut attributes.tagged;
            options.set(QueueOptions::MAXIMUM_DELAY, Some("86400".into()));
        };
        let first_due_at = Instant::now() + FIRST_DUE;
        let setup = Setup {
            first_messages: scheduled.collect(),
            ..Setup::default()
        };
        let scene = Self::start_with(allow_long_delays, setup).await;
        sleep_until(first_due_at).await;
        scene
    }

    /// `None` if the receive is throttled.
    async fn receive(&self, queue: &QueueRecord, request: ReceiveRequest) -> Option<Vec<Received>> {
        match self.node.receive(queue, request).await {
            Err(ReceiveError::Call(CallError::DiskFull)) => None,
            received => Some(received.expect("received")),
        }
    }

    /// Tries to receive all of `orders` twice.
    async fn receive_without_deleting(&self, request: ReceiveRequest) {
        for _ in 0..2 * self.stored / usize::from(BATCH) {
            self.receive(&self.orders, request.clone()).await;
            sleep(PAUSE).await;
        }
    }

    async fn assert_that_consumers_free_the_disk(self) {
        consume(&self.node, &self.other, 1).await;
        sleep(HOLD).await;
        let mut deleted = 0;
        for _ in 0..20_000 {
            for queue in [&self.dead_letters, &self.orders] {
                let received = self.receive(queue, up_to(BATCH)).await.unwrap_or_default();
                if !received.is_empty() {
                    delete_all(&self.node, queue, &received).await;
                }
                deleted += received.len();
            }
            if deleted == self.stored {
                break;
            }
            sleep(DRAIN_PAUSE).await;
        }
        assert_eq!(deleted, self.stored);
        let send = async || {
            try_send(&self.node, &self.other, vec![message(0)])
                .await
                .map_err(retry)
        };
        let recovery = Wait::for_secs(120).every_ms(1_000);
        recovery.poll(send).await.expect("sends come back");
        self.node.stop().await;
    }
}

fn hiding_for(timeout: Duration) -> ReceiveRequest {
    ReceiveRequest {
        visibility_timeout_ms: Some(timeout.as_millis() as u64),
        ..up_to(BATCH)
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_responses_of_a_fast_drain_leave_room_for_a_checkpoint() {
    let scene = Scene::start(|_| {}).await;
    scene.assert_that_consumers_free_the_disk().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn messages_in_flight_leave_room_for_a_checkpoint() {
    let scene = Scene::start(|_| {}).await;
    scene.receive_without_deleting(hiding_for(HOLD)).await;
    scene.assert_that_consumers_free_the_disk().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn concurrent_receives_share_one_allowance() {
    const RECEIVES: usize = 100;
    let scene = Scene::start(|_| {}).await;
    let receives = (0..RECEIVES).map(|_| scene.receive(&scene.orders, hiding_for(HOLD)));
    let batches = join_all(receives).await;
    let held: usize = batches.iter().flatten().map(Vec::len).sum();
    // The allowance is 1,024 messages, and each receive may take 10 more.
    assert!((1_024..=1_024 + 10 * RECEIVES).contains(&held), "{held}");
    scene.assert_that_consumers_free_the_disk().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn dead_letters_leave_room_for_a_checkpoint() {
    let scene = Scene::start(|attributes| {
        attributes.redrive_target = Some(Some(RedriveTarget {
            queue: "dead".to_owned(),
            max_receive_count: 1,
        }));
    });
    let scene = scene.await;
    scene
        .receive_without_deleting(hiding_for(Duration::ZERO))
        .await;
    scene.assert_that_consumers_free_the_disk().await;
}

/// A due message must not renew the allowance of a queue that has many messages in flight.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn messages_in_flight_leave_room_for_a_checkpoint_while_messages_become_due() {
    let scene = Scene::at_first_due_message((0..300).map(Duration::from_secs)).await;
    scene.receive_without_deleting(hiding_for(HOLD)).await;
    scene.assert_that_consumers_free_the_disk().await;
}

/// The allowance for receives counts from the first receive, and so comes on top of the due messages.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn messages_in_flight_leave_room_for_a_checkpoint_after_many_messages_became_due() {
    let scene = Scene::at_first_due_message(repeat_n(Duration::ZERO, 1_500)).await;
    sleep(Duration::from_mins(1)).await;
    scene.receive_without_deleting(hiding_for(HOLD)).await;
    scene.assert_that_consumers_free_the_disk().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_consumer_is_not_throttled_for_the_dead_letters_that_expiry_adds() {
    const EXPIRING: usize = 12_000;
    const TTL_SECONDS: u32 = 1_200;
    let dead_letter_on_expiry = |attributes: &mut Attributes| {
        attributes.redrive_target = Some(Some(RedriveTarget {
            queue: "dead".to_owned(),
            max_receive_count: 1,
        }));
        let options = &mut attributes.tagged;
        options.set(QueueOptions::ON_EXPIRY, Some("DeadLetter".into()));
    };
    let mut expiring = message(0);
    expiring.options.ttl_seconds = Some(TTL_SECONDS);
    let setup = Setup {
        free_bytes: 7 << 20,
        // The allowance is then several times the dead letters of one command.
        min_free_bytes: 4 << 20,
        first_messages: vec![expiring; EXPIRING],
    };
    let scene = Scene::start_with(dead_letter_on_expiry, setup).await;
    let poll = ReceiveRequest {
        wait: Duration::from_secs(20),
        ..up_to(10)
    };

    let mut deleted = 0;
    for _ in 0..EXPIRING {
        let received = scene.receive(&scene.dead_letters, poll.clone()).await;
        let received = received.expect("the receive is not throttled");
        if !received.is_empty() {
            delete_all(&scene.node, &scene.dead_letters, &received).await;
        }
        deleted += received.len();
        if deleted == EXPIRING {
            break;
        }
        sleep(DRAIN_PAUSE).await;
    }
    assert_eq!(deleted, EXPIRING);
}

/// A batch for several partitions advances only if the partitions that have their part confirm it.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_repeated_delivery_is_confirmed_without_room() {
    let disk = Arc::new(SimDisk::new(1));
    let node = start_ready(NodeBuilder::standalone(&disk)).await;
    let orders = queue(&node, "orders", false).await;
    let deliver = async |number: u64| {
        let item = SendMessage {
            id: message(0).id,
            size_bytes: 1,
            delay_ms: None,
            message_group: None,
            deduplication_id: None,
            options: Default::default(),
        };
        let operation = Operation::Deliver(Deliver {
            source: PartitionId(1),
            messages: vec![(number, item)],
            capacity: None,
            after: None,
            split: None,
            pasts: Default::default(),
        });
        let request = Request {
            bodies: vec![Bytes::from_static(b"x")],
            ..node.request(&orders, orders.descriptor.spread[0], operation)
        };
        let response = node.router().call(&request).await;
        response.map(|response| response.reply)
    };
    assert_eq!(deliver(1).await, Ok(Reply::Delivered { inserted: 1 }));

    disk.set_capacity(Some(disk.used_bytes()));
    sleep(Duration::from_secs(5)).await;

    assert_eq!(deliver(2).await, Err(CallError::DiskFull));
    assert_eq!(deliver(1).await, Ok(Reply::Delivered { inserted: 0 }));
}

/// At its rate limit, a queue has nothing to hand out when the poll arrives.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn polls_that_had_to_wait_leave_room_for_a_checkpoint() {
    let scene = Scene::start(|attributes| {
        attributes
            .tagged
            .set(QueueOptions::RATE, Some("100/1".into()));
    });
    let scene = scene.await;
    let poll = ReceiveRequest {
        wait: Duration::from_secs(20),
        ..hiding_for(HOLD)
    };
    let mut held = 0;
    while let Some(received) = scene.receive(&scene.orders, poll.clone()).await {
        held += received.len();
        assert!(!received.is_empty() && held < 2_000, "{held}");
    }
    scene.assert_that_consumers_free_the_disk().await;
}

/// A receive adds far more to the state than to the log, so it does not bring the disk closer to full by itself.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn receives_just_before_the_disk_fills_leave_room_for_a_checkpoint() {
    let scene = Scene::start(|_| {}).await;
    scene
        .disk
        .set_capacity(Some(scene.disk.used_bytes() + (512 << 10)));
    sleep(Duration::from_secs(5)).await;
    assert!(
        !scene
            .node
            .disk_space()
            .expect("a storage node")
            .refuses_sends()
    );
    scene.receive_without_deleting(hiding_for(HOLD)).await;
    scene.assert_that_consumers_free_the_disk().await;
}

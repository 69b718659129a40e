//! Receives that wait because their partition has an outdated descriptor of the dead-letter queue.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{Node, PartitionHandle};
use hikyaku_metadata::{Attributes, QueueRecord, RedriveTarget};
use hikyaku_queue::{Descriptor, Operation, PartitionId, QueueOptions};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::NodeBuilder;
use tokio::time::{Instant, sleep};

use super::support::{
    Expect, command, hosted, message, partition_of, queue, queue_with, read_queue,
    receive_operation, send, spawn_long_poll, start_ready, waiting,
};

struct Scene {
    node: Arc<Node>,
    source: Arc<QueueRecord>,
    dead: Arc<QueueRecord>,
    partition: PartitionHandle,
}

impl Scene {
    /// The partition's descriptor of the dead-letter queue excludes the partition, and the metadata has no newer one.
    async fn start(builder: NodeBuilder, keeps_expired: bool) -> Self {
        let node = start_ready(builder).await;
        queue(&node, "dead", false).await;
        let target = RedriveTarget {
            queue: "dead".to_owned(),
            max_receive_count: 1,
        };
        let mut attributes = Attributes {
            redrive_target: Some(Some(target)),
            ..Attributes::default()
        };
        let on_expiry = Some("DeadLetter".into());
        attributes
            .tagged
            .set(QueueOptions::ON_EXPIRY, on_expiry.filter(|_| keeps_expired));
        let source = queue_with(&node, "source", false, attributes).await;
        let scene = Self {
            dead: read_queue(&node, "dead").await,
            partition: hosted(&node, partition_of(&source)),
            node,
            source,
        };
        scene.put_dead_letter_queue(100, PartitionId(999)).await;
        scene
    }

    async fn put_dead_letter_queue(&self, version: u64, home: PartitionId) {
        let descriptor = Descriptor {
            version,
            spread: vec![home],
            guests: Vec::new(),
            ..self.dead.descriptor.clone()
        };
        let operation = Operation::PutDescriptor(descriptor);
        let put = command(&self.dead, version.into(), operation);
        let answered = self
            .partition
            .submit(put, Vec::new(), None, None, false)
            .await;
        answered.expect("the descriptor is applied");
    }
}

fn builder() -> NodeBuilder {
    NodeBuilder::standalone(&Arc::new(SimDisk::new(1)))
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn long_polls_wait_for_the_descriptor_with_few_log_entries() {
    const POLLS: usize = 200;
    const ENTRIES_MAX: u64 = 100;
    let scene = Scene::start(builder(), false).await;
    let polls: Vec<_> = (0..POLLS)
        .map(|_| spawn_long_poll(&scene.node, &scene.source))
        .collect();
    sleep(Duration::from_secs(1)).await;
    let first_index = scene.partition.applied_index();

    send(&scene.node, &scene.source, vec![message(1)]).await;
    let mut applied = scene.partition.group().watch_applied();
    tokio::select! {
        () = sleep(Duration::from_secs(1)) => {}
        _ = applied.wait_for(|applied| applied.index > first_index + ENTRIES_MAX) => panic!("the polls flood the log"),
    }
    assert!(polls.iter().all(|poll| !poll.is_finished()));

    let home = partition_of(&scene.source);
    scene.put_dead_letter_queue(101, home).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(polls.iter().filter(|poll| poll.is_finished()).count(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn receives_that_wait_for_the_descriptor_leave_places_for_other_tenants() {
    const PLACES: usize = 16;
    let mut builder = builder();
    builder.settings.limits.calls = PLACES;
    let scene = Scene::start(builder, false).await;
    send(&scene.node, &scene.source, vec![message(1)]).await;

    let mut receives = Vec::new();
    for request_id in 0..PLACES as u128 {
        let receive = command(&scene.source, request_id, receive_operation(1));
        let partition = scene.partition.clone();
        receives.push(tokio::spawn(async move {
            partition
                .submit(receive, Vec::new(), None, None, false)
                .await
                .err()
        }));
        sleep(Duration::from_millis(2)).await;
    }

    let last = receives.pop().expect("there are receives");
    assert!(last.is_finished(), "one tenant holds every place");
    assert!(last.await.expect("the task ends").is_some());
    assert!(!receives[0].is_finished());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn timers_that_wait_for_the_descriptor_delay_no_other_queue() {
    let mut builder = builder();
    builder.settings.partitions = 1;
    let scene = Scene::start(builder, true).await;
    let mut attributes = Attributes::default();
    attributes
        .tagged
        .set(QueueOptions::MAXIMUM_DELAY, Some("3600".into()));
    let other = queue_with(&scene.node, "other", false, attributes).await;
    let started = Instant::now();
    let delays_ms = [901_000, 901_300, 901_600];
    for (number, delay_ms) in (2..).zip(delays_ms) {
        let mut delayed = message(number);
        delayed.delay_ms = Some(delay_ms);
        send(&scene.node, &other, vec![delayed]).await;
    }
    sleep(Duration::from_secs(895)).await;
    // The earlier descriptor has not lasted that long.
    scene.put_dead_letter_queue(1_000, PartitionId(999)).await;
    let mut expiring = message(1);
    expiring.options.ttl_seconds = Some(1);
    send(&scene.node, &scene.source, vec![expiring]).await;

    for delay_ms in delays_ms {
        let received = scene.node.received(&other, waiting(20)).await;
        assert_eq!(received.len(), 1);
        let lateness = started.elapsed() - Duration::from_millis(delay_ms);
        assert!(lateness < Duration::from_millis(200), "{lateness:?}");
    }
}

//! Receives and timers that wait because their partition lacks a current descriptor of the dead-letter queue.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{Node, PartitionHandle};
use hikyaku_metadata::{Attributes, QueueRecord, RedriveTarget};
use hikyaku_queue::{Descriptor, Operation, PartitionId, QueueId, QueueOptions};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::NodeBuilder;
use tokio::time::{Instant, sleep, sleep_until};

use super::support::{
    Expect, command, hosted, message, partition_of, queue, queue_with, read_queue,
    receive_operation, send, spawn_long_poll, start_ready, stop_all, waiting,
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
        let source = queue_with(&node, "source", false, source_attributes(keeps_expired)).await;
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
        self.put(&self.dead, descriptor).await;
    }

    /// Gives the partition a descriptor of the source with another dead-letter queue, as a metadata rollback leaves it.
    async fn redirect_source(&self, target: QueueId) {
        let mut descriptor = self.source.descriptor.clone();
        descriptor.version += 2_000;
        descriptor.redrive.as_mut().expect("has a policy").target = target;
        self.put(&self.source, descriptor).await;
    }

    async fn put(&self, queue: &QueueRecord, descriptor: Descriptor) {
        let request_id = descriptor.version.into();
        let put = command(queue, request_id, Operation::PutDescriptor(descriptor));
        let answered = self
            .partition
            .submit(put, Vec::new(), None, None, false)
            .await;
        answered.expect("the descriptor is applied");
    }
}

fn source_attributes(keeps_expired: bool) -> Attributes {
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
    attributes
}

async fn send_expiring(node: &Node, queue: &QueueRecord) {
    let mut expiring = message(1);
    expiring.options.ttl_seconds = Some(1);
    send(node, queue, vec![expiring]).await;
}

fn builder() -> NodeBuilder {
    NodeBuilder::standalone(&Arc::new(SimDisk::new(1)))
}

fn builder_with_one_partition() -> NodeBuilder {
    let mut builder = builder();
    builder.settings.partitions = 1;
    builder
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
    // A round of timers has room for 128 queues.
    const WAITING_QUEUES: usize = 130;
    let scene = Scene::start(builder_with_one_partition(), true).await;
    let mut attributes = Attributes::default();
    attributes
        .tagged
        .set(QueueOptions::MAXIMUM_DELAY, Some("3600".into()));
    attributes
        .tagged
        .set(QueueOptions::ON_EXPIRY, Some("Drop".into()));
    let other = queue_with(&scene.node, "other", false, attributes).await;
    let started = Instant::now();
    let delays_ms = [901_000, 901_300, 901_600];
    for (number, delay_ms) in (2..).zip(delays_ms) {
        let mut delayed = message(number);
        delayed.delay_ms = Some(delay_ms);
        send(&scene.node, &other, vec![delayed]).await;
    }
    let mut sources = Vec::new();
    for number in 0..WAITING_QUEUES {
        let name = format!("source-{number}");
        sources.push(queue_with(&scene.node, &name, false, source_attributes(true)).await);
    }
    sleep_until(started + Duration::from_secs(890)).await;
    // The earlier descriptor has not lasted that long.
    scene.put_dead_letter_queue(1_000, PartitionId(999)).await;
    for source in &sources {
        send_expiring(&scene.node, source).await;
    }

    for delay_ms in delays_ms {
        let received = scene.node.received(&other, waiting(20)).await;
        assert_eq!(received.len(), 1);
        let lateness = started.elapsed() - Duration::from_millis(delay_ms);
        assert!(lateness < Duration::from_millis(200), "{lateness:?}");
    }

    // Each clock has its own room in a round, and only an expiry shares the clock of the waiting timers.
    send_expiring(&scene.node, &other).await;
    sleep(Duration::from_millis(1_200)).await;
    let counts = scene.node.counts(&other).await.expect("counted");
    assert_eq!(counts.visible, 0);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn timers_wait_for_the_descriptor_without_log_entries() {
    let scene = Scene::start(builder(), true).await;
    send_expiring(&scene.node, &scene.source).await;
    sleep(Duration::from_secs(2)).await;
    let first_index = scene.partition.applied_index();
    sleep(Duration::from_secs(10)).await;
    let entries = scene.partition.applied_index() - first_index;
    assert!(entries <= 1, "{entries} entries");

    let home = partition_of(&scene.source);
    scene.put_dead_letter_queue(101, home).await;
    assert_eq!(scene.node.received(&scene.dead, waiting(2)).await.len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn timers_stop_waiting_for_a_dead_letter_queue_that_the_metadata_has_forgotten() {
    let scene = Scene::start(builder(), true).await;
    let forgotten = queue(&scene.node, "forgotten", false).await.descriptor.id;
    scene.node.delete_queue(forgotten).await.expect("deleted");
    sleep(Duration::from_mins(15)).await;
    scene.redirect_source(forgotten).await;

    send_expiring(&scene.node, &scene.source).await;
    sleep(Duration::from_secs(2)).await;
    let group = scene.partition.group();
    assert!(group.with_machine(|machine| machine.0.is_gone(forgotten)));
    assert_eq!(group.with_machine(|machine| machine.0.next_timer(0)), None);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_dead_letter_queue_that_the_metadata_recreates_gets_the_dead_letters() {
    let scene = Scene::start(builder_with_one_partition(), false).await;
    let lost = QueueId(scene.source.descriptor.id.0 + 1);
    scene.redirect_source(lost).await;
    send(&scene.node, &scene.source, vec![message(1)]).await;
    let poll = spawn_long_poll(&scene.node, &scene.source);
    sleep(Duration::from_secs(1)).await;

    let recreated = queue(&scene.node, "recreated", false).await;
    assert_eq!(recreated.descriptor.id, lost);
    sleep(Duration::from_secs(1)).await;
    assert!(poll.is_finished());
    sleep(Duration::from_mins(2)).await;
    let again = scene.node.received(&scene.source, waiting(1)).await;
    assert!(again.is_empty(), "delivered beyond maxReceiveCount");
    assert_eq!(scene.node.received(&recreated, waiting(1)).await.len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn no_new_queue_gets_the_id_of_a_lost_dead_letter_queue() {
    let disk = Arc::new(SimDisk::new(1));
    let scene = Scene::start(NodeBuilder::standalone(&disk), false).await;
    let lost = QueueId(scene.source.descriptor.id.0 + 1);
    scene.redirect_source(lost).await;
    // The metadata adopts the partitions' descriptors after a start, so their partitions have to exist.
    let home = partition_of(&scene.source);
    scene.put_dead_letter_queue(101, home).await;
    drop(scene.partition);
    stop_all([scene.node]).await;

    let node = start_ready(NodeBuilder::standalone(&disk)).await;
    let created = queue(&node, "new", false).await;
    assert!(created.descriptor.id > lost);
}

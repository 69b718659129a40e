//! Starting and stopping nodes, and steps that the tests of several modules take.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_cluster::{
    ApplyObserver, Node, NodeParts, NodeSettings, Outgoing, PartitionHandle, ReceiveError,
    ReceiveRequest, Received, SendFailure,
};
use hikyaku_metadata::{Attributes, CreateQueue, QueueRecord, TenantId};
use hikyaku_queue::{Command, MessageId, Operation, PartitionId, QueueOptions, RequestId, Sent};
use hikyaku_raft::RaftNode;
use hikyaku_records::Records;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NoBootstrap, NodeBuilder, Wires, address};
use hikyaku_test_support::wait::until;
use tokio::task::JoinHandle;

/// Starts the founders, one for each disk. They are not ready yet.
pub async fn start_founders(
    wires: &Wires,
    disks: &[Arc<SimDisk>],
    adjust: impl Fn(NodeBuilder) -> NodeBuilder,
) -> Vec<Arc<Node>> {
    let mut nodes = Vec::new();
    for (disk, node) in disks.iter().zip(1..) {
        let builder = adjust(NodeBuilder::founder(wires, node, disk));
        nodes.push(builder.start().await);
    }
    nodes
}

/// Three ready nodes with adjusted settings.
pub async fn cluster_with(adjust: impl Fn(&mut NodeSettings)) -> Vec<Arc<Node>> {
    let adjusted = |mut builder: NodeBuilder| {
        adjust(&mut builder.settings);
        builder
    };
    let nodes = start_founders(&Wires::default(), &disks(), adjusted).await;
    until("ready", || nodes.iter().all(|node| node.is_ready())).await;
    nodes
}

pub async fn stop_all(nodes: impl IntoIterator<Item = impl AsRef<Node>>) {
    for node in nodes {
        node.as_ref().stop().await;
    }
}

/// Closes the listener of a node, and stops it.
pub async fn lose(wires: &Wires, node: impl AsRef<Node>) {
    wires.unplug(node.as_ref().id());
    node.as_ref().stop().await;
}

pub async fn lose_all(wires: &Wires, nodes: impl IntoIterator<Item = Arc<Node>>) {
    for node in nodes {
        lose(wires, node).await;
    }
}

/// The replica of a partition on this node.
pub fn hosted(node: &Node, partition: PartitionId) -> PartitionHandle {
    node.router().partition(partition).expect("hosted")
}

/// The node that leads a partition, as far as the replica on `node` knows.
pub fn leader_of(node: &Node, partition: PartitionId) -> u64 {
    hosted(node, partition)
        .leadership()
        .leader_node
        .expect("elected")
}

/// The request for a standard queue without attributes and tags.
pub fn new_queue(tenant: TenantId, name: &str) -> CreateQueue {
    CreateQueue {
        tenant,
        name: name.to_owned(),
        fifo: false,
        attributes: Attributes::default(),
        tags: BTreeMap::new(),
    }
}

pub async fn create_queue(node: &Node, create: CreateQueue) -> Arc<QueueRecord> {
    let (tenant, name) = (create.tenant, create.name.clone());
    node.create_queue(create).await.expect("created");
    let found = node.find_queue(tenant, &name).await;
    found.expect("answered").expect("just created")
}

/// An existing queue of the default tenant, perhaps from the node's cache.
pub async fn find_queue(node: &Node, name: &str) -> Arc<QueueRecord> {
    let found = node.find_queue(TenantId::DEFAULT, name).await;
    found.expect("answered").expect("it exists")
}

/// The same, with all acknowledged changes.
pub async fn read_queue(node: &Node, name: &str) -> Arc<QueueRecord> {
    let read = node.read_queue(TenantId::DEFAULT, name).await;
    read.expect("answered").expect("it exists")
}

/// A command without a deadline.
pub fn command(queue: &QueueRecord, request_id: u128, operation: Operation) -> Command {
    Command {
        request_id: RequestId(request_id),
        not_after: u64::MAX,
        queue: queue.descriptor.id,
        descriptor_version: queue.descriptor.version,
        operation,
    }
}

pub fn receive_operation(max: u16) -> Operation {
    Operation::Receive {
        max,
        visibility_timeout_ms: None,
        attempt_id: None,
        limit: None,
    }
}

/// Starts a receive that waits for 20 seconds.
pub fn spawn_long_poll(
    node: &Arc<Node>,
    queue: &Arc<QueueRecord>,
) -> JoinHandle<Result<Vec<Received>, ReceiveError>> {
    let (node, queue) = (Arc::clone(node), Arc::clone(queue));
    tokio::spawn(async move { node.receive(&queue, waiting(20)).await })
}

pub fn handles(received: &[Received]) -> Vec<&str> {
    let messages = received.iter();
    messages.map(|message| &*message.receipt_handle).collect()
}

/// Deletes messages. Each delete has to succeed.
pub async fn delete_all(node: &Node, queue: &QueueRecord, received: &[Received]) {
    let deleted = node.delete(queue, &handles(received)).await;
    assert_eq!(deleted, vec![Ok(()); received.len()]);
}

/// Receives and deletes so many messages. Each step has to succeed.
pub async fn consume(node: &Node, queue: &QueueRecord, messages: usize) {
    let mut deleted = 0;
    while deleted < messages {
        let received = node.received(queue, up_to(10)).await;
        assert!(!received.is_empty(), "{deleted} of {messages} are there");
        delete_all(node, queue, &received).await;
        deleted += received.len();
    }
}

/// Receives until so many messages have come.
pub async fn receive_all(node: &Node, queue: &QueueRecord, messages: usize) -> BTreeSet<u8> {
    let mut seen = BTreeSet::new();
    while seen.len() < messages {
        let received = node.received(queue, waiting(10)).await;
        assert!(!received.is_empty(), "only {seen:?} are there");
        seen.extend(bodies(&received));
    }
    seen
}

/// What is left in a queue, each message once.
pub async fn drain(node: &Node, queue: &QueueRecord) -> Vec<u8> {
    let queue = find_queue(node, &queue.name).await;
    let mut seen = Vec::new();
    loop {
        let received = node.received(&queue, up_to(10)).await;
        if received.is_empty() {
            seen.sort_unstable();
            return seen;
        }
        seen.extend(bodies(&received));
    }
}

pub async fn cluster(wires: &Wires, disks: &[Arc<SimDisk>]) -> Vec<Arc<Node>> {
    let nodes = start_founders(wires, disks, |builder| builder).await;
    for node in &nodes {
        until("the node is ready", || node.is_ready()).await;
        // A node is ready before it has the first entries of the groups that other nodes bootstrap.
        let has_entries = || node.partitions().iter().all(|it| it.applied_index() > 0);
        until("its replicas have entries", has_entries).await;
    }
    nodes
}

pub fn disks() -> Vec<Arc<SimDisk>> {
    (1..=3).map(|seed| Arc::new(SimDisk::new(seed))).collect()
}

pub async fn start(disk: &Arc<SimDisk>) -> Arc<Node> {
    start_ready(NodeBuilder::standalone(disk)).await
}

pub fn records(node: &Arc<Node>) -> Arc<Records> {
    Records::start(Arc::clone(node))
}

/// Starts a node, and waits until it is ready.
pub async fn start_ready(builder: NodeBuilder) -> Arc<Node> {
    let node = builder.start().await;
    until("the node is ready", || node.is_ready()).await;
    node
}

/// Starts a storage node, and also returns its replicas.
pub async fn start_with_raft(
    builder: NodeBuilder,
    observer: Option<Arc<dyn ApplyObserver>>,
) -> (Arc<Node>, Arc<RaftNode>) {
    let (node, raft) = start_without_listener(builder, observer).await;
    let listening = raft.serve(address(node.id()), Arc::new(NoBootstrap));
    listening.await.expect("listens");
    (node, raft)
}

/// The same, but the node does not listen for peers yet.
pub async fn start_without_listener(
    builder: NodeBuilder,
    observer: Option<Arc<dyn ApplyObserver>>,
) -> (Arc<Node>, Arc<RaftNode>) {
    let raft = builder.open_replicas().expect("a storage node");
    let parts = NodeParts {
        peers: builder.peers,
        replicas: Some(Arc::clone(&raft)),
        clock: builder.clock,
        entropy: Arc::new(seeded::fill_bytes),
        processor: None,
        catalogue: builder.catalogue,
        time_notes: builder.time_notes,
        wrapping: builder.wrapping,
        observer,
    };
    let node = Node::start(builder.settings, parts).await.expect("starts");
    (node, raft)
}

/// Sends messages, and gives the first refusal.
pub async fn try_send(
    node: &Node,
    queue: &QueueRecord,
    messages: Vec<Outgoing>,
) -> Result<Vec<Sent>, SendFailure> {
    node.send(queue, messages).await.into_iter().collect()
}

/// Sends messages. All have to be accepted.
pub async fn send(node: &Node, queue: &QueueRecord, messages: Vec<Outgoing>) -> Vec<Sent> {
    try_send(node, queue, messages).await.expect("sent")
}

/// What has to succeed.
pub trait Expect {
    async fn received(&self, queue: &QueueRecord, request: ReceiveRequest) -> Vec<Received>;
}

impl Expect for Node {
    async fn received(&self, queue: &QueueRecord, request: ReceiveRequest) -> Vec<Received> {
        self.receive(queue, request).await.expect("received")
    }
}

pub async fn queue(node: &Node, name: &str, fifo: bool) -> Arc<QueueRecord> {
    queue_with(node, name, fifo, Attributes::default()).await
}

pub async fn queue_with(
    node: &Node,
    name: &str,
    fifo: bool,
    attributes: Attributes,
) -> Arc<QueueRecord> {
    let create = CreateQueue {
        fifo,
        attributes,
        ..new_queue(TenantId::DEFAULT, name)
    };
    create_queue(node, create).await
}

/// The attributes of a queue that takes batches of so many messages.
pub fn large_batches(batch_size: u16) -> Attributes {
    let mut attributes = Attributes::default();
    let size = Some(batch_size.to_string().into_bytes());
    attributes
        .tagged
        .set(QueueOptions::MAXIMUM_BATCH_SIZE, size);
    attributes
}

pub fn partition_of(queue: &QueueRecord) -> PartitionId {
    queue.descriptor.spread[0]
}

/// Creates two queues in different partitions, each with the message 1.
pub async fn two_queues(node: &Node) -> [Arc<QueueRecord>; 2] {
    until("the node is ready", || node.is_ready()).await;
    let first = queue(node, "first", false).await;
    for number in 0..20 {
        let other = queue(node, &format!("other-{number}"), false).await;
        if partition_of(&other) != partition_of(&first) {
            send(node, &first, vec![message(1)]).await;
            send(node, &other, vec![message(1)]).await;
            return [first, other];
        }
    }
    panic!("all queues are in one partition");
}

/// A node and a standard queue.
pub async fn start_with_queue() -> (Arc<Node>, Arc<QueueRecord>) {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let queue = queue(&node, "q", false).await;
    (node, queue)
}

pub fn message(number: u8) -> Outgoing {
    Outgoing {
        id: MessageId([number; 16]),
        body: Bytes::from(vec![number; 3]),
        size_bytes: 3,
        delay_ms: None,
        message_group: None,
        deduplication_id: None,
        options: Default::default(),
    }
}

pub fn ordered(group: &str, number: u8) -> Outgoing {
    Outgoing {
        message_group: Some(group.to_owned()),
        deduplication_id: Some(format!("{group}-{number}")),
        ..message(number)
    }
}

pub fn up_to(max: u16) -> ReceiveRequest {
    ReceiveRequest {
        max,
        visibility_timeout_ms: None,
        attempt_id: None,
        wait: Duration::ZERO,
        consumer: None,
    }
}

pub fn waiting(seconds: u64) -> ReceiveRequest {
    ReceiveRequest {
        wait: Duration::from_secs(seconds),
        ..up_to(10)
    }
}

pub fn bodies(received: &[Received]) -> Vec<u8> {
    received.iter().map(|message| message.body[0]).collect()
}

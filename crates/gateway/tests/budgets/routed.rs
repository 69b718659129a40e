//! Three nodes behind a router that has a small body budget and two tenants.
//!
//! Alice sends and receives. Bob only waits.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::FormatLevel;
use hikyaku_storage::{LogConfig, SimDisk};
use hikyaku_test_node::{NodeBuilder, Wires};
use hikyaku_test_support::wait::until;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::sleep;

use crate::harness::{Setup, TestServer};
use crate::meter;
use crate::requests::{signed, sqs};
use crate::signers::{ALICE, BOB, Signer, keys_of};

pub const NODES: [u64; 3] = [1, 2, 3];
pub const ROUTER: u64 = 9;

/// Slightly more than the smallest budget that a server accepts.
pub const BODY_BUDGET_BYTES: usize = 4 << 20;

/// On the paused clock, all requests in progress get as far as they can within this time.
pub const QUIESCENCE: Duration = Duration::from_millis(200);

pub struct RoutedCluster {
    pub wires: Wires,
    pub nodes: Vec<Arc<Node>>,
    pub router: Endpoint,
}

/// The client port of a node or of the router.
pub struct Endpoint(TestServer);

impl RoutedCluster {
    /// The meter observes the budget of the router.
    pub async fn start(partitions: u32) -> Self {
        // One tenant gets the probes of two queues with the widest spread.
        Self::with_probe_budget(partitions, 128).await
    }

    pub async fn with_probe_budget(partitions: u32, probes: usize) -> Self {
        let wires = Wires::default();
        let disks = NODES.map(|id| Arc::new(SimDisk::new(id)));
        let mut nodes = Vec::new();
        for (id, disk) in NODES.into_iter().zip(&disks) {
            let mut builder = NodeBuilder::founder(&wires.used_by(id), id, disk);
            builder.settings.partitions = partitions;
            builder.log = LogConfig {
                cache_bytes: 1 << 20,
                ..LogConfig::default()
            };
            nodes.push(builder.start().await);
        }
        for node in &nodes {
            wait_until_finalized(node).await;
        }
        let mut builder = NodeBuilder::router(Arc::new(wires.used_by(ROUTER)), ROUTER);
        builder.settings.partitions = partitions;
        builder.settings.limits.probes = probes;
        let router = builder.start().await;
        wait_until_finalized(&router).await;
        let router = Endpoint::of(router);
        meter::attach(disks.to_vec(), Arc::clone(&router.0.delivery));
        Self {
            wires,
            nodes,
            router,
        }
    }

    /// The requests that the router has sent to the nodes.
    pub fn peer_calls(&self) -> u64 {
        let [(_, forwarded), (_, others)] = self.router.0.node.peer_requests();
        forwarded + others
    }
}

impl Endpoint {
    pub fn of(node: Arc<Node>) -> Self {
        let mut setup = Setup {
            access: keys_of(&[ALICE, BOB]),
            ..Setup::default()
        };
        setup.config.limits.bodies_bytes = BODY_BUDGET_BYTES;
        Self(TestServer::in_front_of(node, setup))
    }

    pub fn connect(&self) -> DuplexStream {
        self.0.connect()
    }

    /// Writes a request to a new connection.
    async fn begin(&self, request: &[u8]) -> DuplexStream {
        let mut connection = self.0.connect();
        connection.write_all(request).await.unwrap();
        connection
    }

    /// Makes a request that has to succeed.
    pub async fn call(&self, signer: Signer, action: &str, members: Value) {
        let request = signed(signer, "sqs", &sqs(action, &members));
        read_body(self.begin(&request).await).await.expect(action);
    }

    /// No visibility timeout ends during a test. A message that counts as received is therefore never delivered again.
    pub async fn create_queue(&self, signer: Signer, queue: &str, spread: u32) {
        let attributes =
            json!({ "VisibilityTimeout": "3600", "Hikyaku.Spread": spread.to_string() });
        let members = json!({ "QueueName": queue, "Attributes": attributes });
        self.call(signer, "CreateQueue", members).await;
    }

    pub async fn send(&self, queue: &str, count: usize, body: &str) {
        for _ in 0..count {
            let members = json!({ "QueueUrl": queue, "MessageBody": body });
            self.call(ALICE, "SendMessage", members).await;
        }
    }

    /// Begins a long poll of 20 seconds for up to `max` messages.
    pub async fn begin_poll(&self, signer: Signer, queue: &str, max: usize) -> DuplexStream {
        let members = json!({
            "QueueUrl": queue,
            "MaxNumberOfMessages": max,
            "WaitTimeSeconds": 20,
            "MessageSystemAttributeNames": ["ApproximateReceiveCount"],
        });
        self.begin(&signed(signer, "sqs", &sqs("ReceiveMessage", &members)))
            .await
    }

    /// Begins `count` long polls for one message each, and lets them reach the cluster.
    pub async fn begin_polls(
        &self,
        signer: Signer,
        queue: &str,
        count: usize,
    ) -> Vec<DuplexStream> {
        let mut polls = Vec::new();
        for _ in 0..count {
            polls.push(self.begin_poll(signer, queue, 1).await);
        }
        sleep(QUIESCENCE).await;
        polls
    }

    /// Begins a hundred long polls of Bob on an empty queue.
    pub async fn begin_idle_polls(&self) -> Vec<DuplexStream> {
        self.create_queue(BOB, "idle", 1).await;
        self.begin_polls(BOB, "idle", 100).await
    }

    /// Receives `count` messages, each for the first time.
    pub async fn expect_first_deliveries(&self, queue: &str, count: usize) {
        let mut delivered = 0;
        while delivered < count {
            let messages = read_first_deliveries(self.begin_poll(ALICE, queue, 10).await).await;
            assert!(
                !messages.is_empty(),
                "only {delivered} of {count} messages have reached a consumer"
            );
            delivered += messages.len();
        }
        assert_eq!(delivered, count);
    }
}

async fn wait_until_finalized(node: &Node) {
    let is_finalized = || node.is_ready() && node.catalogue().formats() == FormatLevel::LATEST;
    until("the cluster is finalized", is_finalized).await;
}

/// The body of a successful response, or else the whole response.
async fn read_body(mut connection: DuplexStream) -> Result<String, String> {
    let mut response = String::new();
    connection.read_to_string(&mut response).await.unwrap();
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200") => Ok(body.to_owned()),
        _ => Err(response),
    }
}

/// The messages of a poll that has to succeed. No earlier receive of them may have counted.
pub async fn read_first_deliveries(poll: DuplexStream) -> Vec<Value> {
    let response: Value = serde_json::from_str(&read_body(poll).await.unwrap()).unwrap();
    let messages = response["Messages"].as_array().cloned().unwrap_or_default();
    for message in &messages {
        assert_eq!(message["Attributes"]["ApproximateReceiveCount"], "1");
    }
    messages
}

//! Bob is throttled for memory, and some work for him continues. His state grows only a little, and he loses no message.

mod forwarded;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::CreateTenant;
use hikyaku_storage::LogConfig;
use hikyaku_test_node::NodeBuilder;
use hikyaku_test_support::wait::until;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Setup, TestServer};
use crate::signers::{ALICE, BOB, keys_of, sealing};
use crate::tenant_isolation::arn_of;
use crate::topics::fixture::{Fixture, tenant};

const BUDGET: usize = 512 << 10;
const BATCH: usize = 100;

/// The queue that fills the budget.
const BALLAST: &str = "ballast.fifo";

/// Longer than it takes to deliver a batch.
const PAUSE: Duration = Duration::from_secs(1);

/// Longer than a partition keeps responses for retries, which are part of its state.
const SETTLED: Duration = Duration::from_secs(30);

/// How often the consumers visit each queue before a test gives up.
const ROUNDS_MAX: usize = 1_000;

/// The message groups of a batch. A group takes far more memory than a message.
#[derive(Clone, Copy)]
enum Groups {
    None,
    One,
    /// Enough that each partition of a queue gets several.
    Few,
    Distinct,
}

/// A node with a small budget.
struct Scene {
    fixture: Fixture,
    /// Bob's queues.
    queues: Vec<String>,
    /// For each body, how many messages Bob has yet to consume.
    expected: BTreeMap<String, usize>,
    batches_sent: usize,
}

impl Scene {
    /// With one partition, because each partition has its own allowance.
    async fn start() -> Self {
        Self::with_partitions(1).await
    }

    async fn with_partitions(partitions: u32) -> Self {
        let setup = Setup {
            access: keys_of(&[ALICE, BOB]).with_sealing_keys(sealing(1)),
            ..Setup::default()
        };
        let mut builder = NodeBuilder::standalone(&setup.disk);
        builder.log = LogConfig::default();
        builder.clock = Arc::clone(&setup.clock);
        builder.settings.memory_bytes = BUDGET;
        builder.settings.partitions = partitions;
        let node = builder.start().await;
        until("the node is ready", || node.is_ready()).await;
        let server = TestServer::in_front_of(node, setup);
        server.node.finalize(false).await.unwrap();
        let bob = CreateTenant {
            tenant: tenant(BOB),
            name: "bob".to_owned(),
        };
        server.node.create_tenant(bob).await.unwrap();
        Self {
            fixture: Fixture(server),
            queues: Vec::new(),
            expected: BTreeMap::new(),
            batches_sent: 0,
        }
    }

    /// The output of an action of Bob, or `None` if it is throttled for memory.
    async fn try_call(&self, action: &str, members: Value) -> Option<Value> {
        let input = members.to_string();
        let gateway = &self.fixture.0.gateway;
        match gateway.operate(tenant(BOB), action, input.as_bytes()).await {
            Ok(output) => Some(serde_json::from_slice(&output).unwrap_or(Value::Null)),
            Err(error) if error.message.contains("limits.memory_bytes") => None,
            Err(error) => panic!("{action}: {error:?}"),
        }
    }

    async fn call(&self, action: &str, members: Value) -> Value {
        self.fixture.operate(BOB, action, members).await
    }

    async fn call_batch(&self, action: &str, queue: &str, entries: Vec<Value>) {
        let count = entries.len();
        let members = json!({ "QueueUrl": queue, "Entries": entries });
        let output = self.call(action, members).await;
        assert_eq!(items(&output["Successful"]).len(), count, "{output}");
    }

    async fn create_queue(&mut self, name: &str, mut attributes: Value) {
        attributes["Hikyaku.MaximumBatchSize"] = json!(BATCH.to_string());
        if name.ends_with(".fifo") {
            attributes["FifoQueue"] = json!("true");
        }
        let members = json!({ "QueueName": name, "Attributes": attributes });
        self.call("CreateQueue", members).await;
        self.queues.push(name.to_owned());
    }

    /// Creates FIFO queues that soon forget their deduplication ids, and returns their names.
    async fn create_fifo_queues(&mut self, count: usize, mut attributes: Value) -> Vec<String> {
        attributes["Hikyaku.DeduplicationSeconds"] = json!("1");
        let names: Vec<String> = (0..count).map(|number| format!("q{number}.fifo")).collect();
        for name in &names {
            self.create_queue(name, attributes.clone()).await;
        }
        names
    }

    /// Sends messages with new bodies, and returns the bodies.
    async fn send_batch(&mut self, queue: &str, groups: Groups) -> Vec<String> {
        self.send_batch_with(queue, groups, &json!({})).await
    }

    /// Each entry of the batch also has the `members`.
    async fn send_batch_with(
        &mut self,
        queue: &str,
        groups: Groups,
        members: &Value,
    ) -> Vec<String> {
        self.batches_sent += 1;
        let bodies: Vec<String> = (0..BATCH)
            .map(|position| format!("{}-{position}", self.batches_sent))
            .collect();
        let entries = bodies.iter().enumerate().map(|(position, body)| {
            let mut entry = members.clone();
            entry["Id"] = json!(body);
            entry["MessageBody"] = json!(body);
            let group = match groups {
                Groups::None => return entry,
                Groups::One => json!("all"),
                Groups::Few => json!((position / 5).to_string()),
                Groups::Distinct => json!(body),
            };
            entry["MessageGroupId"] = group;
            entry["MessageDeduplicationId"] = json!(body);
            entry
        });
        self.call_batch("SendMessageBatch", queue, entries.collect())
            .await;
        self.expect(&bodies, 1);
        sleep(PAUSE).await;
        bodies
    }

    /// Notes that Bob has to get so many further messages with each of these bodies.
    fn expect(&mut self, bodies: &[String], copies: usize) {
        for body in bodies {
            *self.expected.entry(body.clone()).or_default() += copies;
        }
    }

    /// Fills the budget until Bob is throttled, and returns the size of the state.
    async fn throttle_bob(&mut self) -> usize {
        // Ids that expired during a test would end the shortage.
        let attributes = json!({ "Hikyaku.DeduplicationSeconds": "86400" });
        self.create_queue(BALLAST, attributes).await;
        loop {
            sleep(SETTLED).await;
            if self.fixture.0.node.is_short_of_memory() {
                return self.fixture.0.node.state_bytes();
            }
            self.send_batch(BALLAST, Groups::Distinct).await;
        }
    }

    async fn assert_state_is_below(&self, bytes_max: usize) {
        sleep(SETTLED).await;
        let node = &self.fixture.0.node;
        assert!(node.is_short_of_memory());
        let bytes = node.state_bytes();
        assert!(bytes < bytes_max, "{bytes} is not below {bytes_max}");
    }

    fn assert_fewer_copies_wait_than(&self, copies_max: usize) {
        let mut waiting: u64 = 0;
        for partition in self.fixture.0.node.partitions() {
            waiting += partition.group().with_machine(|machine| {
                let flows = machine.0.waiting_messages();
                flows.map(|(_, copies)| copies).sum::<u64>()
            });
        }
        assert!(waiting < copies_max as u64, "{waiting} copies wait");
    }

    /// Receives once, and deletes the messages. Returns their number, or `None` if the receive is throttled.
    async fn consume_with(&mut self, queue: &str, mut receive: Value) -> Option<usize> {
        receive["QueueUrl"] = json!(queue);
        let output = self.try_call("ReceiveMessage", receive).await?;
        let messages = items(&output["Messages"]);
        let mut entries = Vec::new();
        for (id, message) in messages.iter().enumerate() {
            let body = message["Body"].as_str().unwrap();
            let Some(copies) = self.expected.get_mut(body) else {
                panic!("{queue} has a surplus message {body}");
            };
            *copies -= 1;
            if *copies == 0 {
                self.expected.remove(body);
            }
            entries
                .push(json!({ "Id": id.to_string(), "ReceiptHandle": message["ReceiptHandle"] }));
        }
        if !entries.is_empty() {
            self.call_batch("DeleteMessageBatch", queue, entries).await;
        }
        Some(messages.len())
    }

    async fn consume_batch(&mut self, queue: &str) -> Option<usize> {
        self.consume_with(queue, json!({ "MaxNumberOfMessages": BATCH }))
            .await
    }

    /// Consumes until a receive finds the queue empty.
    async fn drain(&mut self, queue: &str) {
        for _ in 0..ROUNDS_MAX {
            if self.consume_batch(queue).await == Some(0) {
                return;
            }
            sleep(PAUSE).await;
        }
        panic!("{queue} is never empty");
    }

    /// Consumes all queues in turn, until every expected message has arrived.
    async fn consume_everything(&mut self) {
        for _ in 0..ROUNDS_MAX {
            for queue in self.queues.clone() {
                self.consume_batch(&queue).await;
            }
            if self.expected.is_empty() {
                return;
            }
            sleep(PAUSE).await;
        }
        let missing: usize = self.expected.values().sum();
        panic!("{missing} messages never arrive");
    }

    /// Moves a batch from `source` to `target`. Returns the number of moved messages, or `None` if the move is throttled.
    async fn move_batch(&self) -> Option<usize> {
        let members = json!({
            "QueueUrl": "source", "DestinationQueueUrl": "target", "MaxNumberOfMessages": BATCH,
        });
        let output = self.try_call("MoveMessages", members).await;
        sleep(PAUSE).await;
        Some(items(&output?["Moved"]).len())
    }

    /// Alice publishes messages in distinct groups, which Bob then expects so many times. Returns how many are accepted.
    async fn publish(&mut self, topic: &str, count: usize, copies: usize) -> usize {
        self.batches_sent += 1;
        let entries = (0..count).map(|position| {
            let body = format!("{}-{position}", self.batches_sent);
            json!({ "Id": body, "Message": body, "MessageGroupId": body, "MessageDeduplicationId": body })
        });
        let entries: Vec<Value> = entries.collect();
        let members = json!({ "TopicArn": topic, "PublishBatchRequestEntries": entries });
        let result = self.fixture.try_sns(ALICE, "PublishBatch", members).await;
        let accepted: Vec<String> = match result {
            Ok(output) => items(&output["Successful"])
                .iter()
                .map(|entry| entry["Id"].as_str().unwrap().to_owned())
                .collect(),
            Err((code, message)) => {
                assert!(code.starts_with("Throttled"), "{code}: {message}");
                Vec::new()
            }
        };
        self.expect(&accepted, copies);
        sleep(PAUSE).await;
        accepted.len()
    }
}

/// The items of a list, which a response may omit if it is empty.
fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Moving the whole backlog would add about 750 KB.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn moves_of_plain_messages_are_throttled_until_the_tenant_consumes() {
    const BATCHES: usize = 60;
    let mut scene = Scene::start().await;
    scene.create_queue("source", json!({})).await;
    scene.create_queue("target", json!({})).await;
    for _ in 0..BATCHES {
        scene.send_batch("source", Groups::None).await;
    }
    let baseline = scene.throttle_bob().await;

    for _ in 0..BATCHES {
        if scene.move_batch().await.is_none() {
            break;
        }
    }

    scene.assert_state_is_below(baseline + BUDGET / 2).await;
    assert_eq!(scene.move_batch().await, None);
    scene.drain("target").await;
    sleep(SETTLED).await;
    assert_eq!(scene.move_batch().await, Some(BATCH));
    scene.consume_everything().await;
}

/// Each queue is short enough to take all its copies, which would add over 1 MB.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn many_replays_wait_for_their_consumers() {
    const QUEUES: usize = 30;
    let mut scene = Scene::start().await;
    let history = json!({ "Hikyaku.HistorySeconds": "86400" });
    let queues = scene.create_fifo_queues(QUEUES, history).await;
    for queue in &queues {
        let bodies = scene.send_batch(queue, Groups::Distinct).await;
        assert_eq!(scene.consume_batch(queue).await, Some(BATCH));
        // The replay brings each message again.
        scene.expect(&bodies, 1);
    }
    let baseline = scene.throttle_bob().await;

    for queue in &queues {
        scene
            .call("StartReplay", json!({ "QueueUrl": queue }))
            .await;
        sleep(PAUSE).await;
    }

    scene.assert_state_is_below(baseline + BUDGET * 3 / 4).await;
    // Replays stop at 1,000 copies, plus the copies of the step that crosses that number.
    scene.assert_fewer_copies_wait_than(1_500);
    scene.consume_everything().await;
    sleep(SETTLED).await;
    for queue in &queues {
        let described = scene
            .call("DescribeReplay", json!({ "QueueUrl": queue }))
            .await;
        assert_eq!(described["Replay"]["Status"], "Completed", "{described}");
    }
}

/// No subscription and no queue reaches 1,000 messages, so without a limit for the tenant all copies would arrive, and add about 1 MB.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_subscriptions_of_a_tenant_that_has_grown_become_full_early() {
    const QUEUES: usize = 20;
    const PUBLISHES: usize = 24;
    const PER_PUBLISH: usize = 5;
    let mut scene = Scene::start().await;
    let members = json!({ "Name": "t.fifo", "Attributes": { "FifoTopic": "true" } });
    let created = scene.fixture.sns(ALICE, "CreateTopic", members).await;
    let topic = created["TopicArn"].as_str().unwrap();
    scene.fixture.allow_bob(topic, &["Subscribe"]).await;
    let policy = json!({ "Statement": {
        "Effect": "Allow", "Principal": { "Service": "sns.amazonaws.com" }, "Action": "sqs:SendMessage",
    } });
    let attributes = json!({ "Policy": policy.to_string() });
    for queue in scene.create_fifo_queues(QUEUES, attributes).await {
        let endpoint = arn_of(BOB, &queue);
        scene.fixture.subscribe(BOB, topic, &endpoint).await;
    }
    let baseline = scene.throttle_bob().await;

    let mut accepted = 0;
    for _ in 0..PUBLISHES {
        accepted += scene.publish(topic, PER_PUBLISH, QUEUES).await;
    }

    scene.assert_state_is_below(baseline + BUDGET * 3 / 4).await;
    // A subscription stops at 100 copies, plus the copies of the publish that crosses that number.
    scene.assert_fewer_copies_wait_than(QUEUES * (100 + PER_PUBLISH));
    assert!(
        (1..PUBLISHES * PER_PUBLISH).contains(&accepted),
        "{accepted}"
    );
    scene.consume_everything().await;
    sleep(SETTLED).await;
    assert_eq!(scene.publish(topic, PER_PUBLISH, QUEUES).await, PER_PUBLISH);
    scene.consume_everything().await;
}

/// Each queue would keep all its attempts, which would add about 600 KB.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn receive_attempts_on_many_queues_are_paced() {
    const QUEUES: usize = 4;
    const BATCHES: usize = 5;
    const ATTEMPT_INTERVAL: Duration = Duration::from_millis(100);
    let mut scene = Scene::start().await;
    let queues = scene.create_fifo_queues(QUEUES, json!({})).await;
    for queue in &queues {
        for _ in 0..BATCHES {
            scene.send_batch(queue, Groups::One).await;
        }
    }
    let baseline = scene.throttle_bob().await;

    for attempt in 0..BATCHES * BATCH {
        for queue in &queues {
            let receive = json!({ "ReceiveRequestAttemptId": format!("hasty-{attempt}") });
            scene.consume_with(queue, receive).await;
        }
    }

    scene.assert_state_is_below(baseline + BUDGET / 2).await;
    for queue in &queues {
        let receive = json!({ "ReceiveRequestAttemptId": "paced" });
        assert_eq!(scene.consume_with(queue, receive).await, Some(1));
        sleep(ATTEMPT_INTERVAL).await;
    }
    scene.consume_everything().await;
}

//! FIFO queues that change their partitions while they have messages. The server has two partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::contract::runner::room_for_large_messages;
use crate::contract::sns::state;
use crate::harness::{Setup, TestServer};
use crate::signers::{ALICE, json_request, send_signed};
use crate::tenant_isolation::arn_of;
use crate::topics::fixture::{Fixture, open_to_all, tenant};

const QUEUE: &str = "orders.fifo";
const DEAD: &str = "dead.fifo";

/// Enough that each partition gets several.
const GROUPS: usize = 20;

/// Longer than the pause between two reports of a handover.
const REPORTED_WITHIN: Duration = Duration::from_secs(7);

struct Owner(Fixture);

impl Owner {
    async fn with_queue(attributes: Value) -> Self {
        let owner = Self(Fixture::start().await);
        owner.create(DEAD, json!({})).await;
        owner.create(QUEUE, attributes).await;
        owner
    }

    async fn call(&self, action: &str, members: Value) -> Value {
        self.0.operate(ALICE, action, members).await
    }

    async fn create(&self, name: &str, mut attributes: Value) {
        attributes["FifoQueue"] = json!("true");
        self.call(
            "CreateQueue",
            json!({ "QueueName": name, "Attributes": attributes }),
        )
        .await;
    }

    async fn set(&self, attributes: Value) {
        self.call(
            "SetQueueAttributes",
            json!({ "QueueUrl": QUEUE, "Attributes": attributes }),
        )
        .await;
    }

    async fn widen(&self) {
        self.set(json!({ "DeduplicationScope": "messageGroup", "Hikyaku.Spread": "2" }))
            .await;
    }

    async fn narrow(&self) {
        self.set(json!({ "DeduplicationScope": "queue" })).await;
    }

    async fn send(&self, group: usize, id: &str, body: &str) -> Value {
        let members = json!({
            "QueueUrl": QUEUE, "MessageGroupId": group.to_string(), "MessageDeduplicationId": id, "MessageBody": body,
        });
        self.call("SendMessage", members).await
    }

    /// Sends one message to each group.
    async fn send_round(&self, body: &str) -> Vec<Value> {
        let mut responses = Vec::new();
        for group in 0..GROUPS {
            responses.push(self.send(group, &format!("{body}-{group}"), body).await);
        }
        responses
    }

    /// Receives all that can be received now, and deletes nothing.
    async fn hold_all(&self, queue: &str, timeout_seconds: u32) -> Vec<Value> {
        let members = json!({
            "QueueUrl": queue, "MaxNumberOfMessages": 10, "VisibilityTimeout": timeout_seconds,
            "MessageSystemAttributeNames": ["All"],
        });
        let mut held = Vec::new();
        while let Value::Array(messages) =
            self.call("ReceiveMessage", members.clone()).await["Messages"].take()
        {
            held.extend(messages);
        }
        held
    }

    async fn delete(&self, messages: &[Value]) {
        for message in messages {
            self.call(
                "DeleteMessage",
                json!({ "QueueUrl": QUEUE, "ReceiptHandle": message["ReceiptHandle"] }),
            )
            .await;
        }
    }

    /// Receives and deletes everything, also what is held for a handover.
    async fn drain(&self, queue: &str) -> Vec<Value> {
        let mut all = Vec::new();
        loop {
            sleep(REPORTED_WITHIN).await;
            let messages = state::drain(&self.0.0, ALICE, queue).await;
            if messages.is_empty() {
                return all;
            }
            all.extend(messages);
        }
    }

    async fn stats(&self) -> Value {
        let mut page = self
            .call("ListQueueNumbers", json!({ "QueueNamePrefix": QUEUE }))
            .await;
        page["Queues"][0].take()
    }

    /// The message of the error with which a request is rejected.
    async fn rejection(&self, action: &str, members: Value) -> String {
        let answer = send_signed(
            &mut self.0.0.client().await,
            ALICE,
            "sqs",
            json_request(action, &members),
        )
        .await;
        assert_eq!(answer.status, 400, "{answer:?}");
        answer.body
    }
}

fn text<'a>(message: &'a Value, attribute: &str) -> &'a str {
    message["Attributes"][attribute].as_str().unwrap()
}

/// Every group has delivered these bodies in this order, with rising sequence numbers.
fn assert_groups(messages: &[Value], expected: &[&str]) {
    let mut groups = BTreeMap::<&str, Vec<&Value>>::new();
    for message in messages {
        groups
            .entry(text(message, "MessageGroupId"))
            .or_default()
            .push(message);
    }
    assert_eq!(groups.len(), GROUPS);
    for (group, messages) in groups {
        let bodies = Vec::from_iter(
            messages
                .iter()
                .map(|message| message["Body"].as_str().unwrap()),
        );
        assert_eq!(bodies, expected, "group {group}");
        let numbers = messages
            .iter()
            .map(|message| text(message, "SequenceNumber").parse::<u128>().unwrap());
        assert!(
            numbers.is_sorted_by(|one, next| one < next),
            "group {group}"
        );
    }
}

fn dead_letters_after(receives: u32) -> Value {
    let policy = json!({ "deadLetterTargetArn": arn_of(ALICE, DEAD), "maxReceiveCount": receives });
    json!({ "RedrivePolicy": policy.to_string() })
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn groups_keep_their_order_through_overlapping_changes_under_a_backlog() {
    let owner = Owner::with_queue(json!({})).await;
    let first = owner.send_round("a").await;
    owner.widen().await;
    let second = owner.send_round("b").await;
    owner.narrow().await;
    owner.send_round("c").await;
    owner.widen().await;
    owner.send_round("d").await;
    assert_eq!(
        owner.send_round("a").await,
        first,
        "repeated sends get their first response"
    );
    assert_eq!(owner.send_round("b").await, second);
    assert_eq!(
        owner.stats().await["Handovers"].as_array().unwrap().len(),
        3
    );
    assert_groups(&owner.drain(QUEUE).await, &["a", "b", "c", "d"]);

    sleep(Duration::from_secs(320)).await;
    assert_eq!(owner.stats().await["Handovers"], Value::Null);
    owner.send_round("a").await;
    assert_groups(&owner.drain(QUEUE).await, &["a"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_group_that_a_consumer_holds_delays_only_itself() {
    let owner = Owner::with_queue(json!({})).await;
    owner.send_round("a").await;
    let mut held = owner.hold_all(QUEUE, 3_600).await;
    owner.widen().await;
    owner.send_round("b").await;
    sleep(REPORTED_WITHIN).await;
    assert_eq!(owner.hold_all(QUEUE, 30).await, Vec::<Value>::new());

    let record = owner
        .0
        .0
        .node
        .catalogue()
        .find(tenant(ALICE), QUEUE)
        .unwrap();
    let descriptor = &record.descriptor;
    let has_moved = |message: &Value| {
        let group = text(message, "MessageGroupId");
        hikyaku_queue::message_group_partition(descriptor.id, &descriptor.spread, group)
            != descriptor.spread[0]
    };
    let stuck = held.remove(held.iter().position(has_moved).unwrap());
    owner.delete(&held).await;
    assert_eq!(owner.drain(QUEUE).await.len(), GROUPS - 1);
    let expected = json!([{
        "FromPartitions": 1, "ToPartitions": 2, "MessageGroups": 1, "WaitsFor": "the earlier messages of 1 message group",
    }]);
    assert_eq!(owner.stats().await["Handovers"], expected);
    owner.delete(&[stuck]).await;
    assert_eq!(owner.drain(QUEUE).await.len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn thousands_of_stuck_groups_delay_few_others_and_none_for_long() {
    let owner = Owner::with_queue(json!({})).await;
    for batch in 0..260 {
        let entries = (0..10).map(|entry| {
            let group = format!("stuck-{batch}-{entry}");
            json!({ "Id": entry.to_string(), "MessageBody": "x", "MessageGroupId": group, "MessageDeduplicationId": group })
        });
        owner
            .call(
                "SendMessageBatch",
                json!({ "QueueUrl": QUEUE, "Entries": Vec::from_iter(entries) }),
            )
            .await;
    }
    owner.hold_all(QUEUE, 3_600).await;
    owner.widen().await;
    for group in 0..200 {
        owner.send(group, "a", "a").await;
    }
    sleep(Duration::from_secs(1)).await;
    assert!(owner.stats().await["Handovers"][0]["MessageGroups"].as_u64() > Some(1_024));
    let at_once = owner.hold_all(QUEUE, 3_600).await.len();
    assert!(at_once >= 185, "{at_once}");
    assert_eq!(at_once + owner.drain(QUEUE).await.len(), 200);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_scope_queue_deduplicates_across_groups_at_once_and_leaves_one_partition() {
    let owner =
        Owner::with_queue(json!({ "DeduplicationScope": "messageGroup", "Hikyaku.Spread": "2" }))
            .await;
    owner.send_round("a").await;
    owner.narrow().await;
    for group in 0..GROUPS {
        owner.send(group, "same", "once").await;
    }
    assert_eq!(owner.drain(QUEUE).await.len(), GROUPS + 1);
    sleep(Duration::from_secs(330)).await;
    assert_eq!(owner.stats().await["Partitions"], 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_id_from_before_a_change_of_scope_drops_no_message_of_another_group() {
    let owner = Owner::with_queue(json!({})).await;
    owner.send(0, "same", "a").await;
    owner.widen().await;
    for group in 0..GROUPS {
        owner.send(group, "same", "a").await;
    }
    assert_groups(&owner.drain(QUEUE).await, &["a"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn dead_letters_keep_their_order_and_their_past_and_return_to_a_single_holder() {
    let owner = Owner::with_queue(dead_letters_after(1)).await;
    owner.send_round("a").await;
    owner.widen().await;
    owner.send_round("b").await;
    let mut failed = Vec::new();
    for _ in 0..4 {
        failed.extend(owner.hold_all(QUEUE, 1).await);
        sleep(REPORTED_WITHIN).await;
    }
    assert_groups(&failed, &["a", "b"]);

    let letters = owner.hold_all(DEAD, 1).await;
    assert_groups(&letters, &["a", "b"]);
    for letter in &letters {
        let original = failed
            .iter()
            .find(|message| message["MessageId"] == letter["MessageId"])
            .unwrap();
        for attribute in ["SentTimestamp", "ApproximateFirstReceiveTimestamp"] {
            assert_eq!(
                text(letter, attribute),
                text(original, attribute),
                "{attribute}"
            );
        }
        assert_eq!(text(letter, "ApproximateReceiveCount"), "2");
        assert_eq!(
            text(letter, "DeadLetterQueueSourceArn"),
            arn_of(ALICE, QUEUE)
        );
    }

    owner.send_round("c").await;
    let held = owner.hold_all(QUEUE, 600).await;
    assert_groups(&held, &["c"]);
    owner
        .call(
            "StartMessageMoveTask",
            json!({ "SourceArn": arn_of(ALICE, DEAD) }),
        )
        .await;
    sleep(REPORTED_WITHIN).await;
    assert_eq!(owner.stats().await["Visible"], 2 * GROUPS);
    assert_eq!(owner.hold_all(QUEUE, 30).await, Vec::<Value>::new());
    owner.delete(&held).await;
    let returned = owner.drain(QUEUE).await;
    assert_groups(&returned, &["a", "b"]);
    assert!(
        returned
            .iter()
            .all(|message| text(message, "ApproximateReceiveCount") == "1")
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_redrive_out_of_a_changing_queue_keeps_each_group_in_order_and_in_one_partition() {
    let owner = Owner::with_queue(json!({})).await;
    let policy = json!({ "deadLetterTargetArn": arn_of(ALICE, QUEUE), "maxReceiveCount": 1 });
    owner
        .create(
            "source.fifo",
            json!({ "RedrivePolicy": policy.to_string() }),
        )
        .await;
    owner.send_round("a").await;
    owner.hold_all(QUEUE, 20).await;
    owner.widen().await;
    owner.send_round("b").await;
    let redrive =
        json!({ "SourceArn": arn_of(ALICE, QUEUE), "DestinationArn": arn_of(ALICE, DEAD) });
    owner.call("StartMessageMoveTask", redrive).await;
    sleep(Duration::from_secs(60)).await;
    let redriven = owner.drain(DEAD).await;
    assert_groups(&redriven, &["a", "b"]);
    for message in &redriven {
        let deduplication_id = &message["Attributes"]["MessageDeduplicationId"];
        assert_eq!(*deduplication_id, message["MessageId"]);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_redrive_to_another_queue_puts_each_group_into_its_own_partition() {
    let owner = Owner::with_queue(json!({})).await;
    let policy = json!({ "deadLetterTargetArn": arn_of(ALICE, QUEUE), "maxReceiveCount": 1 });
    let attributes = json!({ "RedrivePolicy": policy.to_string(), "DeduplicationScope": "messageGroup", "Hikyaku.Spread": "2" });
    owner.create("wide.fifo", attributes).await;
    let redrive =
        json!({ "SourceArn": arn_of(ALICE, QUEUE), "DestinationArn": arn_of(ALICE, "wide.fifo") });
    owner.send_round("a").await;
    owner.call("StartMessageMoveTask", redrive.clone()).await;
    sleep(REPORTED_WITHIN).await;
    assert_groups(&owner.hold_all("wide.fifo", 600).await, &["a"]);

    owner.widen().await;
    owner.send_round("b").await;
    owner.call("StartMessageMoveTask", redrive).await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!(owner.stats().await["Visible"], 0);
    for group in 0..GROUPS {
        let members = json!({ "QueueUrl": "wide.fifo", "MessageGroupId": group.to_string(), "MessageDeduplicationId": "c", "MessageBody": "c" });
        owner.call("SendMessage", members).await;
    }
    assert_eq!(owner.hold_all("wide.fifo", 600).await, Vec::<Value>::new());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn dead_letters_reach_their_queue_on_a_node_that_is_out_of_memory() {
    let setup = Setup {
        memory_bytes: 1 << 20,
        log: room_for_large_messages(),
        ..Setup::default()
    };
    let server = TestServer::start_as(setup).await;
    server.node.finalize(false).await.unwrap();
    let mut client = server.client().await;
    let large_batches = json!({ "FifoQueue": "true", "Hikyaku.MaximumBatchSize": "500" });
    let dead = client.create(DEAD, large_batches).await;
    let policy = json!({ "deadLetterTargetArn": format!("arn:aws:sqs:us-east-1:000000000000:{DEAD}"), "maxReceiveCount": 1 });
    let attributes = json!({
        "FifoQueue": "true", "RedrivePolicy": policy.to_string(), "Hikyaku.MaximumBatchSize": "500", "Hikyaku.DeduplicationSeconds": "1",
    });
    let url = client.create(QUEUE, attributes).await;
    let wide = json!({ "DeduplicationScope": "messageGroup", "Hikyaku.Spread": "2" });
    client
        .act(
            "SetQueueAttributes",
            json!({ "QueueUrl": url, "Attributes": wide }),
        )
        .await;
    let messages: usize = 20_000;
    for first in (0..messages).step_by(500) {
        let entries = (first..first + 500).map(|number| {
            let id = number.to_string();
            json!({ "Id": id, "MessageBody": "x", "MessageGroupId": (number / 50 % GROUPS).to_string(), "MessageDeduplicationId": id })
        });
        let batch = json!({ "QueueUrl": url, "Entries": Vec::from_iter(entries) });
        let sent = client.act("SendMessageBatch", batch).await;
        assert_eq!(sent["Failed"][0], Value::Null);
        sleep(Duration::from_secs(1)).await;
    }

    let receive = json!({ "QueueUrl": url, "MaxNumberOfMessages": 500, "VisibilityTimeout": 0 });
    for _ in 0..500 {
        client.ask("ReceiveMessage", receive.clone()).await;
        sleep(Duration::from_millis(100)).await;
    }
    let mut counts = Vec::new();
    for queue in [&url, &dead] {
        let count = json!({ "QueueUrl": queue, "AttributeNames": ["ApproximateNumberOfMessages"] });
        let counted = client.act("GetQueueAttributes", count).await;
        let number = counted["Attributes"]["ApproximateNumberOfMessages"].as_str();
        counts.push(number.unwrap().parse::<usize>().unwrap());
    }
    assert!(counts[1] > 3_000, "{counts:?}");
    let send = json!({ "QueueUrl": url, "MessageBody": "x", "MessageGroupId": "g", "MessageDeduplicationId": "last" });
    let rejected = client.ask("SendMessage", send).await;
    assert!(
        rejected.body.contains("limits.memory_bytes"),
        "{rejected:?}"
    );

    // Beyond their tenant's share of the growth, dead letters wait for the consumer of their queue.
    let mut consumed = 0;
    for _ in 0..100 {
        let receive = json!({ "QueueUrl": dead, "MaxNumberOfMessages": 500 });
        if let Value::Array(received) = &client.act("ReceiveMessage", receive).await["Messages"] {
            let entries = received.iter().enumerate().map(|(id, message)| {
                json!({ "Id": id.to_string(), "ReceiptHandle": message["ReceiptHandle"] })
            });
            let batch = json!({ "QueueUrl": dead, "Entries": Vec::from_iter(entries) });
            client.act("DeleteMessageBatch", batch).await;
            consumed += received.len();
        }
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(counts[0] + consumed, messages, "none waits in an outbox");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_delayed_message_joins_its_group_in_the_new_partition() {
    let owner = Owner::with_queue(json!({ "Hikyaku.MaximumDelaySeconds": "900" })).await;
    for group in 0..GROUPS {
        let members = json!({
            "QueueUrl": QUEUE, "MessageGroupId": group.to_string(), "MessageDeduplicationId": group.to_string(),
            "MessageBody": "later", "DelaySeconds": 60,
        });
        owner.call("SendMessage", members).await;
    }
    owner.widen().await;
    owner.send_round("now").await;
    sleep(REPORTED_WITHIN).await;
    let held = owner.hold_all(QUEUE, 600).await;
    sleep(Duration::from_secs(70)).await;
    assert_eq!(owner.hold_all(QUEUE, 30).await, Vec::<Value>::new());
    owner.delete(&held).await;
    assert_groups(
        &[held, owner.drain(QUEUE).await].concat(),
        &["now", "later"],
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn copies_of_a_wide_topic_arrive_once_and_in_order() {
    let owner = Owner::with_queue(open_to_all("sqs:SendMessage")).await;
    let attributes = json!({ "FifoTopic": "true", "FifoThroughputScope": "MessageGroup", "Hikyaku.Spread": "2" });
    let created = owner
        .0
        .sns(
            ALICE,
            "CreateTopic",
            json!({ "Name": "news.fifo", "Attributes": attributes }),
        )
        .await;
    let topic = created["TopicArn"].as_str().unwrap();
    let record = owner
        .0
        .0
        .node
        .catalogue()
        .topic(tenant(ALICE), "news.fifo")
        .unwrap();
    assert_eq!(record.descriptor.spread.len(), 2);
    owner.0.subscribe(ALICE, topic, &arn_of(ALICE, QUEUE)).await;
    for body in ["a", "b", "c"] {
        for group in 0..GROUPS {
            let members = json!({
                "TopicArn": topic, "Message": body, "MessageGroupId": group.to_string(), "MessageDeduplicationId": body,
            });
            owner.0.sns(ALICE, "Publish", members).await;
        }
        match body {
            "b" => owner.narrow().await,
            _ => owner.widen().await,
        }
    }
    assert_groups(&owner.drain(QUEUE).await, &["a", "b", "c"]);

    let described = owner
        .0
        .sns(ALICE, "GetTopicAttributes", json!({ "TopicArn": topic }))
        .await;
    assert_eq!(described["Attributes"]["Hikyaku.Spread"], "2");
    let change =
        json!({ "TopicArn": topic, "AttributeName": "Hikyaku.Spread", "AttributeValue": "1" });
    let (_, message) = owner
        .0
        .try_sns(ALICE, "SetTopicAttributes", change)
        .await
        .unwrap_err();
    assert!(message.contains("only CreateTopic"), "{message}");
    let narrow = json!({ "Name": "other.fifo", "Attributes": { "FifoTopic": "true", "Hikyaku.Spread": "2" } });
    let (_, message) = owner
        .0
        .try_sns(ALICE, "CreateTopic", narrow)
        .await
        .unwrap_err();
    assert!(message.contains("FifoThroughputScope"), "{message}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_that_keeps_its_width_says_why() {
    let owner = Owner::with_queue(json!({ "Hikyaku.RatePerGroup": "10/1" })).await;
    let spread = json!({ "QueueUrl": QUEUE, "Attributes": { "Hikyaku.Spread": "2" } });
    let rejection = owner.rejection("SetQueueAttributes", spread.clone()).await;
    assert!(
        rejection.contains("its DeduplicationScope is queue"),
        "{rejection}"
    );
    owner
        .set(json!({ "DeduplicationScope": "messageGroup" }))
        .await;
    let rejection = owner.rejection("SetQueueAttributes", spread).await;
    assert!(rejection.contains("it has a cap or a rate"), "{rejection}");
    assert!(
        owner.stats().await["KeepsWidth"]
            .as_str()
            .unwrap()
            .contains("a cap or a rate")
    );
}

//! The groups and deduplication ids of FIFO topics and batches, where they meet the options of queues and the storage limit.

use hikyaku_metadata::Limit;
use serde_json::{Value, json};

use super::fixture::Fixture;
use crate::signers::BOB;

/// A FIFO topic with the standard queue `jobs` as its subscriber.
async fn subscribed(fixture: &Fixture) -> String {
    let topic = fixture
        .sns(
            BOB,
            "CreateTopic",
            json!({ "Name": "t.fifo", "Attributes": { "FifoTopic": "true" } }),
        )
        .await;
    let topic = topic["TopicArn"].as_str().unwrap().to_owned();
    let queue = fixture.queue(BOB, "jobs", &topic).await;
    fixture.subscribe(BOB, &topic, &queue).await;
    topic
}

async fn publish(fixture: &Fixture, topic: &str, id: &str) {
    fixture.sns(BOB, "Publish", json!({ "TopicArn": topic, "Message": id, "MessageGroupId": "g", "MessageDeduplicationId": id })).await;
}

async fn set(fixture: &Fixture, name: &str, value: &str) {
    fixture
        .operate(
            BOB,
            "SetQueueAttributes",
            json!({ "QueueUrl": "jobs", "Attributes": { name: value } }),
        )
        .await;
}

async fn receive(fixture: &Fixture, max: u32) -> Vec<Value> {
    let request = json!({ "QueueUrl": "jobs", "MaxNumberOfMessages": max, "WaitTimeSeconds": 5, "AttributeNames": ["All"] });
    serde_json::from_value(fixture.operate(BOB, "ReceiveMessage", request).await["Messages"].take())
        .unwrap_or_default()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_group_of_a_fifo_topic_counts_for_a_later_cap_and_shows_only_then() {
    let fixture = Fixture::start().await;
    let topic = subscribed(&fixture).await;
    for id in ["1", "2", "3"] {
        publish(&fixture, &topic, id).await;
    }
    let attributes = receive(&fixture, 1).await[0]["Attributes"].take();
    assert!(
        attributes["MessageGroupId"].is_null() && attributes["MessageDeduplicationId"].is_null()
    );
    set(&fixture, "Hikyaku.MaxInFlightPerGroup", "2").await;
    let received = receive(&fixture, 10).await;
    assert_eq!(
        (received.len(), &received[0]["Attributes"]["MessageGroupId"]),
        (1, &json!("g"))
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_id_of_a_publish_is_deduplicated_or_debounced_with_that_of_a_send() {
    for (option, value, kept) in [
        ("Hikyaku.DeduplicationSeconds", "60", "sent"),
        ("Hikyaku.DebounceSeconds", "2:9", "1"),
    ] {
        let fixture = Fixture::start().await;
        let topic = subscribed(&fixture).await;
        set(&fixture, option, value).await;
        fixture
            .operate(
                BOB,
                "SendMessage",
                json!({ "QueueUrl": "jobs", "MessageBody": "sent", "MessageDeduplicationId": "1" }),
            )
            .await;
        publish(&fixture, &topic, "1").await;
        assert_eq!(receive(&fixture, 1).await[0]["Body"], kept);
        assert!(receive(&fixture, 1).await.is_empty());
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_id_of_a_topic_that_deduplicates_per_group_counts_per_group() {
    let fixture = Fixture::start().await;
    let topic = subscribed(&fixture).await;
    fixture.sns(BOB, "SetTopicAttributes", json!({ "TopicArn": topic, "AttributeName": "FifoThroughputScope", "AttributeValue": "MessageGroup" })).await;
    set(&fixture, "Hikyaku.DeduplicationSeconds", "60").await;
    for group in ["g", "h"] {
        let request = json!({ "TopicArn": topic, "Message": group, "MessageGroupId": group.repeat(128), "MessageDeduplicationId": "1".repeat(128) });
        fixture.sns(BOB, "Publish", request).await;
    }
    for _ in 0..2 {
        assert_eq!(receive(&fixture, 1).await.len(), 1);
    }
}

fn failed_ids(response: &Value) -> Vec<&Value> {
    response["Failed"]
        .as_array()
        .unwrap()
        .iter()
        .map(|entry| &entry["Id"])
        .collect()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_rest_of_a_fifo_group_fails_with_an_entry() {
    let fixture = Fixture::start().await;
    let topic = subscribed(&fixture).await;
    let entries = [("a", "g", "ok"), ("b", "g", "\n"), ("c", "g", "ok"), ("d", "h", "ok")]
        .map(|(id, group, subject)| json!({ "Id": id, "Message": id, "Subject": subject, "MessageGroupId": group, "MessageDeduplicationId": id }));
    let response = fixture
        .sns(
            BOB,
            "PublishBatch",
            json!({ "TopicArn": topic, "PublishBatchRequestEntries": entries }),
        )
        .await;
    assert_eq!(failed_ids(&response), ["b", "c"]);

    fixture
        .set_limit(BOB, Limit::StoredBytes, Some(100_000))
        .await;
    fixture
        .operate(
            BOB,
            "CreateQueue",
            json!({ "QueueName": "q.fifo", "Attributes": { "FifoQueue": "true" } }),
        )
        .await;
    let entries = [("a", "g", 60_000), ("b", "g", 60_000), ("c", "g", 1), ("d", "h", 1)]
        .map(|(id, group, bytes)| json!({ "Id": id, "MessageBody": "x".repeat(bytes), "MessageGroupId": group, "MessageDeduplicationId": id }));
    let response = fixture
        .operate(
            BOB,
            "SendMessageBatch",
            json!({ "QueueUrl": "q.fifo", "Entries": entries }),
        )
        .await;
    assert_eq!(failed_ids(&response), ["b", "c"]);
}

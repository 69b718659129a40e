//! Queues with `Hikyaku.MaximumBatchSize`. The clock is paused, so buckets refill only while a test sleeps.

use std::num::NonZeroU32;
use std::time::Duration;

use hikyaku_metadata::{Limit, TenantId};
use hikyaku_storage::LogConfig;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Client, Setup, TestServer, bodies};
use crate::tenant_limits::set_limits;

const SIZE: &str = "Hikyaku.MaximumBatchSize";
const SEND: &str = "SendMessageBatch";
const CHANGE: &str = "ChangeMessageVisibilityBatch";
const DELETE: &str = "DeleteMessageBatch";

/// A server with a standard queue of the largest batch size.
async fn start(setup: Setup) -> (TestServer, Client, String) {
    let log = LogConfig {
        segment_bytes: 2 << 20,
        max_entry_bytes: 512 << 10,
        max_batch_bytes: 512 << 10,
        cache_bytes: 4 << 20,
        ..LogConfig::small()
    };
    let server = TestServer::start_as(Setup { log, ..setup }).await;
    server.node.finalize(false).await.unwrap();
    let mut client = server.client().await;
    let url = client.create("q", json!({ SIZE: "1000" })).await;
    (server, client, url)
}

async fn create_fifo(client: &mut Client) -> String {
    client
        .create(
            "q.fifo",
            json!({ SIZE: "1000", "FifoQueue": "true", "ContentBasedDeduplication": "true" }),
        )
        .await
}

fn batch(url: &str, count: usize, entry: impl Fn(usize) -> Value) -> Value {
    let entries = (0..count).map(|number| {
        let mut entry = entry(number);
        entry["Id"] = number.to_string().into();
        entry
    });
    json!({ "QueueUrl": url, "Entries": entries.collect::<Value>() })
}

fn numbered(url: &str, count: usize) -> Value {
    batch(
        url,
        count,
        |number| json!({ "MessageBody": number.to_string(), "MessageGroupId": "g" }),
    )
}

fn handles(url: &str, messages: &[Value]) -> Value {
    batch(
        url,
        messages.len(),
        |number| json!({ "ReceiptHandle": messages[number]["ReceiptHandle"], "VisibilityTimeout": 0 }),
    )
}

fn up_to(url: &str, max: usize) -> Value {
    json!({ "QueueUrl": url, "MaxNumberOfMessages": max })
}

async fn receive(client: &mut Client, request: Value) -> Vec<Value> {
    let output = client.act("ReceiveMessage", request).await;
    output["Messages"].as_array().cloned().unwrap_or_default()
}

async fn successes(client: &mut Client, action: &str, request: Value) -> usize {
    client.act(action, request).await["Successful"]
        .as_array()
        .unwrap()
        .len()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_thousand_messages_take_one_request_of_each_action_and_a_hundred_units() {
    let (server, mut client, standard) = start(Setup::default()).await;
    let expected: Vec<String> = (0..1_000).map(|number| number.to_string()).collect();
    for url in [standard, create_fifo(&mut client).await] {
        assert_eq!(
            successes(&mut client, SEND, numbered(&url, 1_000)).await,
            1_000
        );
        for action in [CHANGE, DELETE] {
            let received = receive(&mut client, up_to(&url, 1_000)).await;
            assert_eq!(bodies(&received), expected);
            assert_eq!(
                successes(&mut client, action, handles(&url, &received)).await,
                1_000
            );
        }
        assert!(receive(&mut client, up_to(&url, 1_000)).await.is_empty());
    }
    let usage = server.records.meter().totals()[&TenantId::DEFAULT].quantities;
    // For each queue: its creation, five batches and an empty receive.
    assert_eq!(usage.standard_units + usage.fifo_units, 2 * 502);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_limit_is_that_of_the_queue_and_otherwise_ten() {
    let (_server, mut client, url) = start(Setup::default()).await;
    let set = |value: &str| json!({ "QueueUrl": url, "Attributes": { SIZE: value } });
    for value in ["9", "1001", "many"] {
        assert_eq!(
            client.refused("SetQueueAttributes", set(value)).await.1,
            "InvalidAttributeValue"
        );
    }
    for (value, limit) in [("25", 25), ("", 10)] {
        client.act("SetQueueAttributes", set(value)).await;
        assert_eq!(
            successes(&mut client, SEND, numbered(&url, limit)).await,
            limit
        );
        let more = limit + 1;
        for action in [SEND, CHANGE, DELETE] {
            let (_, code, message) = client.refused(action, numbered(&url, more)).await;
            assert_eq!(code, "AWS.SimpleQueueService.TooManyEntriesInBatchRequest");
            assert!(message.ends_with(&format!("are {limit}. You have sent {more}.")));
        }
        let (_, _, message) = client.refused("ReceiveMessage", up_to(&url, more)).await;
        assert!(message.contains(&format!("between 1 and {limit},")));
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_other_rules_of_a_batch_hold() {
    let (_server, mut client, url) = start(Setup::default()).await;
    let mut repeated = numbered(&url, 100);
    repeated["Entries"][99]["Id"] = "7".into();
    assert_eq!(client.refused(SEND, repeated).await.2, "Id 7 repeated.");
    let long = batch(&url, 100, |_| json!({ "MessageBody": "x".repeat(10_486) }));
    assert!(
        client
            .refused(SEND, long)
            .await
            .1
            .ends_with("BatchRequestTooLong")
    );
    let traced = http::Request::post("/")
        .header("Content-Type", "application/x-amz-json-1.0")
        .header("X-Amz-Target", "AmazonSQS.SendMessageBatch")
        .header("X-Amzn-Trace-Id", "x".repeat(1_049));
    let response = client.send(traced, numbered(&url, 1_000).to_string()).await;
    assert!(response.body.contains("longer than 1048 bytes"));
    let header = json!({ "DataType": "String", "StringValue": "x".repeat(10_486) });
    let traced = batch(
        &url,
        100,
        |_| json!({ "MessageBody": "m", "MessageSystemAttributes": { "AWSTraceHeader": header } }),
    );
    assert!(
        client
            .refused(SEND, traced)
            .await
            .1
            .ends_with("BatchRequestTooLong")
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn both_protocols_read_a_thousand_messages_with_ten_attributes_each() {
    let (_server, mut client, url) = start(Setup::default()).await;
    let attribute = |name| {
        (
            format!("{name}"),
            json!({ "DataType": "String", "StringValue": "v" }),
        )
    };
    let attributes: Value = ('a'..='j').map(attribute).collect();
    let request = batch(
        &url,
        1_000,
        |_| json!({ "MessageBody": "m", "MessageAttributes": attributes }),
    );
    assert_eq!(successes(&mut client, SEND, request).await, 1_000);

    let mut form = "Action=SendMessageBatch&QueueUrl=q".to_owned();
    for number in 1..=1_000 {
        let entry = format!("&SendMessageBatchRequestEntry.{number}");
        form += &format!("{entry}.Id={number}{entry}.MessageBody=m");
        for number in 1..=10 {
            let name = format!("{entry}.MessageAttribute.{number}");
            form += &format!(
                "{name}.Name=a{number}{name}.Value.DataType=String{name}.Value.StringValue=v"
            );
        }
    }
    let request =
        http::Request::post("/").header("Content-Type", "application/x-www-form-urlencoded");
    let response = client.send(request, form).await;
    assert_eq!(response.body.matches("<MessageId>").count(), 1_000);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_ends_at_a_mebibyte_and_its_attempt_can_be_repeated() {
    let (_server, mut client, _) = start(Setup::default()).await;
    let url = create_fifo(&mut client).await;
    for number in 0..20 {
        let body = format!("{number:02}").repeat(32 << 10);
        client
            .act(
                "SendMessage",
                json!({ "QueueUrl": url, "MessageBody": body, "MessageGroupId": "g" }),
            )
            .await;
    }
    let mut request = up_to(&url, 1_000);
    request["ReceiveRequestAttemptId"] = "attempt".into();
    let received = receive(&mut client, request.clone()).await;
    assert_eq!(received.len(), 16);
    let repeated = receive(&mut client, request).await;
    assert_eq!(handles(&url, &repeated), handles(&url, &received));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_is_filled_from_several_partitions() {
    let (_server, mut client, _) = start(Setup::default()).await;
    let url = client
        .create("wide", json!({ SIZE: "1000", "Hikyaku.Spread": "2" }))
        .await;
    for _ in 0..20 {
        client.act(SEND, numbered(&url, 40)).await;
    }
    assert_eq!(receive(&mut client, up_to(&url, 790)).await.len(), 790);
}

/// At one request per second and a burst of one, a hundred messages pass and then take ten seconds to pay for.
async fn assert_counts_as_ten_requests(client: &mut Client, action: &str, request: Value) {
    sleep(Duration::from_secs(11)).await;
    client.act(action, request.clone()).await;
    sleep(Duration::from_secs(8)).await;
    assert_eq!(
        client.refused(action, request.clone()).await.1,
        "RequestThrottled"
    );
    sleep(Duration::from_secs(3)).await;
    client.act(action, request).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_batch_above_the_burst_of_a_plan_leaves_debt() {
    let (server, mut client, url) = start(Setup::default()).await;
    set_limits(&server, &[(Limit::RequestsPerSecond, 1)]).await;
    assert_counts_as_ten_requests(&mut client, SEND, numbered(&url, 100)).await;
    assert_counts_as_ten_requests(&mut client, "ReceiveMessage", up_to(&url, 100)).await;
    assert_counts_as_ten_requests(&mut client, DELETE, numbered(&url, 100)).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_batch_above_the_burst_of_a_node_leaves_debt() {
    let mut setup = Setup::default();
    setup.config.limits.tenant_requests_per_second = NonZeroU32::new(1);
    let (_server, mut client, url) = start(setup).await;
    assert_counts_as_ten_requests(&mut client, SEND, numbered(&url, 100)).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn more_entries_than_the_largest_batch_get_the_documented_error() {
    let (_server, mut client, url) = start(Setup::default()).await;
    for (action, count) in [(SEND, 1_001), (CHANGE, 1_001), (DELETE, 2_500)] {
        let (_, code, message) = client.refused(action, numbered(&url, count)).await;
        assert_eq!(code, "AWS.SimpleQueueService.TooManyEntriesInBatchRequest");
        assert!(
            message.ends_with(&format!("You have sent {count}.")),
            "{message}"
        );

        let entries =
            (1..=count).map(|number| format!("&{action}RequestEntry.{number}.Id={number}"));
        let form = format!(
            "Action={action}&QueueUrl={url}{}",
            String::from_iter(entries)
        );
        let request =
            http::Request::post("/").header("Content-Type", "application/x-www-form-urlencoded");
        assert!(client.send(request, form).await.body.contains(&message));
    }
}

//! Caps, rates, deduplication windows and statistics through the SQS API. The clock is paused.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Client, TestServer, bodies};

pub const CAP: &str = "Hikyaku.MaxInFlight";
pub const GROUP_CAP: &str = "Hikyaku.MaxInFlightPerGroup";
pub const RATE: &str = "Hikyaku.Rate";
const GROUP_RATE: &str = "Hikyaku.RatePerGroup";
const DEBOUNCE: &str = "Hikyaku.DebounceSeconds";
const WINDOW: &str = "Hikyaku.DeduplicationSeconds";

/// A server with the standard queue `q`.
pub async fn start(attributes: Value) -> (TestServer, Client, String) {
    let server = TestServer::start().await;
    server.node.finalize(false).await.unwrap();
    let mut client = server.client().await;
    let url = client.create("q", attributes).await;
    (server, client, url)
}

/// The attributes that one name selects.
pub async fn read(client: &mut Client, url: &str, name: &str) -> Value {
    let request = json!({ "QueueUrl": url, "AttributeNames": [name] });
    client.act("GetQueueAttributes", request).await["Attributes"].take()
}

/// Sends one message for each group, with the group as its body.
async fn send(client: &mut Client, url: &str, groups: &[&str]) {
    for group in groups {
        let message = json!({ "QueueUrl": url, "MessageBody": group, "MessageGroupId": group });
        client.act("SendMessage", message).await;
    }
}

fn handle(url: &str, message: &Value) -> Value {
    json!({ "QueueUrl": url, "ReceiptHandle": message["ReceiptHandle"] })
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn each_limit_holds_messages_until_a_slot_or_token_is_free() {
    for (name, value, received, held) in [
        (CAP, "1", 1, "2"),
        (GROUP_CAP, "1", 2, "1"),
        (RATE, "1/10", 1, "2"),
        (GROUP_RATE, "1/10", 2, "1"),
    ] {
        let (_server, mut client, url) = start(json!({ name: value })).await;
        send(&mut client, &url, &["a", "a", "b"]).await;
        let first = client.receive(&url).await;
        assert_eq!(first.len(), received, "{name}");
        assert!(client.receive(&url).await.is_empty(), "{name}");
        let count = read(&mut client, &url, "Hikyaku.HeldMessages").await;
        assert_eq!(count["Hikyaku.HeldMessages"], held, "{name}");

        for message in &first {
            client.act("DeleteMessage", handle(&url, message)).await;
        }
        let poll = json!({ "QueueUrl": url, "WaitTimeSeconds": 20 });
        let next = client.act("ReceiveMessage", poll).await;
        assert_eq!(next["Messages"][0]["Body"], "a", "{name}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_visible_message_cannot_be_hidden_again_beyond_the_cap() {
    let (_server, mut client, url) = start(json!({ CAP: "2" })).await;
    send(&mut client, &url, &["a", "b"]).await;
    let mut change = handle(&url, &client.receive(&url).await[0]);
    change["VisibilityTimeout"] = 0.into();
    client.act("ChangeMessageVisibility", change.clone()).await;
    let lower = json!({ "QueueUrl": url, "Attributes": { CAP: "1" } });
    client.act("SetQueueAttributes", lower).await;
    change["VisibilityTimeout"] = 30.into();
    let (_, code, _) = client.refused("ChangeMessageVisibility", change).await;
    assert_eq!(code, "AWS.SimpleQueueService.MessageNotInflight");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn both_kinds_of_queue_deduplicate_within_their_window() {
    let (_server, mut client, standard) = start(json!({ WINDOW: "10" })).await;
    let attributes = json!({ WINDOW: "10", "FifoQueue": "true" });
    let fifo = client.create("q.fifo", attributes).await;
    for url in [&standard, &fifo] {
        let message = |body| json!({ "QueueUrl": url, "MessageBody": body, "MessageGroupId": "g", "MessageDeduplicationId": "d" });
        let first = client.act("SendMessage", message("first")).await;
        let duplicate = client.act("SendMessage", message("duplicate")).await;
        assert_eq!(duplicate["MessageId"], first["MessageId"]);
        sleep(Duration::from_secs(11)).await;
        client.act("SendMessage", message("later")).await;
        let received = client.receive(url).await;
        assert_eq!(bodies(&received), ["first", "later"]);
        assert_eq!(received[0]["Attributes"]["MessageDeduplicationId"], "d");
    }
    send(&mut client, &standard, &["plain", "plain"]).await;
    assert_eq!(bodies(&client.receive(&standard).await), ["plain", "plain"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_gets_the_last_debounced_message() {
    let (_server, mut client, url) = start(json!({ DEBOUNCE: "10:60" })).await;
    let mut sent = Value::Null;
    for body in ["first", "second", "last"] {
        let message =
            json!({ "QueueUrl": url, "MessageBody": body, "MessageDeduplicationId": "d" });
        sent = client.act("SendMessage", message).await;
        sleep(Duration::from_secs(6)).await;
        assert!(client.receive(&url).await.is_empty());
    }
    let poll = json!({ "QueueUrl": url, "WaitTimeSeconds": 20, "AttributeNames": ["All"] });
    let received = client.act("ReceiveMessage", poll).await["Messages"][0].take();
    assert_eq!(received["Body"], "last");
    assert_eq!(received["MessageId"], sent["MessageId"]);
    assert_eq!(received["Attributes"]["MessageDeduplicationId"], "d");
    assert!(client.receive(&url).await.is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_bad_value_or_combination_is_named_and_changes_nothing() {
    let (_server, mut client, url) = start(json!({})).await;
    let before = read(&mut client, &url, "All").await;
    for options in [
        json!({ CAP: "0" }),
        json!({ GROUP_CAP: "120001" }),
        json!({ RATE: "10" }),
        json!({ GROUP_RATE: "1/1:0" }),
        json!({ WINDOW: "86401" }),
        json!({ DEBOUNCE: "5" }),
        json!({ DEBOUNCE: "6:5" }),
        json!({ DEBOUNCE: "1:5", WINDOW: "1" }),
        json!({ DEBOUNCE: "1:5", "Hikyaku.Spread": "2" }),
        json!({ GROUP_CAP: "1", "Hikyaku.Priorities": "true" }),
        json!({ WINDOW: "1", "Hikyaku.Spread": "2" }),
    ] {
        for (action, request) in [
            (
                "SetQueueAttributes",
                json!({ "QueueUrl": url, "Attributes": options }),
            ),
            ("TagQueue", json!({ "QueueUrl": url, "Tags": options })),
            (
                "CreateQueue",
                json!({ "QueueName": "new", "tags": options }),
            ),
        ] {
            let (_, code, message) = client.refused(action, request).await;
            assert_eq!(code, "InvalidAttributeValue", "{action} {options}");
            let mut names = options.as_object().unwrap().keys();
            assert!(names.all(|name| message.contains(name)), "{message}");
        }
    }
    assert_eq!(read(&mut client, &url, "All").await, before);
    let tags = client
        .act("ListQueueTags", json!({ "QueueUrl": url }))
        .await;
    assert_eq!(tags["Tags"], Value::Null);
    let queues = client.act("ListQueues", json!({})).await;
    assert_eq!(queues["QueueUrls"], json!([url]));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_age_and_the_rates_are_returned_only_by_name() {
    let (_server, mut client, url) = start(json!({})).await;
    send(&mut client, &url, &["a"; 10]).await;
    let received = client.receive(&url).await;
    client
        .act("DeleteMessage", handle(&url, &received[0]))
        .await;
    sleep(Duration::from_millis(3_500)).await;
    let all = read(&mut client, &url, "All").await;
    assert!(!all.to_string().contains("Hikyaku."), "{all}");

    let mut number = async |name: &str| {
        let found = read(&mut client, &url, name).await;
        found[name].as_str().unwrap().parse::<f64>().unwrap()
    };
    let deleted = number("Hikyaku.DeletedPerSecond").await;
    let sent = number("Hikyaku.SentPerSecond").await;
    assert!(0.0 < deleted && deleted < sent, "{deleted}, {sent}");

    // On a standard queue the age can be four seconds too low.
    sleep(Duration::from_secs(10)).await;
    let age = number("Hikyaku.OldestMessageAgeSeconds").await;
    assert!((9.0..14.0).contains(&age), "{age}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn changes_to_a_queue_with_many_groups_are_spaced_out() {
    let (_server, mut client, url) = start(json!({ "Hikyaku.MaximumBatchSize": "1000" })).await;
    for (batches, is_spaced) in [(0, false), (4, true)] {
        for batch in 0..batches {
            let entries = (0..1_000).map(|id| json!({ "Id": id.to_string(), "MessageBody": "m", "MessageGroupId": format!("{batch}-{id}") }));
            client
                .act(
                    "SendMessageBatch",
                    json!({ "QueueUrl": url, "Entries": Vec::from_iter(entries) }),
                )
                .await;
        }
        let started = tokio::time::Instant::now();
        for cap in 1..=11 {
            client
                .act(
                    "SetQueueAttributes",
                    json!({ "QueueUrl": url, "Attributes": { GROUP_CAP: cap.to_string() } }),
                )
                .await;
        }
        assert_eq!(started.elapsed() >= Duration::from_millis(200), is_spaced);
    }
}

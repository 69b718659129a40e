//! The requests that an endpoint receives, and their pace.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hikyaku_test_support::wait::until;
use serde_json::json;
use tokio::time::Instant;

use super::fixture::{Fixture, TOPIC};
use super::receiver::{Post, Receiver};

/// Asserts that a request has exactly the common headers and `others`, which can replace them.
fn assert_headers(post: &Post, receiver: &Receiver, others: &[(&str, &str)]) {
    let length = post.body.len().to_string();
    let common = [
        ("host", receiver.url.split('/').nth(2).unwrap()),
        ("content-length", &length),
        ("content-type", "text/plain; charset=UTF-8"),
        ("connection", "Keep-Alive"),
        ("accept-encoding", "gzip,deflate"),
        ("user-agent", "Amazon Simple Notification Service Agent"),
        ("x-amz-sns-message-type", "Notification"),
        ("x-amz-sns-topic-arn", TOPIC),
    ];
    let expected = common.iter().chain(others);
    let expected: BTreeMap<_, _> = expected
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect();
    assert_eq!(post.headers, expected);
    assert_eq!(post.target, "POST /hook?key=a%20b");
}

#[tokio::test(crate = "seeded")]
async fn envelopes_have_exactly_the_headers_of_sns() {
    let (fixture, mut receiver) = (Fixture::start().await, Receiver::start().await);
    let arn = fixture.subscribe(&receiver.url, json!({})).await;
    let post = receiver.respond(200).await;
    let headers = [
        ("x-amz-sns-message-type", "SubscriptionConfirmation"),
        ("x-amz-sns-message-id", &post.member("MessageId")),
    ];
    assert_headers(&post, &receiver, &headers);

    fixture.follow(&post.member("SubscribeURL")).await;
    let id = fixture.publish("飛脚").await;
    let post = receiver.respond(204).await;
    let headers = [
        ("x-amz-sns-message-id", id.as_str()),
        ("x-amz-sns-subscription-arn", &arn),
    ];
    assert_headers(&post, &receiver, &headers);
    assert_eq!(post.member("MessageId"), id);
    assert_eq!(post.member("Message"), "飛脚");
}

#[tokio::test(crate = "seeded")]
async fn a_pusher_outlives_a_panic() {
    let fixture = Fixture::start().await;
    let (mut receiver, _) = fixture.confirmed(json!({})).await;
    let delivery = async {
        until("it has panicked", || {
            !fixture
                .0
                .node
                .supervisor()
                .watch_restarts()
                .borrow()
                .is_empty()
        })
        .await;
        (fixture.publish("later").await, receiver.respond(200).await)
    };
    let (id, post) = fixture.0.despite_panic("webhook", delivery).await;
    assert_eq!(post.member("MessageId"), id);
}

#[tokio::test(crate = "seeded")]
async fn a_raw_message_has_its_content_type_and_no_attributes() {
    let fixture = Fixture::start().await;
    let policy = json!({ "requestPolicy": { "headerContentType": "text/csv" } });
    let attributes = json!({ "RawMessageDelivery": "true", "DeliveryPolicy": policy });
    let (mut receiver, arn) = fixture.confirmed(attributes).await;
    // More than a queue accepts.
    let attributes: BTreeMap<_, _> = (0..11).map(|it| (format!("a{it}"), it)).collect();
    let members = json!({ "TopicArn": TOPIC, "Message": "a,b", "MessageAttributes": attributes });
    let published = fixture.sns("Publish", members).await;

    let post = receiver.respond(200).await;
    assert_eq!(post.body, "a,b");
    let id = published["MessageId"].as_str().unwrap();
    let headers = [
        ("content-type", "text/csv"),
        ("x-amz-sns-message-id", id),
        ("x-amz-sns-subscription-arn", &arn),
        ("x-amz-sns-rawdelivery", "true"),
    ];
    assert_headers(&post, &receiver, &headers);
}

#[tokio::test(crate = "seeded")]
async fn the_topic_s_throttle_policy_spreads_requests() {
    let fixture = Fixture::start().await;
    let policy = json!({ "http": { "defaultThrottlePolicy": { "maxReceivesPerSecond": 4 } } });
    let members =
        json!({ "TopicArn": TOPIC, "AttributeName": "DeliveryPolicy", "AttributeValue": policy });
    fixture.sns("SetTopicAttributes", members).await;
    let (mut receiver, _) = fixture
        .confirmed(json!({ "RawMessageDelivery": "true" }))
        .await;

    let start = Instant::now();
    for message in 0..8 {
        fixture.publish(&message.to_string()).await;
    }
    let mut bodies = BTreeSet::new();
    for _ in 0..8 {
        bodies.insert(receiver.respond(200).await.body);
    }
    assert_eq!(bodies.len(), 8);
    // A lower bound, so a slow machine cannot fail it.
    assert!(start.elapsed() >= Duration::from_secs(1));
}

#[tokio::test(crate = "seeded")]
async fn a_hanging_endpoint_holds_up_no_other() {
    const MESSAGES: usize = 40;
    let fixture = Fixture::start().await;
    let raw = json!({ "RawMessageDelivery": "true" });
    let (mut hanging, hanging_arn) = fixture.confirmed(raw.clone()).await;
    let (mut healthy, healthy_arn) = fixture.confirmed(raw).await;
    fixture.publish("first").await;
    let first = hanging.pending().await;
    for _ in 1..MESSAGES {
        fixture.publish("more").await;
    }

    for _ in 0..MESSAGES {
        healthy.respond(200).await;
    }
    let done = json!({ "Delivered": MESSAGES, "Failed": 0, "Backlog": 0 });
    fixture.described(&healthy_arn, done.clone()).await;
    let waiting = json!({ "Delivered": 0, "Backlog": MESSAGES });
    fixture.described(&hanging_arn, waiting).await;

    assert_eq!(first.respond(200).body, "first");
    for _ in 1..MESSAGES {
        hanging.respond(200).await;
    }
    fixture.described(&hanging_arn, done).await;
}

#[tokio::test(crate = "seeded")]
async fn a_hanging_request_holds_up_no_later_message() {
    let fixture = Fixture::start().await;
    let (mut receiver, _) = fixture
        .confirmed(json!({ "RawMessageDelivery": "true" }))
        .await;
    fixture.publish("slow").await;
    let slow = receiver.pending().await;
    fixture.publish("fast").await;
    assert_eq!(receiver.respond(200).await.body, "fast");
    assert_eq!(slow.respond(200).body, "slow");
}

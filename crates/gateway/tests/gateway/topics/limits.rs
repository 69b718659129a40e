//! The limits of a tenant cover its topics. The clock is paused, so buckets refill only while a test sleeps.

use std::net::TcpListener;
use std::time::Duration;

use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::Limit;
use serde_json::json;
use tokio::time::sleep;

use super::fixture::{Fixture, Rejection};
use crate::contract::sns::state::snapshot;
use crate::signers::{ALICE, BOB, ask, code};

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, Rejection>, code: &str, limit: &str) {
    let (found, message) = result.unwrap_err();
    assert_eq!(found, code, "{message}");
    assert!(message.contains(limit), "{message}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn topics_and_queues_share_the_limit_on_queues() {
    let fixture = Fixture::start().await;
    fixture.set_limit(ALICE, Limit::Queues, Some(2)).await;
    let topic = fixture.topic(ALICE, "t").await;
    fixture.queue(ALICE, "q", &topic).await;
    let result = fixture.try_sns(ALICE, "CreateTopic", json!({ "Name": "u" }));
    assert_rejected(result.await, "TopicLimitExceeded", "queues = 2");
    let (mut client, queue) = (fixture.0.client().await, json!({ "QueueName": "r" }));
    let answer = ask(&mut client, ALICE, "CreateQueue", queue).await;
    assert_eq!(code(&answer), (403, "OverLimit"));
    assert_eq!(fixture.topic(ALICE, "t").await, topic);
    fixture.topic(BOB, "u").await;

    let delete = json!({ "TopicArn": topic });
    fixture.sns(ALICE, "DeleteTopic", delete).await;
    fixture.topic(ALICE, "u").await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tenant_at_its_storage_limit_cannot_publish_or_subscribe_a_url() {
    let mut config = GatewayConfig::default();
    config.topics.allowed_networks = vec!["127.0.0.1/32".parse().unwrap()];
    let fixture = Fixture::start_with(config).await;
    let topic = fixture.topic(ALICE, "t").await;
    let queue = fixture.queue(ALICE, "q", &topic).await;
    fixture.subscribe(ALICE, &topic, &queue).await;
    fixture
        .set_limit(ALICE, Limit::StoredBytes, Some(1_000))
        .await;
    let body = "x".repeat(1_500);
    fixture.publish(ALICE, &topic, &body).await.unwrap();
    sleep(Duration::from_secs(3)).await;
    let result = fixture.publish(ALICE, &topic, &body).await;
    assert_rejected(result, "OverLimit", "stored_bytes = 1000");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let members = json!({ "TopicArn": topic, "Protocol": "http", "Endpoint": url });
    let before = snapshot(&fixture.0).await;
    let result = fixture.try_sns(ALICE, "Subscribe", members).await;
    assert_rejected(result, "OverLimit", "stored_bytes = 1000");
    assert_eq!(snapshot(&fixture.0).await, before);

    assert_eq!(fixture.drain(ALICE, "q").await, [body.as_str()]);
    sleep(Duration::from_secs(3)).await;
    fixture.publish(ALICE, &topic, &body).await.unwrap();
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn publishes_use_the_send_rate_of_the_owner() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    fixture.queue(ALICE, "q", &topic).await;
    fixture.allow_bob(&topic, &["Publish"]).await;
    fixture
        .set_limit(ALICE, Limit::RequestsPerSecond, Some(1))
        .await;
    fixture.set_limit(ALICE, Limit::RequestBurst, Some(3)).await;
    sleep(Duration::from_secs(10)).await;
    for caller in [ALICE, BOB, ALICE] {
        fixture.publish(caller, &topic, "m").await.unwrap();
    }
    for caller in [ALICE, BOB] {
        let result = fixture.publish(caller, &topic, "m").await;
        assert_rejected(result, "Throttled", "requests_per_second = 1");
    }
    let message = json!({ "QueueUrl": "q", "MessageBody": "m" });
    let answer = ask(&mut fixture.0.client().await, ALICE, "SendMessage", message).await;
    assert_eq!(code(&answer), (403, "RequestThrottled"));
    fixture.sns(ALICE, "ListTopics", json!({})).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn publishes_use_the_byte_rate() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    fixture
        .set_limit(ALICE, Limit::BytesPerSecond, Some(100))
        .await;
    let body = "x".repeat(2_000);
    fixture.publish(ALICE, &topic, &body).await.unwrap();
    let result = fixture.publish(ALICE, &topic, &body).await;
    assert_rejected(result, "Throttled", "bytes_per_second = 100");
    sleep(Duration::from_secs(22)).await;
    fixture.publish(ALICE, &topic, &body).await.unwrap();
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_work_of_filters_on_one_request_is_limited() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    for number in 0..26 {
        let conditions: Vec<_> = (0..150)
            .map(|it| json!({ "prefix": format!("{number}-{it}") }))
            .collect();
        let queue = fixture.queue(ALICE, &format!("q{number}"), &topic).await;
        let arn = fixture.subscribe(ALICE, &topic, &queue).await;
        fixture
            .set(ALICE, &arn, "FilterPolicyScope", json!("MessageBody"))
            .await;
        fixture
            .set(ALICE, &arn, "FilterPolicy", json!({ "a": conditions }))
            .await;
    }
    let body = |values: usize| format!(r#"{{"a":["25-0"{}]}}"#, ",1".repeat(values));
    let result = fixture.publish(ALICE, &topic, &body(125_000)).await;
    assert_rejected(result, "InvalidParameter", "filter policies");
    fixture.publish(ALICE, &topic, &body(300)).await.unwrap();
    assert_eq!(fixture.drain(ALICE, "q25").await, [body(300)]);
}

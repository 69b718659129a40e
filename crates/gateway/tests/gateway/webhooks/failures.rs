//! Retries, lasting failures and dead letters.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_test_node::PausedClock;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::fixture::{Fixture, TOPIC, immediate_retries};

#[tokio::test(crate = "seeded")]
async fn server_errors_throttling_and_lost_connections_are_retried_with_the_same_bytes() {
    let fixture = Fixture::start().await;
    let attributes = json!({ "DeliveryPolicy": immediate_retries(4) });
    let (mut receiver, arn) = fixture.confirmed(attributes).await;
    fixture.publish("again").await;

    let first = receiver.respond(500).await;
    assert_eq!(receiver.respond(429).await, first);
    // The first may be on a pooled connection, whose loss is not an attempt.
    for _ in 0..2 {
        assert_eq!(receiver.pending().await.post, first);
    }
    assert_eq!(receiver.respond(200).await, first);
    let counts = json!({ "Delivered": 1, "Failed": 0, "Backlog": 0 });
    fixture.described(&arn, counts).await;
}

#[tokio::test(crate = "seeded")]
async fn the_last_retry_is_delayed_and_followed_by_the_dead_letter_queue() {
    let fixture = Fixture::start().await;
    let mut policy = immediate_retries(1);
    policy["healthyRetryPolicy"]["numRetries"] = 2.into();
    let redrive = json!({ "deadLetterTargetArn": fixture.queue("dead").await });
    let attributes = json!({ "DeliveryPolicy": policy, "RedrivePolicy": redrive });
    let (mut receiver, arn) = fixture.confirmed(attributes).await;
    fixture.publish("doomed").await;

    receiver.respond(503).await;
    let second = receiver.pending().await;
    let failed = Instant::now();
    second.respond(503);
    let last = receiver.respond(503).await;
    // A lower bound, so a slow machine cannot fail it.
    assert!(failed.elapsed() >= Duration::from_millis(900));

    let dead = fixture.receive("dead").await;
    assert_eq!(dead["Body"], last.body);
    assert!(dead["MessageAttributes"].is_null(), "{dead}");
    let counts = json!({ "Delivered": 0, "Failed": 1, "DeadLettered": 1, "Backlog": 0 });
    let error = &fixture.described(&arn, counts).await["LastError"]["Message"];
    assert!(error.as_str().unwrap().contains("503"), "{error}");
    assert!(!receiver.has_request());
}

#[tokio::test(crate = "seeded")]
async fn redirects_and_client_errors_are_lasting_failures() {
    let fixture = Fixture::start().await;
    let attributes = json!({
        "RawMessageDelivery": "true",
        "DeliveryPolicy": immediate_retries(3),
        "RedrivePolicy": { "deadLetterTargetArn": fixture.queue("dead").await },
    });
    let (mut receiver, arn) = fixture.confirmed(attributes).await;
    for status in [301, 307, 400, 401, 404] {
        let message = status.to_string();
        fixture.publish(&message).await;
        assert_eq!(receiver.respond(status).await.body, message);
        assert_eq!(fixture.receive("dead").await["Body"], message);
    }
    let counts = json!({ "Failed": 5, "DeadLettered": 5, "Backlog": 0 });
    fixture.described(&arn, counts).await;
    assert!(!receiver.has_request());
}

#[tokio::test(crate = "seeded")]
async fn a_failure_without_a_dead_letter_queue_is_dropped_and_counted() {
    let fixture = Fixture::start().await;
    let missing = "arn:aws:sqs:us-east-1:000000000000:missing";
    let redrive = json!({ "RedrivePolicy": { "deadLetterTargetArn": missing } });
    let without = fixture.confirmed(json!({})).await;
    let with_missing = fixture.confirmed(redrive).await;
    fixture.publish("lost").await;

    let mut subscriptions = [without, with_missing];
    for (receiver, _) in &mut subscriptions {
        receiver.respond(410).await;
    }
    for (_, arn) in &subscriptions {
        let counts = json!({ "Failed": 1, "DeadLettered": 0, "Backlog": 0 });
        fixture.described(arn, counts).await;
    }
    let metrics = fixture.0.client().await.get("/metrics").await.body;
    assert!(metrics.contains("\nhikyaku_topic_dropped_total 2\n"));
}

#[tokio::test(crate = "seeded")]
async fn a_raw_dead_letter_keeps_its_attributes_and_gets_an_envelope_if_it_needs_one() {
    let fixture = Fixture::start().await;
    let attributes = json!({
        "RawMessageDelivery": "true",
        "RedrivePolicy": { "deadLetterTargetArn": fixture.queue("dead").await },
    });
    let (mut receiver, arn) = fixture.confirmed(attributes).await;
    let mut dead_letter_of = async |text: &str, attribute_count: usize| {
        let attributes = (0..attribute_count).map(|number| (format!("a{number}"), "v"));
        let attributes: BTreeMap<_, _> = attributes.collect();
        let members =
            json!({ "TopicArn": TOPIC, "Message": text, "MessageAttributes": attributes });
        fixture.sns("Publish", members).await;
        assert_eq!(receiver.respond(400).await.body, text);
        fixture.receive("dead").await
    };

    let raw = dead_letter_of("plain", 10).await;
    assert_eq!(raw["Body"], "plain");
    assert_eq!(raw["MessageAttributes"]["a9"]["StringValue"], "v");
    for (text, attribute_count) in [("a\u{1b}b", 1), ("plain", 255)] {
        let dead = dead_letter_of(text, attribute_count).await;
        let envelope: Value = serde_json::from_str(dead["Body"].as_str().unwrap()).unwrap();
        assert_eq!(envelope["Message"], text);
        assert_eq!(
            envelope["MessageAttributes"].as_object().unwrap().len(),
            attribute_count
        );
        assert!(envelope["Signature"].is_string(), "{envelope}");
    }
    fixture
        .described(&arn, json!({ "Failed": 3, "DeadLettered": 3 }))
        .await;
}

#[tokio::test(crate = "seeded")]
async fn a_wall_clock_that_is_far_ahead_fails_no_message() {
    let fixture = Fixture::start().await;
    let attributes = json!({ "DeliveryPolicy": immediate_retries(1) });
    let (mut receiver, _) = fixture.confirmed(attributes).await;
    fixture.publish("recent").await;

    let first = receiver.pending().await;
    PausedClock::set_ahead(Duration::from_hours(30 * 24));
    first.respond(503);
    assert!(receiver.respond(200).await.body.contains("recent"));
}

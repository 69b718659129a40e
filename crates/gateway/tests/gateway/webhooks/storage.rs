//! The dead letters of an HTTP subscription and the storage limit of their queue's owner.

use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::Limit;
use serde_json::json;

use super::fixture::{Fixture, STATUS};
use crate::signers::{ALICE, BOB};
use crate::topics;

#[tokio::test(crate = "seeded")]
async fn a_dead_letter_stays_in_the_buffer_while_another_tenant_has_no_room_for_it() {
    let mut config = GatewayConfig::default();
    config.topics.allowed_networks = vec!["127.0.0.0/8".parse().unwrap()];
    let tenants = topics::fixture::Fixture::start_with(config).await;
    let topic = tenants.topic(ALICE, "events").await;
    let dead = tenants.queue(BOB, "dead", &topic).await;
    tenants.set_limit(BOB, Limit::StoredBytes, Some(1)).await;
    let fixture = Fixture(tenants.0);
    let redrive = json!({ "RedrivePolicy": { "deadLetterTargetArn": dead } });
    let (mut receiver, arn) = fixture.confirmed(redrive).await;
    fixture.publish("fills the queue").await;
    receiver.respond(400).await;
    let before = fixture.described(&arn, json!({ "DeadLettered": 1 })).await;

    fixture.publish("waits").await;
    receiver.respond(400).await;
    let counts = json!({ "DeadLettered": 1, "Backlog": 1 });
    let reported = STATUS.until("the second failure", async || {
        Ok(fixture.described(&arn, counts.clone()).await["LastError"] != before["LastError"])
    });
    reported.await.unwrap();
}

#[tokio::test(crate = "seeded")]
async fn a_dead_letter_passes_the_length_limit_of_its_queue() {
    let mut config = GatewayConfig::default();
    config.topics.allowed_networks = vec!["127.0.0.0/8".parse().unwrap()];
    let tenants = topics::fixture::Fixture::start_with(config).await;
    let topic = tenants.topic(ALICE, "events").await;
    let dead = tenants.queue(BOB, "dead", &topic).await;
    let limit = json!({ "QueueUrl": "dead", "Attributes": { "Hikyaku.MaxBytes": "1" } });
    tenants.operate(BOB, "SetQueueAttributes", limit).await;
    let fixture = Fixture(tenants.0);
    let redrive = json!({ "RedrivePolicy": { "deadLetterTargetArn": dead } });
    let (mut receiver, arn) = fixture.confirmed(redrive).await;

    fixture.publish("above the limit").await;
    receiver.respond(400).await;

    let described = fixture.described(&arn, json!({ "DeadLettered": 1 })).await;
    assert_eq!(described["DeadLettered"], 1);
}

#[tokio::test(crate = "seeded")]
async fn the_rejection_of_a_publish_reveals_neither_the_url_nor_the_whole_arn() {
    let mut config = GatewayConfig::default();
    config.topics.allowed_networks = vec!["127.0.0.0/8".parse().unwrap()];
    let tenants = topics::fixture::Fixture::start_with(config).await;
    let topic = tenants.topic(ALICE, "events").await;
    let fixture = Fixture(tenants.0);
    let (_receiver, arn) = fixture.confirmed(json!({})).await;
    let tenants = topics::fixture::Fixture(fixture.0);
    tenants.set_limit(ALICE, Limit::StoredBytes, Some(1)).await;

    let (_, message) = tenants
        .publish(ALICE, &topic, "too large")
        .await
        .unwrap_err();

    let id = arn.rsplit(':').next().unwrap();
    assert!(
        message.contains(&id[..8]) && !message.contains(id) && !message.contains("127.0.0"),
        "{message}"
    );
}

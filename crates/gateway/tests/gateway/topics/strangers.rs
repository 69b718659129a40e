//! A tenant cannot fill the storage of another tenant through subscriptions.

use std::net::TcpListener;

use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::Limit;
use serde_json::json;

use super::fixture::{Fixture, tenant};
use crate::signers::{ALICE, BOB, Signer, act, keys_of, sealing};
use crate::tenant_isolation::arn_of;

const CAROL: Signer = Signer {
    tenant: "333333333333",
    id: "AKIACAROL",
    ..ALICE
};

/// A server with three tenants, and the ARN of a topic of Alice that Bob may subscribe to.
async fn start_with_shared_topic() -> (Fixture, String) {
    let mut config = GatewayConfig::default();
    config.topics.allowed_networks = vec!["127.0.0.0/8".parse().unwrap()];
    let fixture = Fixture::start_with(config).await;
    let access = keys_of(&[ALICE, BOB, CAROL]).with_sealing_keys(sealing(1));
    fixture.0.gateway.set_access(access);
    let topic = fixture.topic(ALICE, "t").await;
    fixture.allow_bob(&topic, &["Subscribe"]).await;
    (fixture, topic)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_that_allows_only_the_service_gets_no_confirmation_from_another_tenant() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    let policy = json!({ "Statement": { "Effect": "Allow", "Principal": { "Service": "sns.amazonaws.com" }, "Action": "sqs:SendMessage" } });
    let members = json!({ "QueueName": "q", "Attributes": { "Policy": policy.to_string() } });
    fixture.operate(BOB, "CreateQueue", members).await;
    let queue = arn_of(BOB, "q");
    for _ in 0..2 {
        fixture.subscribe(ALICE, &topic, &queue).await;
    }
    assert_eq!(fixture.drain(BOB, "q").await.len(), 0);

    // The owner consents by subscribing the queue itself.
    fixture.allow_bob(&topic, &["Subscribe"]).await;
    fixture.subscribe(BOB, &topic, &queue).await;
    fixture.publish(ALICE, &topic, "m").await.unwrap();
    assert_eq!(fixture.drain(BOB, "q").await, ["m"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_third_party_repeats_a_confirmation_only_while_the_queue_has_few_messages() {
    let (fixture, topic) = start_with_shared_topic().await;
    for owner in [ALICE, CAROL] {
        let queue = fixture.queue(owner, "q", &topic).await;
        for (requests, confirmations) in [(12, 10), (1, 1)] {
            for _ in 0..requests {
                fixture.subscribe(BOB, &topic, &queue).await;
            }
            assert_eq!(fixture.drain(owner, "q").await.len(), confirmations);
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_the_owner_of_the_topic_removes_the_pending_subscription_of_a_third_party() {
    let (fixture, topic) = start_with_shared_topic().await;
    let subscription = fixture.subscribe(BOB, &topic, &arn_of(ALICE, "q")).await;
    let input = json!({ "Arn": subscription }).to_string();
    for (caller, is_allowed) in [(BOB, false), (ALICE, true)] {
        let result = fixture
            .0
            .gateway
            .operate(tenant(caller), "Unsubscribe", input.as_bytes())
            .await;
        assert_eq!(result.is_ok(), is_allowed, "{result:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_with_a_backlog_gets_the_first_confirmation() {
    let (fixture, topic) = start_with_shared_topic().await;
    let queue = fixture.queue(ALICE, "q", &topic).await;
    let client = &mut fixture.0.client().await;
    for _ in 0..10 {
        let members = json!({ "QueueUrl": "q", "MessageBody": "m" });
        act(client, ALICE, "SendMessage", members).await;
    }
    for _ in 0..2 {
        fixture.subscribe(BOB, &topic, &queue).await;
    }
    assert_eq!(fixture.drain(ALICE, "q").await.len(), 11);
}

#[tokio::test(crate = "seeded")]
async fn the_confirmations_of_a_webhook_use_the_storage_of_its_subscriber() {
    let (fixture, topic) = start_with_shared_topic().await;
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", silent.local_addr().unwrap());
    let empty = fixture.charge(ALICE).await;
    for _ in 0..2 {
        fixture.subscribe(BOB, &topic, &url).await;
    }
    assert_eq!(fixture.charge(ALICE).await, empty);
    assert_ne!(fixture.charge(BOB).await, empty);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_third_party_cannot_add_a_dead_letter_queue_that_it_may_not_send_to() {
    let (fixture, topic) = start_with_shared_topic().await;
    let subscription = fixture.subscribe(BOB, &topic, &arn_of(BOB, "old")).await;
    for queue in [
        fixture.queue(ALICE, "q", &topic).await,
        fixture.queue(CAROL, "q", &topic).await,
        arn_of(CAROL, "missing"),
    ] {
        let redrive = json!({ "deadLetterTargetArn": queue }).to_string();
        let members = json!({
            "TopicArn": topic, "Protocol": "sqs", "Endpoint": arn_of(BOB, "new"), "Attributes": { "RedrivePolicy": redrive },
            "SubscriptionArn": subscription, "AttributeName": "RedrivePolicy", "AttributeValue": redrive,
        });
        for action in ["Subscribe", "SetSubscriptionAttributes"] {
            let (code, message) = fixture
                .try_sns(BOB, action, members.clone())
                .await
                .expect_err(action);
            assert_eq!(code, "AuthorizationError");
            assert!(message.ends_with(&queue), "{message}");
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_existing_dead_letter_queue_needs_to_allow_only_the_topic() {
    let (fixture, topic) = start_with_shared_topic().await;
    let endpoint = arn_of(BOB, "missing");
    let subscription = fixture.subscribe(BOB, &topic, &endpoint).await;
    for owner in [ALICE, CAROL] {
        let redrive = json!({ "deadLetterTargetArn": fixture.queue(owner, "dead", &topic).await });
        fixture.allow_bob_to_send(owner, "dead").await;
        fixture
            .set(BOB, &subscription, "RedrivePolicy", redrive.clone())
            .await;
        let permission = json!({ "QueueUrl": "dead", "Label": "bob" });
        act(
            &mut fixture.0.client().await,
            owner,
            "RemovePermission",
            permission,
        )
        .await;

        // A deployment repeats its requests.
        let members = json!({
            "TopicArn": topic, "Protocol": "sqs", "Endpoint": endpoint, "Attributes": { "RedrivePolicy": redrive.to_string() },
        });
        fixture.sns(BOB, "Subscribe", members).await;
        fixture
            .set(BOB, &subscription, "RedrivePolicy", redrive)
            .await;
        fixture.publish(ALICE, &topic, "m").await.unwrap();
        assert_eq!(fixture.drain(owner, "dead").await, ["m"]);
    }
}

#[tokio::test(crate = "seeded")]
async fn subscribing_a_webhook_needs_room_only_in_the_storage_of_its_subscriber() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", silent.local_addr().unwrap());
    for (full, is_accepted) in [(ALICE, true), (BOB, false)] {
        let (fixture, topic) = start_with_shared_topic().await;
        fixture.queue(full, "q", &topic).await;
        let message = json!({ "QueueUrl": "q", "MessageBody": "fills the storage" });
        fixture.operate(full, "SendMessage", message).await;
        fixture.set_limit(full, Limit::StoredBytes, Some(1)).await;

        let members = json!({ "TopicArn": topic, "Protocol": "http", "Endpoint": url });
        let result = fixture.try_sns(BOB, "Subscribe", members).await;

        assert_eq!(result.is_ok(), is_accepted, "{result:?}");
    }
}

//! What endpoints that hang may hold, and what waits meanwhile.

use hikyaku_delivery::{WebhookConfig, WebhookUsage};
use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::{CreateTenant, SetTenantState, TenantId, TenantState};
use serde_json::{Value, json};

use super::fixture::{Fixture, STATUS, TOPIC, immediate_retries};
use super::receiver::Receiver;
use crate::contract::sns::wire;
use crate::signers::{BOB, form_request, send_signed};

/// A server with 40 requests, of which a tenant gets 10.
async fn start(body_bytes: usize) -> Fixture {
    let mut config = GatewayConfig::default();
    config.topics.allowed_networks = vec!["127.0.0.0/8".parse().unwrap()];
    config.topics.webhooks = WebhookConfig {
        descriptors: 64,
        body_bytes,
    };
    Fixture::start_with(config).await
}

fn raw_with_one_retry() -> Value {
    json!({ "RawMessageDelivery": "true", "DeliveryPolicy": immediate_retries(1) })
}

/// Subscribes an endpoint of Bob to Alice's topic.
async fn endpoint_of_bob(fixture: &Fixture) -> Receiver {
    let permission = json!({
        "TopicArn": TOPIC, "Label": "bob", "AWSAccountId": [BOB.tenant], "ActionName": ["Subscribe"],
    });
    fixture.sns("AddPermission", permission).await;
    let mut receiver = Receiver::start().await;
    let members = json!({
        "TopicArn": TOPIC, "Protocol": "http", "Endpoint": receiver.url, "Attributes": raw_with_one_retry(),
    });
    let request = form_request(&wire::form("Subscribe", &members));
    let response = send_signed(&mut fixture.0.client().await, BOB, "sns", request).await;
    assert_eq!(response.status, 200, "{response:?}");
    let link = receiver.respond(200).await.member("SubscribeURL");
    fixture.follow(&link).await;
    receiver
}

/// Waits until the status of a subscription contains a text.
async fn reported(fixture: &Fixture, text: &str) {
    let describe = || fixture.operate("DescribeTopic", json!({ "Name": "events" }));
    let is_shown = async || Ok(describe().await.to_string().contains(text));
    STATUS.until(text, is_shown).await.unwrap();
}

fn usage_of_alice(fixture: &Fixture) -> WebhookUsage {
    fixture.0.gateway.webhook_usage()[&TenantId::DEFAULT]
}

#[tokio::test(crate = "seeded")]
async fn a_hanging_server_leaves_requests_for_other_servers_and_tenants() {
    const SUBSCRIPTIONS: usize = 12;
    let fixture = start(64 << 20).await;
    let (mut healthy, _) = fixture.confirmed(raw_with_one_retry()).await;
    let mut of_bob = endpoint_of_bob(&fixture).await;
    let mut hanging = Receiver::start().await;
    for number in 0..SUBSCRIPTIONS {
        fixture
            .subscribe(&format!("{}{number}", hanging.url), json!({}))
            .await;
    }
    reported(&fixture, "delayed: the owner's share").await;
    let usage = usage_of_alice(&fixture);
    assert_eq!(usage.requests, 7, "{usage:?}");

    fixture.publish("passes").await;
    assert_eq!(healthy.respond(200).await.body, "passes");
    assert_eq!(of_bob.respond(200).await.body, "passes");
    let metrics = fixture.0.client().await.get("/metrics").await.body;
    assert!(metrics.contains("\nhikyaku_webhook_waiting_subscriptions 5\n"));
    // This fails if one of the requests has timed out.
    for _ in 0..SUBSCRIPTIONS {
        hanging.respond(200).await;
    }
}

#[tokio::test(crate = "seeded")]
async fn large_bodies_wait_for_their_tenants_memory_without_using_a_retry() {
    const MESSAGES: usize = 6;
    let fixture = start(2 << 20).await;
    let (mut slow, arn) = fixture.confirmed(raw_with_one_retry()).await;
    let mut of_bob = endpoint_of_bob(&fixture).await;
    for number in 0..MESSAGES {
        fixture.publish(&number.to_string().repeat(250_000)).await;
        of_bob.respond(200).await;
    }
    reported(&fixture, "delayed: the owner's share").await;
    let usage = usage_of_alice(&fixture);
    assert!(
        (250_000..512 << 10).contains(&usage.body_bytes),
        "{usage:?}"
    );
    assert!(fixture.0.node.body_memory_bytes() < 1 << 20);

    for _ in 0..2 * MESSAGES {
        slow.respond(500).await;
    }
    fixture
        .described(&arn, json!({ "Failed": MESSAGES, "Backlog": 0 }))
        .await;
}

#[tokio::test(crate = "seeded")]
async fn a_hanging_request_holds_only_its_own_message_of_a_batch() {
    const BODY_BYTES: usize = 3_000;
    let fixture = Fixture::start().await;
    let (mut receiver, _) = fixture.confirmed(raw_with_one_retry()).await;
    let entries: Vec<_> = (0..10)
        .map(|id| json!({ "Id": id.to_string(), "Message": "x".repeat(BODY_BYTES) }))
        .collect();
    let batch = json!({ "TopicArn": TOPIC, "PublishBatchRequestEntries": entries });
    // A pusher takes more messages at once after it has seen their size.
    for responses in [10, 10, 9] {
        fixture.sns("PublishBatch", batch.clone()).await;
        for _ in 0..responses {
            receiver.respond(200).await;
        }
    }
    let hanging = receiver.pending().await;
    let holds_one =
        async || Ok((BODY_BYTES..2 * BODY_BYTES).contains(&fixture.0.node.body_memory_bytes()));
    STATUS.until("one body is held", holds_one).await.unwrap();
    // This fails if the request has timed out.
    hanging.respond(200);
}

#[tokio::test(crate = "seeded")]
async fn a_suspension_holds_webhooks_without_using_a_retry() {
    let fixture = Fixture::start().await;
    let (node, tenant) = (&fixture.0.node, TenantId::parse(BOB.tenant).unwrap());
    let name = "bob".to_owned();
    node.create_tenant(CreateTenant { tenant, name })
        .await
        .unwrap();
    let set_state = |state| node.set_tenant_state(SetTenantState { tenant, state });
    let mut of_bob = endpoint_of_bob(&fixture).await;

    set_state(TenantState::Suspended).await.unwrap();
    fixture.publish("held").await;
    reported(&fixture, "delayed: the subscription's owner is suspended").await;
    assert!(!of_bob.has_request());
    assert!(fixture.0.gateway.webhook_usage().is_empty());

    set_state(TenantState::Active).await.unwrap();
    assert_eq!(of_bob.respond(500).await.body, "held");
    assert_eq!(of_bob.respond(200).await.body, "held");
}

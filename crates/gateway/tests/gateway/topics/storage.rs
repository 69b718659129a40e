//! Who is charged for messages on their way to a queue, and how a tenant gets below its storage limit again.

use std::time::Duration;

use hikyaku_cluster::StorageCharge;
use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::{Limit, SetTenantState, TenantState};
use serde_json::json;
use tokio::time::sleep;

use super::fixture::{Fixture, tenant};
use crate::signers::{ALICE, BOB, Signer};
use crate::tenant_isolation::arn_of;

const LIMIT: u64 = 10_000;

/// Longer than the reports of stored bytes and the relay's retries take, on the paused clock.
const SETTLED: Duration = Duration::from_secs(5);

/// Several grace periods for inherited bytes above the limit.
const DISCARDED: Duration = Duration::from_secs(60);

/// Alice and Bob, each with the same limit and the queues `inbox` and `ballast`.
struct Tenants(Fixture);

/// A message of 1,000 bytes.
fn body(number: usize) -> String {
    format!("{number:01000}")
}

impl Tenants {
    async fn start() -> Self {
        let mut config = GatewayConfig::default();
        config.topics.inherited_grace_ms = 10_000;
        Self::start_with(config).await
    }

    async fn start_with(config: GatewayConfig) -> Self {
        let fixture = Fixture::start_with(config).await;
        for owner in [ALICE, BOB] {
            for name in ["inbox", "ballast"] {
                fixture.queue(owner, name, "arn:aws:sns:*:*:*").await;
            }
            fixture
                .set_limit(owner, Limit::StoredBytes, Some(LIMIT))
                .await;
        }
        Self(fixture)
    }

    /// Creates a topic, and subscribes the subscriber's `inbox`. Returns both ARNs.
    async fn connect(&self, publisher: Signer, name: &str, subscriber: Signer) -> (String, String) {
        let topic = self.0.topic(publisher, name).await;
        let permission = json!({
            "TopicArn": topic, "Label": "l", "AWSAccountId": [subscriber.tenant], "ActionName": ["Subscribe"],
        });
        self.0.sns(publisher, "AddPermission", permission).await;
        let subscription = self
            .0
            .subscribe(subscriber, &topic, &arn_of(subscriber, "inbox"))
            .await;
        (topic, subscription)
    }

    async fn store(&self, owner: Signer, bytes: u64) {
        let message = json!({ "QueueUrl": "ballast", "MessageBody": "x".repeat(bytes as usize) });
        self.0.operate(owner, "SendMessage", message).await;
        sleep(SETTLED).await;
    }

    async fn publish(&self, publisher: Signer, topic: &str, count: usize) -> Vec<String> {
        let bodies: Vec<String> = (0..count).map(body).collect();
        for body in &bodies {
            self.0.publish(publisher, topic, body).await.unwrap();
        }
        sleep(SETTLED).await;
        bodies
    }

    async fn delete_topic(&self, topic: &str) {
        self.0
            .sns(ALICE, "DeleteTopic", json!({ "TopicArn": topic }))
            .await;
        sleep(SETTLED).await;
    }

    /// Consumes an `inbox` until nothing more arrives, and returns the sorted bodies.
    async fn consume(&self, owner: Signer) -> Vec<String> {
        let mut all = Vec::new();
        loop {
            sleep(SETTLED).await;
            let arrived = self.0.drain(owner, "inbox").await;
            if arrived.is_empty() {
                all.sort();
                return all;
            }
            all.extend(arrived);
        }
    }

    async fn waiting_items(&self) -> u64 {
        self.0.metric("hikyaku_topic_backlog_messages").await as u64
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_foreign_message_that_does_not_fit_blocks_no_publish_behind_it() {
    let tenants = Tenants::start().await;
    let (foreign, _) = tenants.connect(ALICE, "t", BOB).await;
    let (own, _) = tenants.connect(BOB, "t", BOB).await;
    tenants.store(BOB, 9_000).await;
    let large = "x".repeat(2_500);
    for _ in 0..4 {
        tenants.0.publish(ALICE, &foreign, &large).await.unwrap();
    }
    assert_eq!(tenants.0.charge(BOB).await.messages, 11_500);
    assert_eq!(tenants.consume(BOB).await.len(), 4);
    for _ in 0..2 {
        let published = tenants.publish(BOB, &own, 1).await;
        assert_eq!(tenants.consume(BOB).await, published);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tenant_whose_backlog_fills_its_limit_still_gets_deliveries() {
    let tenants = Tenants::start().await;
    let (to_bob, _) = tenants.connect(ALICE, "t", BOB).await;
    let (to_alice, _) = tenants.connect(BOB, "t", ALICE).await;
    tenants.store(BOB, LIMIT).await;
    let published = tenants.publish(ALICE, &to_bob, 10).await;
    assert_eq!(tenants.0.charge(ALICE).await.backlog, LIMIT);
    tenants
        .0
        .set_limit(BOB, Limit::StoredBytes, Some(LIMIT + 1_000))
        .await;
    tenants.0.publish(BOB, &to_alice, "reply").await.unwrap();

    assert_eq!(tenants.consume(ALICE).await, ["reply"]);
    tenants.0.drain(BOB, "ballast").await;
    assert_eq!(tenants.consume(BOB).await, published);
    assert_eq!(tenants.0.charge(ALICE).await, StorageCharge::default());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn unsubscribing_a_full_queue_frees_the_publisher_and_loses_nothing() {
    let tenants = Tenants::start().await;
    let (topic, subscription) = tenants.connect(ALICE, "t", BOB).await;
    tenants.store(BOB, LIMIT).await;
    let published = tenants.publish(ALICE, &topic, 10).await;
    let (code, _) = tenants.0.publish(ALICE, &topic, "m").await.unwrap_err();
    assert_eq!(code, "OverLimit");

    tenants
        .0
        .sns(
            ALICE,
            "Unsubscribe",
            json!({ "SubscriptionArn": subscription }),
        )
        .await;
    sleep(SETTLED).await;
    tenants.store(ALICE, LIMIT).await;
    assert_eq!(tenants.0.charge(BOB).await.inherited, LIMIT);
    tenants.0.drain(BOB, "ballast").await;
    assert_eq!(tenants.consume(BOB).await, published);
    assert_eq!(tenants.0.charge(BOB).await, StorageCharge::default());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_backlogs_of_deleted_topics_are_charged_and_bounded_behind_a_live_one() {
    let tenants = Tenants::start().await;
    tenants.store(BOB, LIMIT).await;
    let (live, _) = tenants.connect(ALICE, "live", BOB).await;
    for _ in 0..4 {
        tenants.0.publish(ALICE, &live, "live").await.unwrap();
    }
    for _ in 0..3 {
        let (topic, _) = tenants.connect(ALICE, "t", BOB).await;
        tenants.publish(ALICE, &topic, 9).await;
        tenants.delete_topic(&topic).await;
        sleep(DISCARDED).await;
        let inherited = tenants.0.charge(BOB).await.inherited;
        assert_eq!(inherited, (tenants.waiting_items().await - 4) * 1_000);
        // Each of up to four outboxes rounds its part to whole messages.
        assert!((LIMIT - 4_000..=LIMIT).contains(&inherited), "{inherited}");
    }

    tenants.0.drain(BOB, "ballast").await;
    let arrived = tenants.consume(BOB).await;
    assert_eq!(arrived.iter().filter(|body| *body == "live").count(), 4);
    let dropped = tenants.0.metric("hikyaku_topic_dropped_total").await;
    assert_eq!(arrived.len() + dropped as usize, 4 + 3 * 9);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_dead_letter_queue_takes_what_a_full_tenant_cannot_inherit() {
    let tenants = Tenants::start().await;
    tenants.0.set_limit(ALICE, Limit::StoredBytes, None).await;
    tenants.store(BOB, LIMIT).await;
    let (topic, subscription) = tenants.connect(ALICE, "t", BOB).await;
    let policy = json!({ "Statement": [{
        "Effect": "Allow", "Principal": { "Service": "sns.amazonaws.com" }, "Action": "sqs:SendMessage",
        "Condition": { "ArnEquals": { "aws:SourceArn": topic } },
    }] });
    let members = json!({ "QueueUrl": "inbox", "Attributes": { "Policy": policy.to_string() } });
    tenants
        .0
        .operate(ALICE, "SetQueueAttributes", members)
        .await;
    let redrive = json!({ "deadLetterTargetArn": arn_of(ALICE, "inbox") });
    tenants
        .0
        .set(BOB, &subscription, "RedrivePolicy", redrive)
        .await;
    let published = tenants.publish(ALICE, &topic, 15).await;
    tenants.delete_topic(&topic).await;
    sleep(DISCARDED).await;

    let mut arrived = tenants.consume(ALICE).await;
    assert!(arrived.len() >= 5, "{}", arrived.len());
    tenants.0.drain(BOB, "ballast").await;
    arrived.extend(tenants.consume(BOB).await);
    arrived.sort();
    assert_eq!(arrived, published);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_backlog_of_a_deleted_tenant_counts_for_its_queue_until_that_is_deleted() {
    let tenants = Tenants::start().await;
    let (topic, _) = tenants.connect(BOB, "t", ALICE).await;
    tenants.store(ALICE, LIMIT).await;
    tenants.publish(BOB, &topic, 3).await;
    let deletion = SetTenantState {
        tenant: tenant(BOB),
        state: TenantState::Deleting,
    };
    tenants.0.0.node.set_tenant_state(deletion).await.unwrap();
    sleep(SETTLED).await;
    assert_eq!(tenants.0.charge(BOB).await, StorageCharge::default());
    assert_eq!(tenants.0.charge(ALICE).await.inherited, 3_000);

    tenants
        .0
        .operate(ALICE, "DeleteQueue", json!({ "QueueUrl": "inbox" }))
        .await;
    sleep(SETTLED).await;
    assert_eq!(tenants.0.charge(ALICE).await.total(), LIMIT);
    assert_eq!(tenants.waiting_items().await, 0);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replay_behind_a_foreign_message_shows_why_it_waits_and_proceeds_with_a_full_history() {
    let tenants = Tenants::start().await;
    let history =
        json!({ "QueueUrl": "inbox", "Attributes": { "Hikyaku.HistorySeconds": "3600" } });
    tenants.0.operate(BOB, "SetQueueAttributes", history).await;
    let (topic, _) = tenants.connect(ALICE, "t", BOB).await;
    tenants.publish(ALICE, &topic, 10).await;
    assert_eq!(tenants.consume(BOB).await.len(), 10);
    // Only a topic in the partition of the queue shares an outbox with its replay.
    for name in ["a", "b", "c", "d"] {
        let (topic, _) = tenants.connect(ALICE, name, BOB).await;
        tenants.publish(ALICE, &topic, 1).await;
    }
    assert_eq!(tenants.waiting_items().await, 4);

    tenants
        .0
        .set_limit(BOB, Limit::StoredBytes, Some(LIMIT / 2))
        .await;
    let inbox = json!({ "QueueUrl": "inbox" });
    tenants.0.operate(BOB, "StartReplay", inbox.clone()).await;
    // A lasting delay is recorded every 30 s.
    sleep(Duration::from_secs(30)).await;
    let described = tenants.0.operate(BOB, "DescribeReplay", inbox).await;
    assert_eq!(
        described["Replay"]["DelayReason"], "the queue's owner is at its limit of stored bytes",
        "{described}"
    );

    tenants
        .0
        .set_limit(BOB, Limit::StoredBytes, Some(LIMIT))
        .await;
    let arrived = tenants.consume(BOB).await;
    assert!((0..10).all(|number| arrived.contains(&body(number))));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn envelopes_count_when_they_are_published() {
    let tenants = Tenants::start().await;
    let topic = tenants.0.topic(ALICE, "t").await;
    for name in ["a", "b", "c"] {
        let queue = tenants.0.queue(ALICE, name, &topic).await;
        let members = json!({ "TopicArn": topic, "Protocol": "sqs", "Endpoint": queue });
        tenants.0.sns(ALICE, "Subscribe", members).await;
    }
    let mut accepted = 0;
    for _ in 0..10 {
        accepted += usize::from(tenants.0.publish(ALICE, &topic, "small").await.is_ok());
    }
    sleep(SETTLED).await;
    let stored = tenants.0.charge(ALICE).await.total();
    assert!((LIMIT * 2 / 3..=LIMIT).contains(&stored), "{stored}");
    assert_eq!(tenants.0.drain(ALICE, "a").await.len(), accepted);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn envelopes_count_when_they_reach_another_tenant() {
    let tenants = Tenants::start().await;
    tenants.0.set_limit(ALICE, Limit::StoredBytes, None).await;
    let (topic, subscription) = tenants.connect(ALICE, "t", BOB).await;
    tenants
        .0
        .set(BOB, &subscription, "RawMessageDelivery", json!("false"))
        .await;
    tenants.store(BOB, LIMIT - 500).await;
    for _ in 0..4 {
        tenants.0.publish(ALICE, &topic, "small").await.unwrap();
    }
    sleep(SETTLED).await;
    assert_eq!(tenants.waiting_items().await, 3);
    assert_eq!(tenants.consume(BOB).await.len(), 4);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn by_default_an_inherited_backlog_outlasts_the_restart_of_its_consumer() {
    let tenants = Tenants::start_with(GatewayConfig::default()).await;
    tenants
        .0
        .set_limit(BOB, Limit::StoredBytes, Some(1_000))
        .await;
    let (topic, _) = tenants.connect(ALICE, "t", BOB).await;
    let published = tenants.publish(ALICE, &topic, 4).await;
    tenants.delete_topic(&topic).await;
    sleep(DISCARDED).await;
    assert_eq!(tenants.consume(BOB).await, published);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_slow_consumer_keeps_an_inherited_backlog_above_its_limit() {
    let tenants = Tenants::start().await;
    tenants
        .0
        .set_limit(BOB, Limit::StoredBytes, Some(1_000))
        .await;
    let (topic, _) = tenants.connect(ALICE, "t", BOB).await;
    let published = tenants.publish(ALICE, &topic, 8).await;
    tenants
        .0
        .sns(ALICE, "DeleteTopic", json!({ "TopicArn": topic }))
        .await;
    assert_eq!(tenants.consume(BOB).await, published);
}

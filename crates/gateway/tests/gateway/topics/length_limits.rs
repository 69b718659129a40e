//! Queues with `Hikyaku.MaxMessages` or `Hikyaku.MaxBytes`, as subscribers and beside the other queues of their tenant.

use std::time::Duration;

use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::Limit;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::fixture::{Fixture, open_to_all};
use crate::signers::{ALICE, BOB, Signer, act};
use crate::tenant_isolation::arn_of;

const BACKLOG_MESSAGES: u32 = 3;

/// More than fit the queue and the backlogs of both partitions.
const PUBLISHES: usize = 12;

/// Longer than the relay's longest pause and its trim, on the paused clock.
const SETTLED: Duration = Duration::from_secs(2);

/// Alice's topic `t`, to which the owner subscribes the queue `jobs` with room for two messages.
async fn start(owner: Signer, backlog_messages: u32) -> (Fixture, String) {
    let mut config = GatewayConfig::default();
    config.topics.backlog_messages = backlog_messages;
    let fixture = Fixture::start_with(config).await;
    let topic = fixture.topic(ALICE, "t").await;
    fixture.allow_bob(&topic, &["Subscribe"]).await;
    let queue = fixture.queue(owner, "jobs", &topic).await;
    set(
        &fixture,
        owner,
        "jobs",
        json!({ "Hikyaku.MaxMessages": "2" }),
    )
    .await;
    fixture.subscribe(owner, &topic, &queue).await;
    (fixture, topic)
}

async fn set(fixture: &Fixture, owner: Signer, queue: &str, attributes: Value) {
    let members = json!({ "QueueUrl": queue, "Attributes": attributes });
    fixture.operate(owner, "SetQueueAttributes", members).await;
}

async fn number(fixture: &Fixture, owner: Signer, queue: &str, name: &str) -> usize {
    let members = json!({ "QueueUrl": queue, "AttributeNames": [name] });
    let response = fixture.operate(owner, "GetQueueAttributes", members).await;
    response["Attributes"][name]
        .as_str()
        .unwrap()
        .parse()
        .unwrap()
}

async fn length(fixture: &Fixture, owner: Signer, queue: &str) -> usize {
    number(fixture, owner, queue, "ApproximateNumberOfMessages").await
}

/// Returns the bodies that were acknowledged, in their sorted order.
async fn publish_all(fixture: &Fixture, topic: &str) -> Vec<String> {
    let mut acknowledged = Vec::new();
    for body in (0..PUBLISHES).map(|number| format!("{number:02}")) {
        match fixture.publish(ALICE, topic, &body).await {
            Ok(()) => acknowledged.push(body),
            Err((code, _)) => assert_eq!(code, "Throttled"),
        }
        sleep(SETTLED).await;
    }
    acknowledged
}

/// Consumes `jobs` until nothing more arrives, and checks its limit meanwhile. Returns the sorted bodies.
async fn consume_all(fixture: &Fixture, owner: Signer) -> Vec<String> {
    let mut consumed = Vec::new();
    for _ in 0..PUBLISHES {
        assert!(length(fixture, owner, "jobs").await <= 2);
        consumed.extend(fixture.drain(owner, "jobs").await);
        sleep(SETTLED).await;
    }
    consumed.sort();
    consumed
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn copies_wait_for_room_and_the_subscription_names_the_limit() {
    let (fixture, topic) = start(ALICE, 100).await;
    let acknowledged = publish_all(&fixture, &topic).await;

    // As much as the limit waits in each partition of the topic.
    assert!((4..=6).contains(&acknowledged.len()), "{acknowledged:?}");
    assert_eq!(length(&fixture, ALICE, "jobs").await, 2);
    let described = fixture.operate(ALICE, "DescribeTopic", json!({ "Name": "t" }));
    let subscription = described.await["Subscriptions"][0].to_string();
    let reason = "delayed: the queue is at its limit Hikyaku.MaxMessages";
    assert!(subscription.contains(reason), "{subscription}");
    assert_eq!(consume_all(&fixture, ALICE).await, acknowledged);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_runaway_publisher_does_not_use_up_the_storage_of_the_other_queues() {
    let (fixture, topic) = start(ALICE, 1_000).await;
    let limit = json!({ "Hikyaku.MaxMessages": "", "Hikyaku.MaxBytes": "10000" });
    set(&fixture, ALICE, "jobs", limit).await;
    fixture
        .set_limit(ALICE, Limit::StoredBytes, Some(100_000))
        .await;
    fixture
        .operate(ALICE, "CreateQueue", json!({ "QueueName": "other" }))
        .await;
    let body = "x".repeat(3_000);

    for _ in 0..100 {
        if let Err((code, _)) = fixture.publish(ALICE, &topic, &body).await {
            assert_eq!(code, "Throttled");
        }
        sleep(Duration::from_millis(50)).await;
    }

    let members = json!({ "QueueUrl": "other", "MessageBody": body });
    act(&mut fixture.0.client().await, ALICE, "SendMessage", members).await;
    set(&fixture, ALICE, "jobs", json!({ "Hikyaku.MaxBytes": "" })).await;
    fixture.publish(ALICE, &topic, "again").await.unwrap();
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn copies_that_wait_cause_no_log_entries_and_enter_when_the_messages_expire() {
    let (fixture, topic) = start(ALICE, 100).await;
    set(
        &fixture,
        ALICE,
        "jobs",
        json!({ "MessageRetentionPeriod": "120" }),
    )
    .await;
    for body in ["a", "b", "waits"] {
        fixture.publish(ALICE, &topic, body).await.unwrap();
        sleep(SETTLED).await;
    }

    assert!(fixture.log_entries_during(Duration::from_secs(20)).await < 10);
    sleep(Duration::from_secs(110)).await;
    assert_eq!(fixture.drain(ALICE, "jobs").await, ["waits"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_full_queue_cannot_stop_the_topic_of_another_tenant() {
    let (fixture, topic) = start(BOB, BACKLOG_MESSAGES).await;
    let acknowledged = publish_all(&fixture, &topic).await;

    assert_eq!(acknowledged.len(), PUBLISHES);
    assert_eq!(fixture.drain(BOB, "jobs").await, acknowledged);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn waiting_copies_of_its_own_topics_cannot_stop_the_topic_of_another_tenant() {
    let (fixture, topic) = start(BOB, BACKLOG_MESSAGES).await;
    let policy = json!({ "Statement": {
        "Effect": "Allow",
        "Principal": { "Service": "sns.amazonaws.com" },
        "Action": "sqs:SendMessage",
        "Condition": { "StringEquals": { "aws:SourceAccount": [ALICE.tenant, BOB.tenant] } },
    } });
    set(
        &fixture,
        BOB,
        "jobs",
        json!({ "Policy": policy.to_string() }),
    )
    .await;
    // Enough topics that each partition has an outbox with a waiting copy.
    let mut own_topics = Vec::new();
    for name in (0..12).map(|number| format!("own-{number}")) {
        let own = fixture.topic(BOB, &name).await;
        let queue = arn_of(BOB, "jobs");
        fixture.subscribe(BOB, &own, &queue).await;
        fixture.publish(BOB, &own, "own").await.unwrap();
        own_topics.push(own);
    }
    assert_eq!(length(&fixture, BOB, "jobs").await, 2);

    assert_eq!(publish_all(&fixture, &topic).await.len(), PUBLISHES);

    // Copies behind the other tenant's copy wait again, although the outbox still has that copy until the next trim.
    let before = length(&fixture, BOB, "jobs").await;
    fixture.publish(ALICE, &topic, "foreign").await.unwrap();
    for own in &own_topics {
        fixture.publish(BOB, own, "later").await.unwrap();
    }
    sleep(SETTLED).await;
    assert_eq!(length(&fixture, BOB, "jobs").await, before + 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_limit_holds_against_the_topic_of_another_tenant_that_skips() {
    let (fixture, topic) = start(BOB, BACKLOG_MESSAGES).await;
    let skip = json!({ "TopicArn": topic, "AttributeName": "Hikyaku.OnFullSubscriber", "AttributeValue": "Skip" });
    fixture.sns(ALICE, "SetTopicAttributes", skip).await;

    assert_eq!(publish_all(&fixture, &topic).await.len(), PUBLISHES);
    let skipped = number(&fixture, BOB, "jobs", "Hikyaku.SkippedMessages").await;
    assert!(skipped > 0);
    assert_eq!(consume_all(&fixture, BOB).await.len(), PUBLISHES - skipped);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_dead_letters_of_a_subscription_wait_for_the_limit_of_their_own_queue() {
    let (fixture, topic) = start(ALICE, BACKLOG_MESSAGES).await;
    let dead_letters = fixture.queue(ALICE, "dead", &topic).await;
    set(
        &fixture,
        ALICE,
        "dead",
        json!({ "Hikyaku.MaxMessages": "1" }),
    )
    .await;
    let queue = arn_of(ALICE, "jobs");
    let subscription = fixture.subscribe(ALICE, &topic, &queue).await;
    let redrive = json!({ "deadLetterTargetArn": dead_letters }).to_string();
    fixture
        .set(ALICE, &subscription, "RedrivePolicy", redrive.into())
        .await;

    let mut acknowledged = publish_all(&fixture, &topic).await;
    assert!(acknowledged.len() < PUBLISHES, "{acknowledged:?}");
    assert_eq!(length(&fixture, ALICE, "dead").await, 1);

    set(
        &fixture,
        ALICE,
        "dead",
        json!({ "Hikyaku.MaxMessages": "" }),
    )
    .await;
    let consumed = consume_all(&fixture, ALICE).await;
    acknowledged.retain(|body| !consumed.contains(body));
    assert_eq!(fixture.drain(ALICE, "dead").await, acknowledged);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_further_topic_is_bounded_from_its_first_copy_for_a_full_queue() {
    let (fixture, topic) = start(ALICE, 1_000).await;
    publish_all(&fixture, &topic).await;
    let queue = arn_of(ALICE, "jobs");
    set(&fixture, ALICE, "jobs", open_to_all("sqs:SendMessage")).await;

    // Enough topics that one shares the outbox of the first.
    let mut accepted = Vec::new();
    for name in (0..8).map(|number| format!("further-{number}")) {
        let further = fixture.topic(ALICE, &name).await;
        fixture.subscribe(ALICE, &further, &queue).await;
        let mut count = 0;
        for _ in 0..PUBLISHES {
            count += usize::from(fixture.publish(ALICE, &further, "m").await.is_ok());
        }
        accepted.push(count);
    }
    assert!(accepted.iter().all(|count| *count <= 6), "{accepted:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_burst_of_twice_the_limit_is_accepted_before_any_trim() {
    let (fixture, topic) = start(ALICE, 1_000).await;
    set(
        &fixture,
        ALICE,
        "jobs",
        json!({ "Hikyaku.MaxMessages": "20" }),
    )
    .await;
    for number in 0..40 {
        fixture
            .publish(ALICE, &topic, &number.to_string())
            .await
            .unwrap();
        sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn rejected_sends_do_not_use_up_the_storage_of_the_other_queues() {
    let fixture = Fixture::start().await;
    fixture
        .set_limit(BOB, Limit::StoredBytes, Some(10_000))
        .await;
    let runaway = json!({ "QueueName": "runaway", "Attributes": { "Hikyaku.MaxBytes": "3000" } });
    fixture.operate(BOB, "CreateQueue", runaway).await;
    fixture
        .operate(BOB, "CreateQueue", json!({ "QueueName": "other" }))
        .await;
    let mut client = fixture.0.client().await;
    let body = "x".repeat(2_000);

    let mut errors = Vec::new();
    for _ in 0..10 {
        let members =
            json!({ "QueueUrl": "runaway", "Entries": [{ "Id": "a", "MessageBody": body }] });
        let response = act(&mut client, BOB, "SendMessageBatch", members).await;
        errors.extend(response["Failed"][0]["Message"].as_str().map(str::to_owned));
    }

    let expected = "The message would exceed the limit of the queue (Hikyaku.MaxBytes = 3000). \
                    Receive and delete messages, or raise the limit.";
    assert_eq!(errors, [expected; 9]);
    let members = json!({ "QueueUrl": "other", "MessageBody": body });
    act(&mut client, BOB, "SendMessage", members).await;
}

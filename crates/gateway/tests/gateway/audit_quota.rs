//! What a tenant can still do, and what is recorded, after it has flooded the audit log.

use std::time::Duration;

use hikyaku_metadata::Limit;
use serde_json::json;

use crate::signers::{ALICE, BOB, act, ask, code};
use crate::tenant_isolation::{arn_of, url_of};
use crate::topics::fixture::{Fixture, open_to_all};

/// More requests than fit into Bob's quota.
const FLOOD: usize = 60;

/// Both tenants have a queue `q` that everyone may purge, and Bob has a quota of 16 KiB.
async fn start() -> Fixture {
    let fixture = Fixture::start().await;
    fixture.0.records.set_audit_quota_min(0);
    fixture
        .set_limit(BOB, Limit::StoredBytes, Some(32 << 10))
        .await;
    for owner in [ALICE, BOB] {
        let queue = json!({ "QueueName": "q", "Attributes": open_to_all("sqs:PurgeQueue") });
        fixture.operate(owner, "CreateQueue", queue).await;
    }
    fixture
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_flood_of_removals_does_not_hide_the_purge_of_a_shared_queue() {
    let fixture = start().await;
    let topic = fixture.topic(BOB, "t").await;
    let removal = json!({ "TopicArn": topic, "Label": "x".repeat(8 << 10) });
    for _ in 0..FLOOD {
        fixture.sns(BOB, "RemovePermission", removal.clone()).await;
    }
    let mut client = fixture.0.client().await;
    let queue = json!({ "QueueUrl": url_of(ALICE, "q") });
    act(&mut client, BOB, "PurgeQueue", queue).await;

    let purges = fixture
        .audited(|record| record.action == "PurgeQueue")
        .await;
    assert_eq!(purges.len(), 1);
    assert_eq!(purges[0].tenant.as_deref(), Some(ALICE.tenant));
    assert_eq!(purges[0].actor.name.as_deref(), Some(BOB.id));
    assert_eq!(purges[0].details["queue"], "q");
    assert!(fixture.audited(|_| true).await.len() < 10);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn beyond_the_quota_a_grant_is_throttled_and_a_policy_can_be_removed() {
    let fixture = start().await;
    let mut client = fixture.0.client().await;
    let url = url_of(BOB, "q");
    let grant = json!({ "QueueUrl": url, "Label": "a", "AWSAccountIds": [ALICE.tenant], "Actions": ["SendMessage"] });
    let reset = json!({ "QueueUrl": url, "Attributes": open_to_all("sqs:PurgeQueue") });
    for _ in 0..FLOOD {
        ask(&mut client, BOB, "AddPermission", grant.clone()).await;
        act(&mut client, BOB, "SetQueueAttributes", reset.clone()).await;
    }
    let throttled = ask(&mut client, BOB, "AddPermission", grant).await;
    assert!(code(&throttled).1.contains("Throttl"), "{throttled:?}");

    let removal = json!({ "QueueUrl": url, "Attributes": { "Policy": "" } });
    act(&mut client, BOB, "SetQueueAttributes", removal).await;
    let changes = fixture
        .audited(|record| record.action == "SetQueueAttributes")
        .await;
    assert_eq!(changes.last().unwrap().details["policy"], "");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_heartbeat_in_a_tag_is_counted_and_leaves_room_for_new_queues() {
    let fixture = start().await;
    let mut client = fixture.0.client().await;
    for beat in 0..FLOOD {
        let tags =
            json!({ "QueueUrl": url_of(BOB, "q"), "Tags": { "heartbeat": beat.to_string() } });
        act(&mut client, BOB, "TagQueue", tags).await;
    }
    act(
        &mut client,
        BOB,
        "CreateQueue",
        json!({ "QueueName": "new" }),
    )
    .await;
    tokio::time::advance(Duration::from_hours(1)).await;
    tokio::time::sleep(Duration::from_secs(5)).await;

    let records = fixture.audited(|record| record.action == "TagQueue").await;
    assert!(records.len() < FLOOD / 2, "{}", records.len());
    let counts = records.iter().map(|record| {
        let count = record.details.get("count");
        count.map_or(1, |count| count.parse::<usize>().unwrap())
    });
    assert_eq!(counts.sum::<usize>(), FLOOD);
    assert_eq!(fixture.0.records.audit_stats().dropped_quota, 0);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_flood_on_a_shared_topic_is_throttled_before_a_record_loses_its_policy() {
    let fixture = start().await;
    let shared = json!({ "Name": "t", "Attributes": open_to_all("*") });
    let topic = fixture.sns(ALICE, "CreateTopic", shared).await["TopicArn"].take();
    let subscription = fixture
        .subscribe(BOB, topic.as_str().unwrap(), &arn_of(BOB, "q"))
        .await;
    let mut accepted = 0;
    for number in 0..20 {
        let statement = json!({ "Sid": format!("{number:07000}"), "Effect": "Allow", "Principal": "*", "Action": "*" });
        let policy = json!({ "Statement": statement }).to_string();
        let members =
            json!({ "TopicArn": topic, "AttributeName": "Policy", "AttributeValue": policy });
        match fixture.try_sns(BOB, "SetTopicAttributes", members).await {
            Ok(_) => accepted += 1,
            Err((code, message)) => assert!(code.contains("Throttl"), "{code}: {message}"),
        }
    }

    let mut records = fixture
        .audited(|record| record.action == "SetTopicAttributes")
        .await;
    records.retain(|record| {
        record.outcome.as_deref() == Some("Ok") && record.details.contains_key("policy")
    });
    assert_eq!(records.len(), accepted);
    assert!(accepted > 5, "{accepted}");
    let members = json!({ "SubscriptionArn": subscription });
    fixture.sns(BOB, "Unsubscribe", members).await;
}

//! The work that a publish causes is shared between tenants, and metered.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::join;
use serde_json::json;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::fixture::{Fixture, tenant};
use crate::signers::{ALICE, BOB, Signer, ask};
use crate::tenant_isolation::arn_of;

/// How long a node may take to learn that a tenant is active.
const REPORT_DELAY: Duration = Duration::from_secs(3);

async fn topic_with_queues(fixture: &Fixture, owner: Signer, queues: usize) -> String {
    let topic = fixture.topic(owner, "t").await;
    for number in 0..queues {
        let queue = fixture.queue(owner, &format!("q{number}"), &topic).await;
        fixture.subscribe(owner, &topic, &queue).await;
    }
    sleep(REPORT_DELAY).await;
    topic
}

fn deliveries_of(fixture: &Fixture, owner: Signer) -> (u64, u64) {
    let used = fixture.0.records.meter().totals()[&tenant(owner)].quantities;
    (used.deliveries, used.delivery_bytes)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_delivery_overtakes_the_fan_out_of_another_tenant() {
    let fixture = Fixture::start().await;
    let wide = topic_with_queues(&fixture, ALICE, 40).await;
    let narrow = topic_with_queues(&fixture, BOB, 1).await;
    let (node, body) = (&fixture.0.node, "x".repeat(100 << 10));

    let mut noisy = pin!(fixture.publish(ALICE, &wide, &body));
    for _ in (0..10_000).take_while(|_| node.background_load().waiting == 0) {
        tokio::select! {
            biased;
            _ = &mut noisy => panic!("no delivery waited for a turn"),
            () = yield_now() => {}
        }
    }
    assert!(node.background_load().waiting > 0);
    fixture.publish(BOB, &narrow, "quiet").await.unwrap();

    assert_eq!(deliveries_of(&fixture, BOB), (1, 5));
    assert!(deliveries_of(&fixture, ALICE).0 < 40);
    noisy.await.unwrap();
    assert_eq!(deliveries_of(&fixture, ALICE).0, 40);
    assert_eq!(fixture.metric("hikyaku_background_jobs").await, 0.0);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn publishes_are_paced_by_their_copies_only_while_another_tenant_is_active() {
    let fixture = Fixture::start().await;
    let topic = topic_with_queues(&fixture, ALICE, 11).await;
    let body = "x".repeat(199 << 10);
    let second_publish_waits = async || {
        let begun = Instant::now();
        for _ in 0..2 {
            fixture.publish(ALICE, &topic, &body).await.unwrap();
        }
        // 2,000 copies of 1 KiB take 400 ms, of which 250 ms are the burst.
        begun.elapsed() >= Duration::from_millis(150)
    };
    assert!(!second_publish_waits().await);

    topic_with_queues(&fixture, BOB, 0).await;

    assert!(second_publish_waits().await);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn another_tenant_is_served_while_costly_filters_run() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    fixture.queue(BOB, "orders", &topic).await;
    let conditions = (0..150).map(|number| json!({ "suffix": format!("-{number}") }));
    let policy = json!({ "files": conditions.collect::<Vec<_>>() }).to_string();
    for number in 0..100 {
        let members = json!({
            "TopicArn": topic, "Protocol": "sqs", "Endpoint": arn_of(ALICE, &format!("q{number}")),
            "Attributes": { "FilterPolicyScope": "MessageBody", "FilterPolicy": policy },
        });
        fixture.sns(ALICE, "Subscribe", members).await;
    }
    fixture.topic(BOB, "t").await;
    sleep(REPORT_DELAY).await;
    let files: Vec<_> = (0..8_000).map(|file| format!("{file:07}")).collect();
    let body = json!({ "files": files }).to_string();
    // Slices end by the clock.
    tokio::time::resume();

    let publish = || fixture.publish(ALICE, &topic, &body);
    let sends = async {
        let mut client = fixture.0.client().await;
        for _ in 0..20 {
            let members = json!({ "QueueUrl": "orders", "MessageBody": "quiet" });
            let answer = ask(&mut client, BOB, "SendMessage", members).await;
            assert_eq!(answer.status, 200);
        }
    };
    tokio::select! {
        results = join(publish(), publish()) => panic!("the sends waited for {results:?}"),
        () = sends => assert_eq!(fixture.0.delivery.topic_counts().published, 0),
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn deliveries_are_metered_for_the_topics_owner_unless_they_are_filtered() {
    let fixture = Fixture::start().await;
    let topic = topic_with_queues(&fixture, ALICE, 2).await;
    fixture.allow_bob(&topic, &["Subscribe"]).await;
    let queue = fixture.queue(BOB, "q", &topic).await;
    let subscription = fixture.subscribe(BOB, &topic, &queue).await;

    fixture.publish(ALICE, &topic, "12345").await.unwrap();
    fixture
        .set(BOB, &subscription, "FilterPolicy", json!({ "k": [1] }))
        .await;
    fixture.publish(ALICE, &topic, "1").await.unwrap();

    assert_eq!(deliveries_of(&fixture, ALICE), (5, 17));
}

//! The relay while flushes are slow. The clock is paused.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use hikyaku_test_support::wait::Wait;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::fixture::{Fixture, tenant};
use crate::contract::runner::room_for_large_messages;
use crate::harness::{Setup, TestServer};
use crate::signers::{ALICE, keys_of, sealing};

const FLUSH_TIME: Duration = Duration::from_millis(60);
const POLL: Wait = Wait::for_secs(10).every_ms(5);

async fn start(flush_time: Duration) -> Fixture {
    let setup = Setup {
        access: keys_of(&[ALICE]).with_sealing_keys(sealing(1)),
        log: room_for_large_messages(),
        ..Setup::default()
    };
    let disk = Arc::clone(&setup.disk);
    let fixture = Fixture(TestServer::start_as(setup).await);
    fixture.0.node.finalize(false).await.unwrap();
    disk.set_flush_time(flush_time);
    fixture
}

/// Publishes batches of ten messages at once, and returns the most messages that one commit relays.
async fn largest_relayed_batch(messages: u64, body_bytes: usize) -> u64 {
    let fixture = start(FLUSH_TIME).await;
    let node = &fixture.0.node;
    let topic = fixture.topic(ALICE, "news").await;
    let arn = fixture.queue(ALICE, "inbox", &topic).await;
    fixture.subscribe(ALICE, &topic, &arn).await;
    let queue = node.find_queue(tenant(ALICE), "inbox").await;
    let queue = queue.unwrap().unwrap();

    let entries: Vec<_> = (0..10)
        .map(|id| json!({ "Id": id.to_string(), "Message": "x".repeat(body_bytes) }))
        .collect();
    let batch = json!({ "TopicArn": topic, "PublishBatchRequestEntries": entries });
    let publishes = (0..messages / 10).map(|_| fixture.sns(ALICE, "PublishBatch", batch.clone()));
    let sample_depths = async {
        let mut depths = vec![0];
        for _ in 0..100 {
            sleep(FLUSH_TIME / 2).await;
            depths.push(node.counts(&queue).await.unwrap().visible);
        }
        depths
    };
    let (_, depths) = join(join_all(publishes), sample_depths).await;

    assert_eq!(depths.last(), Some(&messages), "{depths:?}");
    let largest_rise = depths.windows(2).map(|pair| pair[1] - pair[0]).max();
    largest_rise.unwrap()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn one_commit_relays_hundreds_of_messages_of_a_backlog() {
    let messages = largest_relayed_batch(800, 1).await;
    assert!(messages > 256, "{messages}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn one_commit_relays_more_than_a_mebibyte_of_a_backlog() {
    let messages = largest_relayed_batch(160, 24 << 10).await;
    assert!(messages * (24 << 10) > 1 << 20, "{messages}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_fast_replay_does_not_wait_for_the_periodic_trim() {
    let fixture = start(Duration::from_millis(2)).await;
    let attributes =
        json!({ "Hikyaku.HistorySeconds": "3600", "Hikyaku.MaximumBatchSize": "1000" });
    for name in ["jobs", "copies"] {
        let members = json!({ "QueueName": name, "Attributes": attributes });
        fixture.operate(ALICE, "CreateQueue", members).await;
    }
    let entries: Vec<_> = (0..300)
        .map(|id| json!({ "Id": id.to_string(), "MessageBody": "x" }))
        .collect();
    let batch = json!({ "QueueUrl": "jobs", "Entries": entries });
    fixture.operate(ALICE, "SendMessageBatch", batch).await;
    let node = &fixture.0.node;
    let copies = node.find_queue(tenant(ALICE), "copies").await;
    let copies = copies.unwrap().unwrap();

    let order = json!({ "QueueUrl": "jobs", "DestinationQueueUrl": "copies" });
    fixture.operate(ALICE, "StartReplay", order).await;
    let has_copy = async || Ok(node.counts(&copies).await.unwrap().visible > 0);
    POLL.until("a copy arrives", has_copy).await.unwrap();
    let arrived_at = Instant::now();
    // A replay counts a copy once the copy is trimmed.
    let is_trimmed = async || {
        let members = json!({ "QueueUrl": "jobs" });
        let output = fixture.operate(ALICE, "DescribeReplay", members).await;
        Ok(output["Replay"]["Copied"].as_u64() > Some(0))
    };
    POLL.until("a copy is trimmed", is_trimmed).await.unwrap();

    let waited = arrived_at.elapsed();
    assert!(waited < Duration::from_millis(100), "{waited:?}");
}

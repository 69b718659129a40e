//! Delays and times to live that every backup has. Some end between the backup and its restore.

use std::collections::BTreeSet;
use std::time::Duration;

use hikyaku_cluster_tests::requests::queue_url;
use serde_json::json;

use crate::options::client::{Client, Message};
use crate::retry::Retry;

const QUEUE: &str = "timers";

/// When the target starts: after the end of the source.
pub const TARGET_START: Duration = Duration::from_secs(7_200);

/// In seconds. Both are further from the restore than a clock jumps.
const ENDED: u64 = TARGET_START.as_secs() / 4;
const RUNNING: u64 = TARGET_START.as_secs() * 4;

/// The body, the delay, the time to live, and whether the restored queue delivers it.
pub const MESSAGES: [(&str, u64, u64, bool); 6] = [
    ("received-expired", 0, ENDED, false),
    ("received", 0, RUNNING, true),
    ("unread-expired", 0, ENDED, false),
    ("unread", 0, RUNNING, true),
    ("not-due", RUNNING, RUNNING, false),
    ("due", ENDED, RUNNING, true),
];

pub async fn send(mut client: Client) {
    let attributes = json!({
        "Hikyaku.OnExpiry": "Drop",
        "Hikyaku.MaximumDelaySeconds": RUNNING.to_string(),
        "Hikyaku.DeduplicationSeconds": RUNNING.to_string(),
    });
    let url = client.create_queue(QUEUE, attributes).await;
    let messages = MESSAGES.map(|(body, delay_seconds, ttl_seconds, _)| Message {
        body: body.to_owned(),
        group: Some("all".to_owned()),
        delay_seconds,
        ttl_seconds: Some(ttl_seconds),
        ..Message::default()
    });
    let (received, unread) = messages.split_at(2);
    client.send_deduplicated(&url, received).await;
    let bodies = received.iter().map(|message| message.body.as_str());
    expect_only(&mut client, bodies.collect()).await;
    client.send_deduplicated(&url, unread).await;
}

pub async fn check_restored(client: &mut Client) {
    let delivered = MESSAGES.iter().filter(|(.., is_delivered)| *is_delivered);
    expect_only(client, delivered.map(|(body, ..)| *body).collect()).await;
}

/// Receives until these bodies have arrived. It deletes nothing.
async fn expect_only(client: &mut Client, expected: BTreeSet<&str>) {
    let (mut missing, mut retry) = (expected.clone(), Retry::new(QUEUE));
    while !missing.is_empty() {
        retry.after(format!("{missing:?} did not arrive")).await;
        let received = client.receive(&queue_url(QUEUE), 10).await;
        for message in received.unwrap_or_default() {
            let body = message.body.as_str();
            assert!(
                expected.contains(body),
                "{body:?} is delivered in spite of its delay or time to live"
            );
            missing.retain(|other| *other != body);
        }
    }
}

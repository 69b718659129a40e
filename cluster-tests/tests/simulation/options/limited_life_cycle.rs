//! A queue with caps and rates whose messages are delayed, retried, expired, dead-lettered and redriven, and which is
//! paused and purged. Its consumers check every delivery against the limits, and must get every message.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{join, join_all};
use hikyaku_admin_api::operations::{PauseQueue, PauseTarget, ResumeQueue};
use hikyaku_cluster_tests::requests::queue_arn;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::client::Client;
use super::limited::{LimitedQueue, numbered};
use crate::retry::Retry;

const MESSAGES: usize = 12;
const PURGED: usize = 9;
const GROUPS: usize = 3;
const MAX_RECEIVE_COUNT: usize = 2;
const FAILING: [&str; 2] = ["0", "4"];
const HOLDS_MS: [u64; 2] = [0, 600];
const STEP: Duration = Duration::from_secs(2);

pub async fn run(mut client: Client, mut queue: LimitedQueue) {
    let dead_letter_arn = enable_options(&mut client, &queue.url).await;
    queue.failures = FAILING.map(|body| (body, MAX_RECEIVE_COUNT)).into();
    let (is_over, consumer) = (Cell::new(false), client.clone());
    let consumers = HOLDS_MS.map(async |hold_ms| {
        let (mut client, hold) = (consumer.clone(), Duration::from_millis(hold_ms));
        while !is_over.get() {
            queue.consume(&mut client, 3, hold).await;
            sleep(Duration::from_millis(100)).await;
        }
    });
    let operator = async {
        pause_and_redrive(&mut client, &queue, &dead_letter_arn).await;
        purge(&mut client, &queue).await;
        is_over.set(true);
    };
    join(operator, join_all(consumers)).await;
}

/// Returns the ARN of the dead-letter queue.
async fn enable_options(client: &mut Client, url: &str) -> String {
    let name = format!("dead-{}", url.rsplit('/').next().unwrap_or_default());
    client.create_queue(&name, json!({})).await;
    let arn = queue_arn(&name);
    let policy = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": MAX_RECEIVE_COUNT });
    let attributes = json!({
        "RedrivePolicy": policy.to_string(),
        "Hikyaku.OnExpiry": "DeadLetter",
        "Hikyaku.MaximumDelaySeconds": "3600",
        "Hikyaku.Backoff": r#"{"minSeconds":1,"maxSeconds":2}"#,
    });
    let request = json!({ "QueueUrl": url, "Attributes": attributes });
    call_until_accepted(client, "SetQueueAttributes", &request).await;
    arn
}

async fn pause_and_redrive(client: &mut Client, queue: &LimitedQueue, dead_letter_arn: &str) {
    let mut messages = numbered(0..MESSAGES, GROUPS);
    // A gateway with an outdated catalogue would reject the delay of a FIFO message.
    if !queue.url.ends_with(".fifo") {
        messages[2].delay_seconds = 1;
        messages[5].delay_seconds = 3;
    }
    for message in &mut messages[MESSAGES - GROUPS..] {
        message.ttl_seconds = Some(1);
    }
    queue.send(client, &messages).await;

    let target = PauseTarget {
        queue_url: queue.url.clone(),
        message_group_id: None,
    };
    let (pause, resume) = (PauseQueue(target.clone()), ResumeQueue(target));
    let mut retry = Retry::new(&queue.url);
    while let Err(error) = client.operator.call(&pause).await {
        retry.after(error).await;
    }
    // Both calls are repeated: a failed pause can take effect later, and dead letters keep arriving.
    let redrive = json!({ "SourceArn": dead_letter_arn });
    while queue.consumed() < MESSAGES {
        sleep(STEP).await;
        client.operator.call(&resume).await.ok();
        client.call("StartMessageMoveTask", &redrive).await.ok();
        retry.after("messages are withheld").await;
    }
}

/// A purge frees slots but no tokens, and leaves no group held.
async fn purge(client: &mut Client, queue: &LimitedQueue) {
    let mut next = MESSAGES + PURGED;
    let purged = numbered(MESSAGES..next, 1);
    queue.send(client, &purged).await;
    queue.expect_removal(&purged);
    call_until_accepted(client, "PurgeQueue", &json!({ "QueueUrl": queue.url })).await;

    // A purge that is still in progress can remove these too.
    let mut retry = Retry::new(&queue.url);
    while queue.consumed() == MESSAGES + PURGED {
        queue.send(client, &numbered(next..next + 1, 1)).await;
        next += 1;
        sleep(STEP).await;
        retry.after("messages are withheld after a purge").await;
    }
}

async fn call_until_accepted(client: &mut Client, action: &str, request: &Value) {
    let mut retry = Retry::new(action);
    while let Err(error) = client.call(action, request).await {
        if format!("{error:#}").contains("PurgeQueueInProgress") {
            return;
        }
        retry.after(error).await;
    }
}

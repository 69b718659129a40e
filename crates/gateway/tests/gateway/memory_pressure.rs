//! Bob fills a small budget for queue state in several ways. Only he is throttled, and he can free it.

use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_storage::LogConfig;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Setup, TestServer};
use crate::signers::{ALICE, BOB, Signer, ask, code, keys_of};
use crate::topics::fixture::Fixture;

const BUDGET: usize = 512 << 10;
const BATCH: usize = 100;

/// Alice has the queue `quiet`, and Bob one that takes large batches.
async fn start(queue: &str, mut attributes: Value) -> Fixture {
    let setup = Setup {
        access: keys_of(&[ALICE, BOB]),
        memory_bytes: BUDGET,
        log: LogConfig::default(),
        ..Setup::default()
    };
    let fixture = Fixture(TestServer::start_as(setup).await);
    fixture.0.node.finalize(false).await.unwrap();
    attributes["Hikyaku.MaximumBatchSize"] = BATCH.to_string().into();
    attributes["VisibilityTimeout"] = "60".into();
    call(
        &fixture,
        BOB,
        "CreateQueue",
        json!({ "QueueName": queue, "Attributes": attributes }),
    )
    .await
    .unwrap();
    call(
        &fixture,
        ALICE,
        "CreateQueue",
        json!({ "QueueName": "quiet" }),
    )
    .await
    .unwrap();
    fixture
}

/// `None` if it is throttled.
async fn call(fixture: &Fixture, caller: Signer, action: &str, members: Value) -> Option<Value> {
    let response = ask(&mut fixture.0.client().await, caller, action, members).await;
    (response.status == 200 || code(&response).1 != "RequestThrottled")
        .then(|| response.output(action))
}

async fn send_batch(fixture: &Fixture, queue: &str, number: usize) -> Option<Value> {
    let entries = (0..BATCH).map(|position| {
        let mut entry = json!({ "Id": position.to_string(), "MessageBody": "m" });
        if queue.ends_with(".fifo") {
            let id = format!("{number}-{position}");
            (entry["MessageGroupId"], entry["MessageDeduplicationId"]) =
                (id.clone().into(), id.into());
        }
        entry
    });
    call(
        fixture,
        BOB,
        "SendMessageBatch",
        json!({ "QueueUrl": queue, "Entries": entries.collect::<Value>() }),
    )
    .await
}

async fn receive(fixture: &Fixture, queue: &str, attempt: usize) -> Option<Vec<Value>> {
    let members = json!({ "QueueUrl": queue, "MaxNumberOfMessages": BATCH, "ReceiveRequestAttemptId": attempt.to_string() });
    let output = call(fixture, BOB, "ReceiveMessage", members).await?;
    Some(output["Messages"].as_array().cloned().unwrap_or_default())
}

async fn delete(fixture: &Fixture, queue: &str, messages: &[Value]) {
    let entries = messages.iter().enumerate().map(
        |(id, message)| json!({ "Id": id.to_string(), "ReceiptHandle": message["ReceiptHandle"] }),
    );
    call(
        fixture,
        BOB,
        "DeleteMessageBatch",
        json!({ "QueueUrl": queue, "Entries": entries.collect::<Value>() }),
    )
    .await
    .unwrap();
}

async fn assert_alice_is_served(fixture: &Fixture) {
    sleep(Duration::from_secs(1)).await;
    let sent = call(
        fixture,
        ALICE,
        "SendMessage",
        json!({ "QueueUrl": "quiet", "MessageBody": "m" }),
    )
    .await;
    assert!(sent.is_some(), "the quiet tenant is throttled");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn receives_without_deletes_are_throttled_and_the_queue_can_still_be_drained() {
    const BATCHES: usize = 150;
    let fixture = start("q", json!({})).await;
    for number in 0..BATCHES {
        send_batch(&fixture, "q", number).await.unwrap();
    }

    let mut received = 0;
    for attempt in 0..BATCHES {
        received += receive(&fixture, "q", attempt)
            .await
            .map_or(0, |messages| messages.len());
    }

    assert!(received < BUDGET / 64 + 1_000, "{received}");
    assert_alice_is_served(&fixture).await;
    sleep(Duration::from_secs(60)).await;
    let mut deleted = 0;
    for attempt in 0..2 * BATCHES {
        match receive(&fixture, "q", attempt).await {
            Some(messages) if messages.is_empty() => break,
            Some(messages) => {
                delete(&fixture, "q", &messages).await;
                deleted += messages.len();
            }
            None => sleep(Duration::from_secs(1)).await,
        }
    }
    assert_eq!(deleted, BATCHES * BATCH);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn spent_receive_attempts_do_not_fill_the_budget() {
    let fixture = start(
        "q.fifo",
        json!({ "FifoQueue": "true", "Hikyaku.DeduplicationSeconds": "1" }),
    )
    .await;

    // These attempts stay in flight.
    send_batch(&fixture, "q.fifo", 0).await.unwrap();
    for attempt in 100..110 {
        let members = json!({ "QueueUrl": "q.fifo", "VisibilityTimeout": 600, "ReceiveRequestAttemptId": attempt.to_string() });
        call(&fixture, BOB, "ReceiveMessage", members)
            .await
            .unwrap();
    }

    for number in 1..80 {
        send_batch(&fixture, "q.fifo", number)
            .await
            .expect("there is room");
        let messages = receive(&fixture, "q.fifo", number).await.unwrap();
        delete(&fixture, "q.fifo", &messages).await;
        sleep(Duration::from_secs(1)).await;
    }

    assert_alice_is_served(&fixture).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_burst_that_overshoots_the_budget_leaves_small_tenants_their_reserve() {
    let fixture = start("q.fifo", json!({ "FifoQueue": "true" })).await;

    join_all((0..64).map(|number| send_batch(&fixture, "q.fifo", number))).await;

    assert_alice_is_served(&fixture).await;
    assert_eq!(send_batch(&fixture, "q.fifo", 64).await, None);
    let partitions = fixture.0.node.partitions();
    let held = partitions.iter().map(|partition| {
        partition
            .group()
            .with_machine(|machine| machine.0.state_bytes())
    });
    assert!(held.sum::<usize>() > BUDGET);
}

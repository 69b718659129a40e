//! Queues with a length limit, whose producers are faster than their consumers.
//!
//! The clients check that the acknowledged messages never exceed the limit, and that each arrives. The reference model checks
//! every rejection exactly. It needs messages of equal size for that, so all bodies have three digits.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::{join, join3};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::client::Client;
use super::replays::{Archive, consume};
use crate::retry::Retry;
use crate::runner::FIRED;

const NUMBERS: Range<usize> = 100..124;
const GROUPS: usize = 4;

/// The limit, in messages. No partition of a FIFO queue has a share of less than one message.
const LIMIT: usize = 6;
const BODY_BYTES: usize = 3;

const CONSUMER_PAUSE: Duration = Duration::from_millis(700);
const PUBLISH_PAUSE: Duration = Duration::from_millis(500);

/// How long the subscriber has no consumer.
const SUBSCRIBER_ABSENCE: Duration = Duration::from_secs(8);

pub async fn run(client: Client, is_fifo: bool) {
    let (name, limit) = match is_fifo {
        true => (
            "bounded.fifo",
            json!({ "Hikyaku.MaxMessages": LIMIT.to_string() }),
        ),
        false => (
            "bounded",
            json!({ "Hikyaku.MaxBytes": (LIMIT * BODY_BYTES).to_string() }),
        ),
    };
    join(sends(client.clone(), name, limit), copies(client)).await;
}

/// What the clients of one queue have seen, by the numbers of the messages.
#[derive(Default)]
struct Ledger {
    acknowledged: BTreeSet<usize>,
    /// A delete of these has begun.
    consumed: BTreeSet<usize>,
    rejections: usize,
}

async fn sends(mut client: Client, name: &str, mut attributes: Value) {
    attributes["Hikyaku.DeduplicationSeconds"] = json!("3600");
    let url = client.create_queue(name, attributes).await;
    let ledger = RefCell::new(Ledger::default());
    let producer = async |remainder: usize| {
        let mut client = client.clone();
        for number in NUMBERS.filter(|number| number % 2 == remainder) {
            send(&mut client, &url, number, &ledger).await;
        }
    };
    let consumer = async {
        let mut client = client.clone();
        let mut retry = Retry::new(&url);
        // A message whose delete has failed returns, and takes room until it is deleted again.
        while ledger.borrow().consumed.len() < NUMBERS.len() {
            sleep(CONSUMER_PAUSE).await;
            let messages = client.long_poll(&url, 2).await.unwrap_or_default();
            for message in &messages {
                if ledger
                    .borrow_mut()
                    .consumed
                    .insert(message.body.parse().expect("a body is a number"))
                {
                    retry = Retry::new(&url);
                }
            }
            client.delete(&url, &messages).await;
            retry.after("an acknowledged message is missing").await;
        }
    };
    join3(producer(0), producer(1), consumer).await;
    println!("{FIRED}SendOverLimit {}", ledger.borrow().rejections);
}

/// Repeats a send until it is acknowledged.
async fn send(client: &mut Client, url: &str, number: usize, ledger: &RefCell<Ledger>) {
    let request = json!({
        "QueueUrl": url,
        "MessageBody": number.to_string(),
        "MessageGroupId": format!("g{}", number % GROUPS),
        "MessageDeduplicationId": number.to_string(),
    });
    let mut retry = Retry::new(url);
    while let Err(error) = client.call("SendMessage", &request).await {
        ledger.borrow_mut().rejections += usize::from(format!("{error:#}").contains("OverLimit"));
        retry.after(error).await;
    }
    let mut ledger = ledger.borrow_mut();
    ledger.acknowledged.insert(number);
    let held: Vec<_> = ledger.acknowledged.difference(&ledger.consumed).collect();
    assert!(held.len() <= LIMIT, "{url} holds {held:?}");
}

/// The copies of a FIFO topic wait for a full queue, and then arrive once and in order.
async fn copies(mut client: Client) {
    let topic = Archive::create(&mut client, "to-bounded.fifo").await;
    let limit = json!({ "Hikyaku.MaxMessages": LIMIT.to_string() });
    client.create_queue("subscriber.fifo", limit).await;
    let url = topic.subscribe(&mut client, "subscriber.fifo").await;
    let mut publisher = client.clone();
    let consumer = async {
        sleep(SUBSCRIBER_ABSENCE).await;
        consume(&mut client, &url, &Vec::from_iter(NUMBERS)).await;
    };
    join(
        topic.append(&mut publisher, NUMBERS, PUBLISH_PAUSE),
        consumer,
    )
    .await;
}

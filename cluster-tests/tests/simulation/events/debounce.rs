//! Series of messages with one deduplication id.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::json;
use tokio::time::sleep;

use super::inbox::{DEBOUNCED, QUIET_PERIOD};
use super::ledger::{Count, Expectation, TOLERANCE};
use crate::options::client::Client;

const MESSAGES: usize = 4;

/// Well within the quiet period, at its end, and well after it.
const PAUSES_MS: [u64; 4] = [0, 700, 1_950, 3_000];

/// Sends one series. It ends with a send whose outcome is unknown, because that could overtake the next.
pub async fn run(mut client: Client, series: usize, mut rng: StdRng) -> Vec<Expectation> {
    let mut expected: Vec<Expectation> = Vec::new();
    for number in 0..MESSAGES {
        let (label, began) = (format!("series {series} message {number}"), client.now());
        let request = json!({ "QueueUrl": DEBOUNCED, "MessageBody": format!("|{label}|"), "MessageDeduplicationId": series.to_string() });
        let acknowledged = client
            .call("SendMessage", &request)
            .await
            .ok()
            .map(|_| client.now());
        println!("{began:?} {label}: acknowledged at {acknowledged:?}");
        if let Some(previous) = expected.last_mut()
            && previous.acknowledged.is_some_and(|sent| {
                began < sent.max(client.slept.counted_from()) + QUIET_PERIOD + TOLERANCE
            })
        {
            previous.acknowledged = acknowledged;
            previous.count = match acknowledged {
                Some(sent) if sent < previous.due => Count::None,
                Some(_) => Count::AtMostOne,
                None => {
                    previous.labels.push(label.clone());
                    Count::AtLeastOne
                }
            };
        }
        expected.push(Expectation {
            labels: vec![label],
            count: acknowledged.map_or(Count::AtMostOne, |_| Count::One),
            due: began + QUIET_PERIOD - TOLERANCE,
            acknowledged,
        });
        if acknowledged.is_none() {
            break;
        }
        sleep(Duration::from_millis(
            PAUSES_MS[rng.random_range(0..PAUSES_MS.len())],
        ))
        .await;
    }
    expected
}

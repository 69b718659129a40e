//! A queue that gets its limits while its backlog is on all partitions, narrows as that drains, and widens again through a redrive.
//! Its consumers check every delivery against the limits, and must get every message.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::{join, join_all};
use hikyaku_cluster_tests::requests::queue_arn;
use serde_json::json;
use tokio::time::sleep;

use super::client::Client;
use super::limited::{LimitedQueue, Limits};
use crate::retry::{Retry, retry};

const BACKLOG: usize = 15;
const REDRIVEN: usize = 6;
const GROUPS: usize = 3;
const HOLDS_MS: [u64; 3] = [0, 300, 900];

pub async fn run(mut client: Client, is_fifo: bool, tolerance: Duration) {
    let name = |base: &str| format!("{base}{}", if is_fifo { ".fifo" } else { "" });
    let wide = if is_fifo {
        json!({})
    } else {
        json!({ "Hikyaku.Spread": "3" })
    };
    let url = client.create_queue(&name("turns"), wide.clone()).await;
    send(&mut client, &url, 0..BACKLOG).await;
    let of_queue = Limits {
        in_flight: Some(2),
        per_second: Some(3),
    };
    let of_group = Limits {
        in_flight: (!is_fifo).then_some(1),
        per_second: Some(2),
    };
    let queue = LimitedQueue::limit(&mut client, url, of_queue, of_group, tolerance).await;
    let (queue, consumer) = (&queue, client.clone());
    let consumers = HOLDS_MS.map(async |hold_ms| {
        let (mut client, mut retry, mut consumed) = (consumer.clone(), Retry::new(&queue.url), 0);
        while queue.consumed() < BACKLOG + REDRIVEN {
            queue
                .consume(&mut client, 3, Duration::from_millis(hold_ms))
                .await;
            if std::mem::replace(&mut consumed, queue.consumed()) < consumed {
                retry = Retry::new(&queue.url);
            }
            retry.after("messages are withheld").await;
        }
    });
    let operator = async {
        let dead = name("turns-dead");
        client.create_queue(&dead, json!({})).await;
        let mut attributes = wide;
        attributes["VisibilityTimeout"] = json!("0");
        attributes["RedrivePolicy"] =
            json!({ "deadLetterTargetArn": queue_arn(&dead), "maxReceiveCount": 1 })
                .to_string()
                .into();
        let source = client.create_queue(&name("turns-source"), attributes).await;
        send(&mut client, &source, BACKLOG..BACKLOG + REDRIVEN).await;
        let redrive =
            json!({ "SourceArn": queue_arn(&dead), "DestinationArn": queue_arn(&name("turns")) });
        while queue.consumed() < BACKLOG + REDRIVEN {
            for _ in 0..2 {
                client.receive(&source, 10).await.ok();
            }
            client.call("StartMessageMoveTask", &redrive).await.ok();
            sleep(Duration::from_secs(3)).await;
        }
    };
    join(operator, join_all(consumers)).await;
}

/// Each request draws a partition. A retry may add a duplicate, which the ledger takes for a redelivery.
async fn send(client: &mut Client, url: &str, numbers: Range<usize>) {
    for number in numbers {
        let mut request = json!({ "QueueUrl": url, "MessageBody": number.to_string(), "MessageGroupId": format!("g{}", number % GROUPS) });
        if url.ends_with(".fifo") {
            request["MessageDeduplicationId"] = json!(number.to_string());
        }
        retry(url, async || client.call("SendMessage", &request).await).await;
    }
}

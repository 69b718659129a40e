//! The queues in which all payloads end, and their consumer.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_chaos::client::Filter;
use serde_json::json;
use tokio::time::sleep;

use super::ledger::{Arrivals, Expectation};
use crate::options::client::Client;
use crate::retry::{Retry, retry};

pub const STANDARD: &str = "inbox";
pub const FIFO: &str = "inbox.fifo";
pub const DEBOUNCED: &str = "debounced";

/// Its subscriber is [`STANDARD`].
pub const TOPIC: &str = "to-inbox";

/// Of [`DEBOUNCED`], whose longest wait no run reaches.
pub const QUIET_PERIOD: Duration = Duration::from_secs(2);

/// How long a surplus message has to show, after the last expected one.
const LINGER: Duration = Duration::from_secs(2);

pub struct Inbox {
    pub arrivals: Arrivals,
    consumers: [(&'static str, Client); 3],
    /// By label and message id. A redelivery has a higher count, unlike a second copy.
    receive_counts: BTreeMap<(String, String), u64>,
}

impl Inbox {
    pub fn new(client: &Client) -> Self {
        Self {
            arrivals: Arrivals::new(),
            consumers: [STANDARD, FIFO, DEBOUNCED].map(|queue| (queue, client.clone())),
            receive_counts: BTreeMap::new(),
        }
    }

    /// Receives and deletes one batch of each queue.
    pub async fn consume(&mut self) {
        let batches = self.consumers.iter_mut().map(async |(queue, client)| {
            let messages = client.receive(queue, 10).await.unwrap_or_default();
            let received_at = client.now();
            client.delete(queue, &messages).await;
            (messages, received_at)
        });
        for (messages, received_at) in join_all(batches).await {
            for message in messages {
                let label = message
                    .body
                    .split('|')
                    .nth(1)
                    .unwrap_or(&message.body)
                    .to_owned();
                let count = message.number("ApproximateReceiveCount");
                let before = self
                    .receive_counts
                    .insert((label.clone(), message.id), count);
                if before.is_none_or(|before| count <= before) {
                    self.arrivals.entry(label).or_default().push(received_at);
                }
            }
        }
    }

    /// Consumes until the expectations are met and the queues stay empty.
    pub async fn drain(&mut self, expected: &[Expectation]) {
        let mut retry = Retry::new("the inbox");
        for pause in [Duration::ZERO, LINGER] {
            sleep(pause).await;
            while let Some(remainder) = self.remainder(expected).await {
                self.consume().await;
                retry.after(remainder).await;
            }
        }
    }

    async fn remainder(&mut self, expected: &[Expectation]) -> Option<String> {
        if let Some(unmet) = expected
            .iter()
            .find(|expectation| !expectation.is_met(&self.arrivals))
        {
            let times: Vec<_> = unmet
                .labels
                .iter()
                .map(|label| self.arrivals.get(label))
                .collect();
            return Some(format!("{unmet:?}, received at {times:?}"));
        }
        for (queue, client) in &mut self.consumers {
            if !client.is_empty(queue).await {
                return Some(format!("{queue} is not empty"));
            }
        }
        None
    }
}

/// Creates the queues and the topic.
pub async fn create(mut client: Client) {
    let debounce = format!("{}:900", QUIET_PERIOD.as_secs());
    let queues = [
        (STANDARD, json!({ "Hikyaku.Spread": "3" })),
        (FIFO, json!({ "ContentBasedDeduplication": "true" })),
        (DEBOUNCED, json!({ "Hikyaku.DebounceSeconds": debounce })),
    ];
    join_all(
        queues.map(async |(name, attributes)| client.clone().create_queue(name, attributes).await),
    )
    .await;
    retry(TOPIC, async || subscribe(&mut client).await).await;
}

async fn subscribe(client: &mut Client) -> anyhow::Result<()> {
    let mut connection = client.connect().await?;
    let topic = connection.create_topic(TOPIC, &[]).await?;
    Ok(connection.subscribe(&topic, STANDARD, Filter::All).await?)
}

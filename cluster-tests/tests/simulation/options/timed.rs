//! A queue with time to live, long delays, backoff and, unless it is FIFO, priorities.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hikyaku_cluster_tests::requests::queue_arn;
use serde_json::json;

use super::client::{Client, Message, Received};
use super::ledger::{BACKOFF_SECONDS, Ledger};

/// The endings of bodies: the consumer always releases such a message, or releases it once. It deletes the others.
pub const ABANDONED: &str = "-abandoned";
pub const RETRIED: &str = "-retried";

/// The queue and its ledger. Clones share them.
#[derive(Clone)]
pub struct TimedQueue {
    url: String,
    dead_letter_url: Option<String>,
    ledger: Arc<Mutex<Ledger>>,
}

impl TimedQueue {
    /// Its expired messages are dropped, or else moved to a dead-letter queue. See [`Ledger`] for `tolerance`.
    pub async fn create(client: &mut Client, name: &str, drops: bool, tolerance: Duration) -> Self {
        let backoff =
            json!({ "minSeconds": BACKOFF_SECONDS.start, "maxSeconds": BACKOFF_SECONDS.end });
        let mut attributes = json!({
            "Hikyaku.OnExpiry": if drops { "Drop" } else { "DeadLetter" },
            "Hikyaku.MaximumDelaySeconds": "31622400",
            "Hikyaku.Backoff": backoff.to_string(),
        });
        if !name.ends_with(".fifo") {
            attributes["Hikyaku.Priorities"] = json!("true");
        }
        let mut dead_letter_url = None;
        if !drops {
            let dead = format!("expired-{name}");
            dead_letter_url = Some(client.create_queue(&dead, json!({})).await);
            let arn = queue_arn(&dead);
            let policy = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 100 });
            attributes["RedrivePolicy"] = json!(policy.to_string());
        }
        Self {
            url: client.create_queue(name, attributes).await,
            dead_letter_url,
            ledger: Arc::new(Mutex::new(Ledger::new(tolerance, drops))),
        }
    }

    pub fn is_fifo(&self) -> bool {
        self.url.ends_with(".fifo")
    }

    pub fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A standard queue gets one attempt, because a second could store the messages twice.
    pub async fn send(&self, client: &mut Client, messages: &[Message]) {
        self.ledger().sending(messages, client.now());
        if self.is_fifo() {
            client.send_deduplicated(&self.url, messages).await;
        } else if client.send(&self.url, messages).await.is_err() {
            return;
        }
        self.ledger().acknowledged(messages, client.now());
    }

    /// Receives once, and deletes or releases what it gets.
    pub async fn consume(&self, client: &mut Client, max: usize) {
        let start = client.now();
        let Ok(messages) = client.receive(&self.url, max).await else {
            return self.ledger().receive_failed(client.now());
        };
        self.ledger().counted_from = client.slept.counted_from();
        self.ledger().received(&messages, &(start..client.now()));
        let (released, deleted): (Vec<_>, Vec<_>) = messages.into_iter().partition(is_released);
        deleted
            .iter()
            .for_each(|it| self.ledger().consumed(&it.body));
        client.delete(&self.url, &deleted).await;
        client.release(&self.url, &released).await;
    }

    /// Receives once from the dead-letter queue, if there is one.
    pub async fn consume_dead_letters(&self, client: &mut Client) {
        if let Some(url) = &self.dead_letter_url
            && let Ok(letters) = client.receive(url, 10).await
        {
            for letter in &letters {
                self.ledger().dead_lettered(letter, client.now());
            }
            client.delete(url, &letters).await;
        }
    }

    /// What shows that the queue still has messages, or has lost one.
    pub async fn remainder(&self, client: &mut Client) -> Option<String> {
        let outstanding = self.ledger().outstanding(u64::MAX);
        if outstanding.is_some() {
            return outstanding;
        }
        (!client.is_empty(&self.url).await).then(|| format!("{} is not empty", self.url))
    }
}

fn is_released(message: &Received) -> bool {
    let is_first = message.number("ApproximateReceiveCount") == 1;
    message.body.ends_with(ABANDONED) || (message.body.ends_with(RETRIED) && is_first)
}

//! A client that uses the options' attributes, and whose clock counts the machines' sleep.

use std::time::Duration;

use anyhow::{Context, anyhow};
use hikyaku_chaos::client::Connection;
use hikyaku_chaos::workload::Dial;
use serde_json::{Value, json};

use crate::operator::Operator;
use crate::ports::Slept;
use crate::queues::{Dialer, VISIBILITY_TIMEOUT};
use crate::retry::retry;

/// Well below the connections' timeout.
const LONG_POLL_SECONDS: u64 = 2;

/// A clone has a connection of its own.
pub struct Client {
    pub operator: Operator,
    pub slept: Slept,
    dialer: Dialer,
    connection: Option<Connection>,
}

/// A message to send. Its body is also its deduplication id.
#[derive(Debug, Clone, Default)]
pub struct Message {
    pub body: String,
    /// Only on queues and topics that deduplicate.
    pub group: Option<String>,
    pub delay_seconds: u64,
    pub priority: Option<u8>,
    pub ttl_seconds: Option<u64>,
}

/// A received message.
#[derive(Debug, Clone)]
pub struct Received {
    pub id: String,
    pub body: String,
    pub receipt_handle: String,
    attributes: Value,
}

impl Received {
    /// A system attribute.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes[name].as_str()
    }

    /// A system attribute that every message has.
    pub fn number(&self, name: &str) -> u64 {
        let number = self.attribute(name).and_then(|it| it.parse().ok());
        number.unwrap_or_else(|| panic!("{self:?} has no {name}"))
    }
}

impl Clone for Client {
    fn clone(&self) -> Self {
        Self::new(
            self.dialer.clone(),
            self.slept.clone(),
            self.operator.clone(),
        )
    }
}

impl Client {
    pub fn new(dialer: Dialer, slept: Slept, operator: Operator) -> Self {
        Self {
            operator,
            slept,
            dialer,
            connection: None,
        }
    }

    /// The true time since the start of the simulation.
    pub fn now(&self) -> Duration {
        turmoil::sim_elapsed().unwrap_or_default() + self.slept.total()
    }

    /// Lets all machines sleep until [`Client::now`] is at least `at`.
    pub fn sleep_machines_until(&self, at: Duration) {
        self.slept.add(at.saturating_sub(self.now()));
    }

    /// The connection, which [`Client::keep`] has to return if it is to be used again.
    pub async fn connect(&mut self) -> anyhow::Result<Connection> {
        match self.connection.take().filter(Connection::is_usable) {
            Some(connection) => Ok(connection),
            None => self.dialer.dial().await,
        }
    }

    pub fn keep(&mut self, connection: Connection) {
        self.connection = Some(connection);
    }

    /// Creates a queue; a FIFO queue of many partitions if its name says so. Returns its URL.
    pub async fn create_queue(&mut self, name: &str, mut attributes: Value) -> String {
        if attributes["VisibilityTimeout"].is_null() {
            attributes["VisibilityTimeout"] = json!(VISIBILITY_TIMEOUT.as_secs().to_string());
        }
        if name.ends_with(".fifo") {
            attributes["FifoQueue"] = json!("true");
            attributes["DeduplicationScope"] = json!("messageGroup");
        }
        let request = json!({ "QueueName": name, "Attributes": attributes });
        let response = retry(name, async || self.call("CreateQueue", &request).await).await;
        text(&response["QueueUrl"])
    }

    /// Makes one attempt to send a batch. After an error, any of it may have been stored.
    pub async fn send(&mut self, url: &str, messages: &[Message]) -> anyhow::Result<()> {
        let entries: Vec<Value> = messages.iter().enumerate().map(entry).collect();
        let request = json!({ "QueueUrl": url, "Entries": entries });
        let response = self.call("SendMessageBatch", &request).await?;
        let failed = list(&response["Failed"]);
        let is_invalid = failed.iter().any(|it| it["SenderFault"] == true);
        assert!(!is_invalid, "{request} is rejected: {response}");
        match failed.is_empty() {
            true => Ok(()),
            false => Err(anyhow!("{response}")),
        }
    }

    /// Sends a batch to a queue that deduplicates, until it is acknowledged.
    pub async fn send_deduplicated(&mut self, url: &str, messages: &[Message]) {
        assert!(
            messages.iter().all(|message| message.group.is_some()),
            "a message without a group has no deduplication id, so a retry could store it twice in {url}"
        );
        retry(url, async || self.send(url, messages).await).await;
    }

    pub async fn receive(&mut self, url: &str, max: usize) -> anyhow::Result<Vec<Received>> {
        self.poll(url, max, 0).await
    }

    pub async fn long_poll(&mut self, url: &str, max: usize) -> anyhow::Result<Vec<Received>> {
        self.poll(url, max, LONG_POLL_SECONDS).await
    }

    async fn poll(
        &mut self,
        url: &str,
        max: usize,
        wait_seconds: u64,
    ) -> anyhow::Result<Vec<Received>> {
        let request = json!({
            "QueueUrl": url,
            "MaxNumberOfMessages": max,
            "WaitTimeSeconds": wait_seconds,
            "MessageSystemAttributeNames": ["All", "Hikyaku.DeadLetterReason", "Hikyaku.ReplayOf"],
        });
        let response = self.call("ReceiveMessage", &request).await?;
        let received = list(&response["Messages"]).iter().map(|it| Received {
            id: text(&it["MessageId"]),
            body: text(&it["Body"]),
            receipt_handle: text(&it["ReceiptHandle"]),
            attributes: it["Attributes"].clone(),
        });
        Ok(received.collect())
    }

    /// Makes one attempt. After a failure, the messages are delivered again.
    pub async fn delete(&mut self, url: &str, messages: &[Received]) {
        self.settle("DeleteMessageBatch", url, messages, json!({}))
            .await;
    }

    /// Makes one attempt to end the visibility timeouts.
    pub async fn release(&mut self, url: &str, messages: &[Received]) {
        let entry = json!({ "VisibilityTimeout": 0 });
        self.settle("ChangeMessageVisibilityBatch", url, messages, entry)
            .await;
    }

    /// Whether the queue's counts can be read, and are all zero.
    pub async fn is_empty(&mut self, url: &str) -> bool {
        let Ok(mut connection) = self.connect().await else {
            return false;
        };
        let counts = connection.counts(url).await;
        counts.is_ok_and(|it| {
            self.keep(connection);
            it.total() == 0
        })
    }

    async fn settle(&mut self, action: &str, url: &str, messages: &[Received], entry: Value) {
        let entries = messages.iter().enumerate().map(|(id, message)| {
            let mut entry = entry.clone();
            entry["Id"] = json!(id.to_string());
            entry["ReceiptHandle"] = json!(message.receipt_handle);
            entry
        });
        let request = json!({ "QueueUrl": url, "Entries": entries.collect::<Vec<_>>() });
        if !messages.is_empty() {
            drop(self.call(action, &request).await);
        }
    }

    pub async fn call(&mut self, action: &str, request: &Value) -> anyhow::Result<Value> {
        let mut connection = self.connect().await?;
        let response = connection.call(action, request).await;
        let response = response.context(action.to_owned())?;
        self.keep(connection);
        Ok(response)
    }
}

fn entry((id, message): (usize, &Message)) -> Value {
    let mut entry = json!({ "Id": id.to_string(), "MessageBody": message.body });
    if let Some(group) = &message.group {
        entry["MessageGroupId"] = json!(group);
        entry["MessageDeduplicationId"] = json!(message.body);
    }
    if message.delay_seconds > 0 {
        entry["DelaySeconds"] = json!(message.delay_seconds);
    }
    let options = [
        ("Hikyaku.Priority", message.priority.map(u64::from)),
        ("Hikyaku.TtlSeconds", message.ttl_seconds),
    ];
    for (name, value) in options {
        if let Some(value) = value {
            entry["MessageAttributes"][name] =
                json!({ "DataType": "Number", "StringValue": value.to_string() });
        }
    }
    entry
}

fn text(value: &Value) -> String {
    value.as_str().expect("the response is complete").to_owned()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

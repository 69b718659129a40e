//! What the side loads share: their tenant, their clock and their pace.

use std::time::Duration;

use anyhow::Context as _;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::client::{CallError, Connection, Incoming, Wanted};
use crate::faults::local::Access;
use crate::faults::process;
use crate::load::REQUEST_TIMEOUT;
use crate::session::Session;

/// The pause between two requests of a side load.
pub const PERIOD: Duration = Duration::from_millis(250);

/// How long one step of the setup is retried.
const SETUP_LIMIT: Duration = Duration::from_secs(60);

/// Starts the body of every message.
pub const MARKER: &str = "~chaos-plaintext";

pub struct Context<'a> {
    pub session: &'a Session<'a>,
    pub access: Access,
    /// By how much a timer may expire early.
    pub tolerance: Duration,
}

impl Context<'_> {
    pub fn now(&self) -> Duration {
        self.session.epoch.elapsed()
    }

    /// It reconnects by itself after a restart of the router.
    pub fn connection(&self) -> Connection {
        Connection::signed(self.access.connector.client())
    }

    /// Creates a queue on one partition, so that it has one order and one log time.
    pub async fn create_queue(
        &self,
        name: &str,
        attributes: &[(&str, &str)],
    ) -> anyhow::Result<Queue> {
        let attributes = [attributes, &[("Hikyaku.Spread", "1")]].concat();
        let mut connection = self.connection();
        let url = retry(async || Ok(connection.create_queue(name, &attributes).await?)).await;
        let url = url.with_context(|| format!("cannot create the queue {name}"))?;
        Ok(Queue { url, connection })
    }

    /// Runs a command for the tenant on a random node.
    pub async fn hikyaku(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let access = &self.access;
        let admin = access.admins[fastrand::usize(..access.admins.len())];
        let mut command = access.command(arguments, &[admin]);
        command.args(["--tenant", access.tenant]);
        process::run(&mut command, "", REQUEST_TIMEOUT)
            .await?
            .success()
    }

    /// Repeats a step until the run stops, which cancels it.
    pub async fn repeat(&self, pause: Duration, mut step: impl AsyncFnMut()) {
        while self.session.unless_stopped(step()).await.is_some() {
            sleep(pause).await;
        }
    }
}

/// One client of a queue.
pub struct Queue {
    pub url: String,
    pub connection: Connection,
}

impl Queue {
    /// Makes one attempt, which fails if any entry does.
    pub async fn send(&mut self, mut entries: Vec<Value>) -> anyhow::Result<()> {
        for (id, entry) in entries.iter_mut().enumerate() {
            entry["Id"] = json!(id.to_string());
        }
        let request = json!({ "QueueUrl": self.url, "Entries": entries });
        let response = self.connection.call("SendMessageBatch", &request).await?;
        let accepted = response["Successful"].as_array().map(Vec::len);
        anyhow::ensure!(accepted == Some(entries.len()), "{}", response["Failed"]);
        Ok(())
    }

    pub async fn receive(&mut self, max: u32) -> Result<Vec<Incoming>, CallError> {
        let wanted = Wanted {
            max,
            ..Wanted::default()
        };
        self.connection.receive(&self.url, wanted).await
    }

    /// If this fails, the messages are redelivered, which every checker allows.
    pub async fn delete(&mut self, messages: Vec<Incoming>) {
        let handles: Vec<_> = messages
            .into_iter()
            .map(|message| message.receipt_handle)
            .collect();
        if !handles.is_empty() {
            self.connection.delete(&self.url, &handles).await.ok();
        }
    }
}

/// Retries an idempotent step of the setup.
pub async fn retry<T>(mut step: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let deadline = Instant::now() + SETUP_LIMIT;
    loop {
        match step().await {
            Err(_) if Instant::now() < deadline => sleep(PERIOD).await,
            result => return result,
        }
    }
}

pub fn body(kind: &str, number: u64) -> String {
    format!("{MARKER} {kind} {number}")
}

/// The kind and the number of a [`body`].
pub fn parse(body: &str) -> Option<(&str, u64)> {
    let mut words = body.strip_prefix(MARKER)?.split_whitespace();
    Some((words.next()?, words.next()?.parse().ok()?))
}

/// An entry of a send, with a numeric message attribute.
pub fn entry(body: &str, attribute: &str, value: u64) -> Value {
    let value = json!({ "DataType": "Number", "StringValue": value.to_string() });
    json!({ "MessageBody": body, "MessageAttributes": { attribute: value } })
}

//! The quiet tenant: handles messages at a low fixed rate, and times every call.
//!
//! It has its own thread and runtime, so that it does not wait for the flood's tasks in this process.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use hikyaku_client::SqsClient;
use hikyaku_client::query::Form;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use super::cluster::Tenant;
use super::endpoint::Endpoint;
use super::topic::element;

/// Clients that take turns, so that a slow call does not delay the next messages.
const CLIENTS: u32 = 16;

/// How often each client handles a message: 40 messages per second in all.
const PERIOD: Duration = Duration::from_millis(400);

/// A slower call counts as failed.
const CALL_LIMIT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct QuietTenant {
    pub tenant: Tenant,
    pub work: Work,
    /// Whether every message gets a new connection.
    pub reconnects: bool,
}

/// What the tenant does with each message.
#[derive(Clone)]
pub enum Work {
    /// Sends, receives and deletes it.
    Queue { url: String },
    /// Publishes it, and waits until the subscribed endpoint has it.
    Webhook { publish: Form, endpoint: Endpoint },
}

/// The outcomes of calls.
#[derive(Default)]
pub struct Calls {
    /// Of all calls, including the failed ones.
    pub latencies: Vec<Duration>,
    /// By error code.
    pub failures: BTreeMap<String, usize>,
}

impl QuietTenant {
    pub async fn measure(&self, duration: Duration) -> anyhow::Result<Calls> {
        let quiet = self.clone();
        let thread = tokio::task::spawn_blocking(move || {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_all().build()?.block_on(quiet.run(duration))
        });
        thread.await?
    }

    async fn run(&self, duration: Duration) -> anyhow::Result<Calls> {
        let start = Instant::now();
        let clients =
            (0..CLIENTS).map(|it| self.run_client(start + PERIOD * it / CLIENTS, start + duration));
        let mut all = Calls::default();
        for calls in try_join_all(clients).await? {
            all.latencies.extend(calls.latencies);
            for (code, count) in calls.failures {
                *all.failures.entry(code).or_default() += count;
            }
        }
        Ok(all)
    }

    async fn run_client(&self, mut due: Instant, end: Instant) -> anyhow::Result<Calls> {
        let mut calls = Calls::default();
        let mut client = self.tenant.client(CALL_LIMIT)?;
        while due.max(Instant::now()) < end {
            sleep_until(due).await;
            due += PERIOD;
            match &self.work {
                Work::Queue { url } => calls.use_queue(&mut client, url).await,
                Work::Webhook { publish, endpoint } => {
                    calls
                        .time_delivery(&mut client, publish.clone(), endpoint)
                        .await?
                }
            }
            if self.reconnects {
                client = self.tenant.client(CALL_LIMIT)?;
            }
        }
        Ok(calls)
    }
}

impl Calls {
    async fn use_queue(&mut self, client: &mut SqsClient, url: &str) {
        let send = json!({ "QueueUrl": url, "MessageBody": "quiet" });
        self.time(client, "SendMessage", send).await;
        let receive = json!({ "QueueUrl": url });
        let received = self.time(client, "ReceiveMessage", receive).await;
        if let Some(handle) = received["Messages"][0]["ReceiptHandle"].as_str() {
            let delete = json!({ "QueueUrl": url, "ReceiptHandle": handle });
            self.time(client, "DeleteMessage", delete).await;
        }
    }

    /// Times a message from the start of its publish until the publish has returned and the endpoint has it.
    async fn time_delivery(
        &mut self,
        client: &mut SqsClient,
        publish: Form,
        endpoint: &Endpoint,
    ) -> anyhow::Result<()> {
        let (arrivals, start) = (endpoint.arrivals(), Instant::now());
        let failure = match client.post_sns(publish).await {
            Ok(response) => {
                let message_id = element(&response, "MessageId")?;
                let arrival = arrivals.find(CALL_LIMIT, |envelope| {
                    (envelope.message_id == message_id).then_some(())
                });
                arrival.await.err().map(|error| error.to_string())
            }
            Err(error) => Some(error.code().to_owned()),
        };
        self.latencies.push(start.elapsed());
        if let Some(code) = failure {
            *self.failures.entry(code).or_default() += 1;
        }
        Ok(())
    }

    /// Makes one call, without retries. Returns its output, or null if it failed.
    async fn time(&mut self, client: &mut SqsClient, action: &str, input: Value) -> Value {
        let start = Instant::now();
        let result = client.call(action, &input).await;
        self.latencies.push(start.elapsed());
        result.unwrap_or_else(|error| {
            *self.failures.entry(error.code().to_owned()).or_default() += 1;
            Value::Null
        })
    }

    /// The latency that this percentage of the calls did not exceed, in milliseconds.
    pub fn percentile_ms(&self, percent: usize) -> f64 {
        let mut sorted = self.latencies.clone();
        sorted.sort_unstable();
        let rank = (sorted.len() * percent).div_ceil(100).saturating_sub(1);
        sorted
            .get(rank)
            .map_or(f64::NAN, |it| it.as_secs_f64() * 1_000.0)
    }
}

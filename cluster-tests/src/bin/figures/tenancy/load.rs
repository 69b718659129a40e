//! Connections that repeat one action until they are dropped, and count the outcomes.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hikyaku_client::query::Form;
use hikyaku_client::{Action, Api, HashedBody};
use hikyaku_cluster_tests::process::connect;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

use super::cluster::Tenant;

/// Longer than a long poll.
const CALL_LIMIT: Duration = Duration::from_secs(30);

/// The pause after a failure, about that of an SDK's first retry.
const BACKOFF: Duration = Duration::from_millis(50);

/// An action with its inputs.
#[derive(Clone)]
pub struct Request {
    api: Api,
    /// The input of the call with this number, which is unique within a load.
    input: Arc<dyn Fn(u64) -> HashedBody + Send + Sync>,
}

/// The calls of one tenant.
#[derive(Default)]
pub struct Load {
    connections: JoinSet<()>,
    counters: Arc<Counters>,
}

#[derive(Default)]
struct Counters {
    started: AtomicU64,
    succeeded: AtomicU64,
    failed: AtomicU64,
}

/// The outcomes of a load up to a moment.
#[derive(Clone, Copy)]
pub struct Sample {
    pub at: Instant,
    succeeded: u64,
    pub failed: u64,
}

/// Outcomes per second.
#[derive(Clone, Copy)]
pub struct Rates {
    pub succeeded: f64,
    failed: f64,
}

impl Request {
    /// The same input for every call, encoded and hashed once.
    pub fn repeated(action: &'static str, input: &Value) -> Self {
        let input = HashedBody::new(input.to_string());
        let input = Arc::new(move |_| input.clone());
        Self {
            api: sqs(action),
            input,
        }
    }

    pub fn numbered(
        action: &'static str,
        input: impl Fn(u64) -> Value + Send + Sync + 'static,
    ) -> Self {
        let input = Arc::new(move |number| HashedBody::new(input(number).to_string()));
        Self {
            api: sqs(action),
            input,
        }
    }

    /// The same SNS request for every call.
    pub fn sns(form: Form) -> Self {
        let input = HashedBody::new(form);
        Self {
            api: Api::Sns,
            input: Arc::new(move |_| input.clone()),
        }
    }

    pub fn send(queue_url: &str, body_bytes: usize) -> Self {
        let input = json!({ "QueueUrl": queue_url, "MessageBody": "x".repeat(body_bytes) });
        Self::repeated("SendMessage", &input)
    }
}

fn sqs(action: &str) -> Api {
    Api::Sqs(Action::named(action).expect("the client knows the actions of all loads"))
}

impl Load {
    /// Adds connections that each make one call per `period`, or without one as many as they can.
    pub fn add(
        &mut self,
        tenant: &Tenant,
        request: &Request,
        connections: u32,
        period: Option<Duration>,
    ) -> anyhow::Result<()> {
        for connection in 0..connections {
            let mut client = tenant.client(CALL_LIMIT)?;
            let (request, counters) = (request.clone(), Arc::clone(&self.counters));
            let mut ticks = period.map(|period| {
                let first = Instant::now() + period * connection / connections;
                let mut ticks = interval_at(first, period);
                ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
                ticks
            });
            self.connections.spawn(async move {
                loop {
                    if let Some(ticks) = &mut ticks {
                        ticks.tick().await;
                    }
                    let input = (request.input)(counters.started.fetch_add(1, Ordering::Relaxed));
                    if client.send_hashed(request.api, input).await.is_ok() {
                        counters.succeeded.fetch_add(1, Ordering::Relaxed);
                    } else {
                        counters.failed.fetch_add(1, Ordering::Relaxed);
                        if ticks.is_none() {
                            sleep(BACKOFF).await;
                        }
                    }
                }
            });
        }
        Ok(())
    }

    /// Adds connections that call `PutEvents` as often as they can.
    pub async fn add_events(
        &mut self,
        tenant: &Tenant,
        input: &Value,
        connections: usize,
    ) -> anyhow::Result<()> {
        for _ in 0..connections {
            let mut connection = connect(tenant.router).await?;
            let (tenant, input, counters) =
                (tenant.clone(), input.clone(), Arc::clone(&self.counters));
            self.connections.spawn(async move {
                loop {
                    let output = tenant
                        .call_events(&mut connection, "PutEvents", &input)
                        .await;
                    if output.is_ok_and(|output| output["FailedEntryCount"] == 0) {
                        counters.succeeded.fetch_add(1, Ordering::Relaxed);
                    } else {
                        counters.failed.fetch_add(1, Ordering::Relaxed);
                        sleep(BACKOFF).await;
                    }
                }
            });
        }
        Ok(())
    }

    pub fn sample(&self) -> Sample {
        Sample {
            at: Instant::now(),
            succeeded: self.counters.succeeded.load(Ordering::Relaxed),
            failed: self.counters.failed.load(Ordering::Relaxed),
        }
    }

    /// Closes the connections, without waiting for their calls.
    pub async fn stop(mut self) {
        self.connections.shutdown().await;
    }
}

impl Sample {
    pub fn since(self, earlier: Self) -> Rates {
        let seconds = (self.at - earlier.at).as_secs_f64();
        Rates {
            succeeded: (self.succeeded - earlier.succeeded) as f64 / seconds,
            failed: (self.failed - earlier.failed) as f64 / seconds,
        }
    }
}

impl fmt::Display for Rates {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { succeeded, failed } = self;
        let digits = formatter.precision().unwrap_or(0);
        write!(
            formatter,
            "{succeeded:.digits$}/s served, {failed:.digits$}/s failed"
        )
    }
}

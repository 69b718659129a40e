//! `hikyaku kubernetes test`: passes one message through a temporary queue.
//!
//! Every step is repeated until the timeout, so throttling, failovers and slow responses do not fail the test.

use crate::connection::endpoint::is_missing_queue;
use crate::connection::sqs::TenantQueues;
use crate::connection::{ConnectionArgs, TenantArgs};
use crate::output::note;
use anyhow::{Context, ensure};
use clap::Args;
use hikyaku_kubernetes::controller::jobs::retry;
use serde_json::{Value, json};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// How long the deletion of the queue is retried: longer than a failover.
const CLEANUP_LIMIT: Duration = Duration::from_secs(20);

#[derive(Debug, Args)]
pub struct SmokeTest {
    /// The SQS endpoint to use instead of the admin port.
    #[arg(long, value_name = "URL")]
    endpoint_url: Option<String>,

    /// How long to retry. Helm waits five minutes by default.
    #[arg(long, default_value_t = 180, value_parser = hikyaku_units::seconds::<u64>)]
    timeout_seconds: u64,
}

impl SmokeTest {
    pub async fn run(self, connection: ConnectionArgs) -> anyhow::Result<()> {
        let args = TenantArgs {
            connection,
            tenant: None,
            endpoint_url: self.endpoint_url,
        };
        let queue = format!("helm-test-{}", UNIX_EPOCH.elapsed()?.as_micros());
        let result = round_trip(&args, &queue, Duration::from_secs(self.timeout_seconds)).await;
        if let Err(error) = retry(CLEANUP_LIMIT, async || delete(&args, &queue).await).await {
            note(&format!("warning: the queue {queue} may remain: {error:#}"));
        }
        result.inspect(|()| note("passed: a message was sent and received"))
    }
}

async fn round_trip(args: &TenantArgs, queue: &str, timeout: Duration) -> anyhow::Result<()> {
    let started = Instant::now();
    let remaining = || timeout.saturating_sub(started.elapsed());
    // A receive whose response is lost hides the message only for a second.
    let create = json!({ "QueueName": queue, "Attributes": { "VisibilityTimeout": "1" } });
    let send = json!({ "QueueUrl": queue, "MessageBody": queue });
    for (action, input) in [("CreateQueue", create), ("SendMessage", send)] {
        retry(remaining(), async || call(args, action, &input).await).await?;
    }
    retry(remaining(), async || receive(args, queue).await).await
}

async fn receive(args: &TenantArgs, queue: &str) -> anyhow::Result<()> {
    let input = json!({ "QueueUrl": queue, "WaitTimeSeconds": 1 });
    let output = call(args, "ReceiveMessage", &input).await?;
    ensure!(
        output["Messages"][0]["Body"] == queue,
        "the message was acknowledged, but did not arrive"
    );
    Ok(())
}

async fn delete(args: &TenantArgs, queue: &str) -> anyhow::Result<()> {
    match call(args, "DeleteQueue", &json!({ "QueueUrl": queue })).await {
        Err(error) if is_missing_queue(&error) => Ok(()),
        result => result.map(drop),
    }
}

/// Each call has its own connection, so a retry can reach another pod.
async fn call(args: &TenantArgs, action: &str, input: &Value) -> anyhow::Result<Value> {
    let output = TenantQueues::open(args).await?.run(action, input).await;
    output.with_context(|| format!("{action} failed"))
}

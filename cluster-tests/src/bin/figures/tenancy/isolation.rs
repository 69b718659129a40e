//! A quiet tenant on its own, and then beside a flood. Neither tenant has limits.

use std::time::Duration;

use anyhow::ensure;
use futures_util::future::try_join_all;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, SETUP_LIMIT, Tenant};
use super::events;
use super::load::{Load, Request};
use super::quiet::{Calls, QuietTenant, Work};
use super::row::Row;

/// How long each tenant runs before it is measured.
pub const WARM_UP: Duration = Duration::from_secs(1);

/// How long a flood may take to fill the memory budget.
const FILL_LIMIT: Duration = Duration::from_secs(120);

/// How long the quiet tenant is measured after a flood, at most.
const AFTER_FLOOD: Duration = Duration::from_secs(5);

/// What the other tenant does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Flood {
    Memory,
    Connections,
    Large,
    Small,
    Queues,
    Receives,
    Events,
    Ticks,
}

impl Flood {
    fn name(self) -> &'static str {
        match self {
            Self::Memory => "`memory`",
            Self::Connections => "`connections`",
            Self::Large => "`large`",
            Self::Small => "`small`",
            Self::Queues => "`queues`",
            Self::Receives => "`receives`",
            Self::Events => "`events`",
            Self::Ticks => "`ticks`",
        }
    }

    /// Lowers the capacity that the flood exhausts, so that it does so within seconds.
    fn flags(self) -> &'static [&'static str] {
        match self {
            Self::Memory => &["--limits-memory-bytes", "32MiB"],
            Self::Connections => &["--limits-connections", "500"],
            Self::Receives => &["--limits-memory-bytes", "4MiB"],
            Self::Large | Self::Small | Self::Queues | Self::Events | Self::Ticks => &[],
        }
    }

    async fn start(self, cluster: &Cluster, tenant: &Tenant) -> anyhow::Result<Load> {
        let name = if self == Self::Memory {
            "flood.fifo"
        } else {
            "flood"
        };
        let url = tenant.create_queue(name).await?;
        let (request, connections) = match self {
            Self::Memory => (tiny_messages_with_long_ids(url), 16),
            Self::Connections => {
                let input = json!({ "QueueUrl": url, "WaitTimeSeconds": 20 });
                (Request::repeated("ReceiveMessage", &input), 600)
            }
            Self::Large => (Request::send(&url, 1 << 20), 32),
            Self::Small => (Request::send(&url, 100), 128),
            Self::Queues => {
                let input = |number| json!({ "QueueName": format!("flood-{number}") });
                (Request::numbered("CreateQueue", input), 64)
            }
            Self::Receives => {
                fill(tenant, &url).await?;
                let input =
                    json!({ "QueueUrl": url, "MaxNumberOfMessages": 10, "VisibilityTimeout": 600 });
                (Request::repeated("ReceiveMessage", &input), 16)
            }
            Self::Events => {
                let load = events::forward_to_many_conditions(tenant).await;
                sleep(WARM_UP).await;
                return load;
            }
            Self::Ticks => return events::await_burst_of_ticks(cluster, tenant).await,
        };
        let mut load = Load::default();
        load.add(tenant, &request, connections, None)?;
        let deadline = Instant::now() + FILL_LIMIT;
        sleep(WARM_UP).await;
        while matches!(self, Self::Memory | Self::Receives) && load.sample().failed == 0 {
            ensure!(
                Instant::now() < deadline,
                "the flood did not fill the memory budget"
            );
            sleep(WARM_UP).await;
        }
        Ok(load)
    }
}

pub async fn measure(flood: Flood, phase: Duration) -> anyhow::Result<Vec<Row>> {
    let cluster = Cluster::start(1, flood.flags()).await?;
    let flooder = cluster.create_tenant("flood", json!({})).await?;
    let tenant = cluster.create_tenant("quiet", json!({})).await?;
    let quiet = QuietTenant {
        work: Work::Queue {
            url: tenant.create_queue("quiet").await?,
        },
        tenant,
        reconnects: flood == Flood::Connections,
    };
    quiet.measure(WARM_UP).await?;
    let baseline = quiet.measure(phase).await?;
    let failures = &baseline.failures;
    ensure!(
        failures.is_empty(),
        "calls failed without a flood: {failures:?}"
    );

    let load = flood.start(&cluster, &flooder).await?;
    let before = load.sample();
    let during = quiet.measure(phase).await?;
    let rates = load.sample().since(before);
    load.stop().await;
    let load = match flood {
        Flood::Ticks => events::fired_ticks(&flooder).await?,
        _ => rates.to_string(),
    };
    let mut rows = vec![row(flood.name(), load, &baseline, &during)];
    if flood == Flood::Large {
        let after = quiet.measure(phase.min(AFTER_FLOOD)).await?;
        rows.push(row("after `large`", String::new(), &baseline, &after));
    }
    Ok(rows)
}

/// Sends more messages than the memory budget of [`Flood::Receives`] has room for in flight.
async fn fill(tenant: &Tenant, queue_url: &str) -> anyhow::Result<()> {
    let entries = (0..10).map(|entry| json!({ "Id": entry.to_string(), "MessageBody": "x" }));
    let batch = json!({ "QueueUrl": queue_url, "Entries": entries.collect::<Vec<_>>() });
    let senders = (0..32).map(async |_| {
        let mut client = tenant.client(SETUP_LIMIT)?;
        for _ in 0..250 {
            client.call("SendMessageBatch", &batch).await?;
        }
        anyhow::Ok(())
    });
    try_join_all(senders).await.map(drop)
}

fn tiny_messages_with_long_ids(queue_url: String) -> Request {
    Request::numbered("SendMessageBatch", move |batch| {
        let entries = (0..10).map(|entry| {
            let id = format!("{:0>128}", batch * 10 + entry);
            json!({ "Id": entry.to_string(), "MessageBody": "x", "MessageGroupId": id, "MessageDeduplicationId": id })
        });
        json!({ "QueueUrl": queue_url, "Entries": entries.collect::<Vec<_>>() })
    })
}

pub fn row(scenario: &'static str, load: String, baseline: &Calls, calls: &Calls) -> Row {
    let (p50, p99) = (calls.percentile_ms(50), calls.percentile_ms(99));
    let baseline_p99 = baseline.percentile_ms(99);
    let allowed = 2.0 * baseline_p99 + 20.0;
    let failed: usize = calls.failures.values().sum();
    let codes: String = calls.failures.keys().map(|it| format!(", {it}")).collect();
    let count = calls.latencies.len();
    Row {
        scenario,
        load,
        measured: format!(
            "p50 {p50:.1} ms, p99 {p99:.1} ms; {failed} of {count} calls failed{codes}"
        ),
        target: format!("p99 ≤ 2 × {baseline_p99:.1} + 20 = {allowed:.1} ms; none failed"),
        passed: failed == 0 && p99 <= allowed,
    }
}

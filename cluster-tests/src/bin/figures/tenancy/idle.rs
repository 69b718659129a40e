//! The CPU time of a cluster without clients: empty, and then with many tenants and queues.

use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, create_queue};
use super::row::Row;
use crate::processor_time::busy_seconds;

const QUEUES_PER_TENANT: usize = 10;

/// Tenants that are set up in parallel.
const CREATORS: usize = 128;

const CALL_LIMIT: Duration = Duration::from_secs(30);

/// The CPU time that the full cluster may use, as a multiple of the empty one's.
const FACTOR_MAX: f64 = 3.0;

/// Phases between the last creation and the measurement. By default they outlast the responses kept for retries.
const SETTLE_PHASES: u32 = 3;

pub async fn measure(tenants: usize, phase: Duration) -> anyhow::Result<Vec<Row>> {
    let cluster = Cluster::start(1, &[]).await?;
    sleep(phase).await;
    let empty = busy_cores(&cluster, phase).await?;
    let creations = stream::iter(0..tenants).map(|number| create(&cluster, number));
    creations
        .buffer_unordered(CREATORS)
        .try_collect::<()>()
        .await?;
    sleep(phase * SETTLE_PHASES).await;
    let full = busy_cores(&cluster, phase).await?;
    Ok(vec![Row {
        scenario: "`idle`",
        load: format!("{tenants} tenants, {} queues", tenants * QUEUES_PER_TENANT),
        measured: format!("{full:.3} of a core"),
        target: format!("≤ {FACTOR_MAX} × {empty:.3} of a core"),
        passed: full <= FACTOR_MAX * empty,
    }])
}

async fn create(cluster: &Cluster, number: usize) -> anyhow::Result<()> {
    let name = format!("idle-{number}");
    let tenant = cluster.create_tenant(&name, json!({})).await?;
    let mut client = tenant.client(CALL_LIMIT)?;
    for queue in 0..QUEUES_PER_TENANT {
        create_queue(&mut client, &format!("queue-{queue}")).await?;
    }
    Ok(())
}

async fn busy_cores(cluster: &Cluster, phase: Duration) -> anyhow::Result<f64> {
    let processes = cluster.processes();
    let (start, before) = (Instant::now(), busy_seconds(&processes)?);
    sleep(phase).await;
    Ok((busy_seconds(&processes)? - before) / start.elapsed().as_secs_f64())
}

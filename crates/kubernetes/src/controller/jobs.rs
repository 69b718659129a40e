//! What the chart's Jobs wait for during an installation or upgrade.

use super::admin::{Admin, AdminClient};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Longer than a failover, and than a network policy takes to admit a new pod.
pub const RETRY_LIMIT: Duration = Duration::from_secs(60);

/// How long a new cluster may take to get its volumes and bootstrap.
const BOOTSTRAP_LIMIT: Duration = Duration::from_mins(10);

/// How long a Job waits for a decommission, which continues without it.
const SCALE_IN_LIMIT: Duration = Duration::from_hours(1);

/// Waits until the cluster has a metadata leader.
pub async fn wait_for_leader(admin: &Admin<impl AdminClient>) -> anyhow::Result<()> {
    retry(BOOTSTRAP_LIMIT, async || admin.connect().await.map(drop)).await
}

/// Decommissions the nodes that a StatefulSet of this size does not have.
pub async fn scale_in(
    admin: &Admin<impl AdminClient>,
    replicas: u64,
    mut show_progress: impl FnMut(&str),
) -> anyhow::Result<()> {
    let deadline = Instant::now() + SCALE_IN_LIMIT;
    while Instant::now() < deadline {
        let session = retry(RETRY_LIMIT, async || admin.connect().await).await?;
        let departing = session.membership.departing(replicas)?;
        if departing.is_empty() {
            return Ok(());
        }
        let left: u32 = departing.iter().map(|node| node.replicas).sum();
        show_progress(&format!("{left} replicas left to move"));
        retry(RETRY_LIMIT, async || {
            admin.connect().await?.decommission(replicas).await
        })
        .await?;
        sleep(RETRY_INTERVAL).await;
    }
    anyhow::bail!("the decommission has not finished yet; repeat the upgrade to keep waiting")
}

/// Repeats an attempt until it succeeds or `limit` has passed.
pub async fn retry<T, E>(
    limit: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> Result<T, E> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(RETRY_INTERVAL).await,
            result => return result,
        }
    }
}

//! What the chart's Jobs wait for during an installation or upgrade.

use super::admin::{Admin, AdminClient};
use super::quorum::{self, Verdict};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Longer than a failover, and than a network policy takes to admit a new pod.
pub const RETRY_LIMIT: Duration = Duration::from_secs(60);

/// How long a new cluster may take to get its volumes and bootstrap.
const BOOTSTRAP_LIMIT: Duration = Duration::from_mins(10);

/// How long a Job waits for a decommission, which continues without it.
const SCALE_IN_LIMIT: Duration = Duration::from_hours(1);

/// How long an upgrade waits for nodes: less than Helm's default timeout, which would hide the reason.
const UPGRADE_LIMIT: Duration = Duration::from_mins(3);

/// Waits until a rollout keeps every quorum, although nodes before 0.16.0 stop without waiting.
///
/// A cluster that is down passes, because the upgrade may repair it. So does one that is not installed yet.
pub async fn check_upgrade(
    admin: &Admin<impl AdminClient>,
    mut show_progress: impl FnMut(&str),
) -> anyhow::Result<()> {
    let started = Instant::now();
    let mut needed_at = started;
    while needed_at.elapsed() < RETRY_LIMIT {
        let verdict = match admin.connect_to_any(None).await {
            Some(session) => quorum::of_old_nodes(&session.membership),
            // The upgrade itself may create or replace the Secrets with the credentials.
            None => {
                let verdict = quorum::by_connections(&admin.probe().await);
                if verdict == Verdict::Spare {
                    show_progress(
                        "no node sent its status, but the first three admin ports accept connections",
                    );
                }
                verdict
            }
        };
        match verdict {
            Verdict::Spare => return Ok(()),
            Verdict::Needed(reason) => {
                anyhow::ensure!(
                    started.elapsed() < UPGRADE_LIMIT,
                    "nothing was changed, because {reason}. Repeat the upgrade once the nodes are healthy. If only the \
                     upgrade can repair a node, set nodes.updateStrategy=OnDelete for it, and delete that node's pod. \
                     A rollback skips this check with --no-hooks"
                );
                show_progress(&reason);
                needed_at = Instant::now();
            }
            Verdict::Useless => {}
        }
        sleep(RETRY_INTERVAL).await;
    }
    show_progress("no quorum was found, so the upgrade is not held");
    Ok(())
}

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

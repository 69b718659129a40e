//! The preStop hook of a node, which keeps serving until the hook returns or the pod's grace period ends.
//!
//! The hook belongs to the running pod, so it acts however the StatefulSet was changed, even by a rollback to a chart without it.

use super::admin::{Admin, AdminClient};
use super::membership::ordinal;
use super::warnings::{SCALE_IN_BLOCKED, Warnings};
use crate::Release;
use anyhow::Context;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How long an unavailable Kubernetes API delays a restart.
const API_LIMIT: Duration = Duration::from_secs(30);

/// After this long without the Kubernetes API and without pod 0, the release counts as uninstalled.
const UNINSTALLED_AFTER: Duration = Duration::from_secs(120);

/// The delay between nodes that terminate together: longer than a graceful shutdown.
const STAGGER: Duration = Duration::from_secs(40);

/// How long a node waits for another to return or be replaced: several times `cluster.replace_after_ms`.
const TURN_LIMIT: Duration = Duration::from_hours(1);

/// The pods that every replicated cluster has.
const CORE_PODS: u64 = 3;

/// How a scale-in ends for a node.
enum Outcome {
    /// The node is decommissioned, or the whole release is stopping.
    Finished,
    Reverted,
}

/// Returns when the node in this pod may stop.
pub async fn run(
    release: &Release,
    admin: &Admin<impl AdminClient>,
    pod: &str,
) -> anyhow::Result<()> {
    let ordinal = ordinal(release.name(), pod)
        .with_context(|| format!("{pod} is not a pod of {}", release.name()))?;
    if ordinal == 0 {
        return Ok(());
    }
    let mut scale_in = match desired_replicas(release).await {
        // This may be a scale-in. A decommission is irreversible, so only the quorum is protected.
        None if ordinal >= CORE_PODS => wait_for_turn(release, admin, ordinal).await,
        replicas => replicas.filter(|&replicas| removes(replicas, ordinal)),
    };
    while let Some(replicas) = scale_in {
        scale_in = match leave(release, admin, ordinal, replicas).await {
            Outcome::Finished => None,
            Outcome::Reverted => wait_for_turn(release, admin, ordinal).await,
        };
    }
    Ok(())
}

/// Scaling to 0 stops the cluster and keeps its members.
fn removes(replicas: u64, ordinal: u64) -> bool {
    (1..=ordinal).contains(&replicas)
}

async fn desired_replicas(release: &Release) -> Option<u64> {
    let deadline = Instant::now() + API_LIMIT;
    loop {
        match release.replicas().await {
            Err(error) if !error.is_denied() && Instant::now() < deadline => {
                sleep(POLL_INTERVAL).await
            }
            result => return result.ok(),
        }
    }
}

async fn leave(
    release: &Release,
    admin: &Admin<impl AdminClient>,
    ordinal: u64,
    mut replicas: u64,
) -> Outcome {
    let mut warnings = Warnings::new(release, SCALE_IN_BLOCKED);
    let mut release_seen = Instant::now();
    while replicas > 0
        && release_seen.elapsed() < UNINSTALLED_AFTER
        && !warnings.namespace_is_terminating
    {
        if replicas > ordinal {
            // If this fails, the controller repeats it.
            let reverted = async { admin.connect().await?.reactivate(ordinal).await };
            warnings.check(reverted.await).await;
            return Outcome::Reverted;
        }
        if warnings
            .check(try_leave(admin, ordinal, replicas).await)
            .await
            == Some(true)
        {
            break;
        }
        sleep(POLL_INTERVAL).await;
        let desired = release.replicas().await;
        if desired.is_ok() || admin.first_node_is_up().await {
            release_seen = Instant::now();
        }
        replicas = desired.unwrap_or(replicas);
    }
    Outcome::Finished
}

/// Advances the scale-in, and returns whether this node has left.
async fn try_leave(
    admin: &Admin<impl AdminClient>,
    ordinal: u64,
    replicas: u64,
) -> anyhow::Result<bool> {
    let mut session = admin.connect().await?;
    session.decommission(replicas).await?;
    Ok(!session.membership.has_member(ordinal))
}

/// Lets nodes that terminate together stop one at a time, the highest ordinal first. Returns the size of the StatefulSet if
/// a scale-in removes this pod meanwhile.
async fn wait_for_turn(
    release: &Release,
    admin: &Admin<impl AdminClient>,
    ordinal: u64,
) -> Option<u64> {
    let deadline = Instant::now() + TURN_LIMIT;
    let mut healthy_since = Instant::now();
    let mut cluster_seen = Instant::now();
    // Without a quorum or without the lower pods, the whole cluster is stopping.
    while Instant::now() < deadline && cluster_seen.elapsed() < STAGGER {
        if let Ok(replicas) = release.replicas().await
            && removes(replicas, ordinal)
        {
            return Some(replicas);
        }
        if let Ok(session) = admin.connect().await {
            let up = session.membership.pods_up();
            if up.range(..ordinal.min(CORE_PODS)).next().is_some() {
                cluster_seen = Instant::now();
            }
            if !session.membership.all_replicas_are_up() {
                healthy_since = Instant::now();
            } else if healthy_since.elapsed()
                >= up.range(ordinal + 1..).map(|_| STAGGER).sum::<Duration>()
            {
                break;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}

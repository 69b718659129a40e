//! The preStop hook of a node, which keeps serving until the hook returns or the pod's grace period ends.
//!
//! The hook belongs to the running pod, so it acts however the StatefulSet was changed, even by a rollback to a chart without it.
//! It also covers deletions that bypass the disruption budget, and needs neither the controller nor the next image.

use super::admin::{Admin, AdminClient, Session};
use super::membership::ordinal;
use super::quorum::{self, Patience, STAGGER, Verdict};
use super::warnings::{ROLLOUT_BLOCKED, SCALE_IN_BLOCKED, Warnings};
use crate::Release;
use anyhow::{Context, anyhow};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How long an unavailable Kubernetes API delays a restart.
const API_LIMIT: Duration = Duration::from_secs(30);

/// After this long without the Kubernetes API and without the other nodes, the release counts as uninstalled.
const UNINSTALLED_AFTER: Duration = Duration::from_secs(120);

/// How long a node waits for another to return or be replaced: several times `cluster.replace_after_ms`.
const TURN_LIMIT: Duration = Duration::from_hours(1);

/// The pods that every replicated cluster has.
const CORE_PODS: u64 = 3;

/// The admin port of the node in this pod.
const OWN_NODE: &str = "localhost:9326";

/// Deletions are dated in whole seconds, so after this pause no other pod can get an earlier turn.
const DELETION_TIE: Duration = Duration::from_millis(1_500);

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
    let mut scale_in = match desired_replicas(release).await {
        Some(replicas) if removes(replicas, ordinal) => Some(replicas),
        // This may be a scale-in. A decommission is irreversible, so only the quorum is protected.
        None if ordinal >= CORE_PODS => wait_for_turn(release, admin, ordinal).await,
        Some(_) | None => wait_for_quorum(release, admin, ordinal).await,
    };
    while let Some(replicas) = scale_in {
        scale_in = match leave(release, admin, ordinal, replicas).await {
            Outcome::Finished => None,
            Outcome::Reverted => match wait_for_turn(release, admin, ordinal).await {
                None => wait_for_quorum(release, admin, ordinal).await,
                scale_in => scale_in,
            },
        };
    }
    Ok(())
}

/// Waits while stopping this node would cost a quorum. Returns the size of the StatefulSet if a scale-in removes this pod
/// meanwhile.
async fn wait_for_quorum(
    release: &Release,
    admin: &Admin<impl AdminClient>,
    ordinal: u64,
) -> Option<u64> {
    let mut warnings = Warnings::new(release, ROLLOUT_BLOCKED);
    let mut patience = Patience::default();
    let (mut replicas, mut pods) = (CORE_PODS, None);
    let mut release_seen = Instant::now();
    // Without the API, a rollout cannot be distinguished from a shutdown of the whole cluster.
    let mut deadline = Some(Instant::now() + TURN_LIMIT);
    sleep(DELETION_TIE).await;
    while !warnings.namespace_is_terminating && deadline.is_none_or(|at| Instant::now() < at) {
        match release.replicas().await {
            Ok(size) if removes(size, ordinal) => return Some(size),
            Ok(size) => (replicas, release_seen, deadline) = (size, Instant::now(), None),
            // The token of a terminating pod can expire. An uninstall also removes the names of the other nodes.
            Err(_) if other_node_is_up(admin, ordinal).await => release_seen = Instant::now(),
            Err(error) if error.is_denied() || release_seen.elapsed() >= UNINSTALLED_AFTER => break,
            Err(_) => {}
        }
        // Before the survey: a pod that is gone by now must not appear in it as a node that is up.
        match release.node_pods(replicas).await {
            // A failed probe, a shutdown of the host and a forced deletion cannot wait.
            Ok(current) if !quorum::is_terminating(&current, ordinal) => break,
            // A StatefulSet that is deleted for a volume expansion leaves its pods running.
            Ok(current) if replicas == 0 && current.iter().all(|pod| pod.deleted_at.is_some()) => {
                break;
            }
            Ok(current) => pods = Some(current),
            Err(_) if replicas == 0 => break,
            Err(error) => pods = quorum::pods_after(&error, pods),
        }
        let known = pods.as_deref().unwrap_or_default();
        let (verdict, up) = match admin.connect_to_any(Some(OWN_NODE)).await {
            Some(Session { membership, .. }) => (
                quorum::by_replicas(&membership, known, ordinal),
                membership.pods_up(),
            ),
            None => (
                quorum::by_readiness(release.name(), replicas, known, ordinal),
                (0..replicas).collect(),
            ),
        };
        let spare_for = patience.spare_for(&up, pods.as_deref(), ordinal);
        if patience.allows(&verdict, spare_for, Instant::now()) {
            break;
        }
        if let Verdict::Needed(reason) = verdict {
            warnings.check::<()>(Err(anyhow!(reason))).await;
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}

async fn other_node_is_up(admin: &Admin<impl AdminClient>, ordinal: u64) -> bool {
    let mut ports = admin.probe().await.into_iter().zip(0..);
    ports.any(|((_, is_open), other)| is_open && other != ordinal)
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
            } else if healthy_since.elapsed() >= quorum::stagger(&up, ordinal) {
                break;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}

//! What the schedule needs from a target.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::plan::Fault;
use crate::session::OUTAGE_LIMIT;

/// The time between two checks of a cluster.
pub const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The cluster has violated the rule `recovery`. Any other error only means that the run could not continue.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unrecovered(pub String);

/// Injects one fault at a time: `choose`, `inject`, `took_effect`, `undo`.
///
/// Any step but `undo` may be cancelled. `undo` follows every `inject`, also one that failed or was cancelled.
pub trait Injector {
    /// Why no fault may be injected now; `None` if one may. An error means that waiting will not help.
    async fn obstacle(&mut self) -> anyhow::Result<Option<String>>;

    /// Checks that the faults will hit the cluster that has the queues with this prefix.
    async fn check_queues(&mut self, _prefix: &str) -> anyhow::Result<()> {
        Ok(())
    }

    /// Prepares a fault, and describes its victims.
    async fn choose(&mut self, fault: Fault, rng: &mut fastrand::Rng) -> anyhow::Result<String>;

    async fn inject(&mut self, fault: Fault) -> anyhow::Result<()>;

    /// Whether the fault has had its effect yet; `None` if only the clients can notice.
    async fn took_effect(&mut self, fault: Fault) -> anyhow::Result<Option<bool>>;

    async fn undo(&mut self, fault: Fault) -> anyhow::Result<()>;
}

/// Waits until nothing stands in the way of a fault, for at most `limit`.
pub async fn wait_until_ready(injector: &mut impl Injector, limit: Duration) -> anyhow::Result<()> {
    let deadline = Instant::now() + limit;
    while let Some(obstacle) = injector.obstacle().await? {
        anyhow::ensure!(Instant::now() < deadline, Unrecovered(obstacle));
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// The same, for as long as a cluster may take to recover.
pub async fn wait_for_recovery(injector: &mut impl Injector) -> anyhow::Result<()> {
    wait_until_ready(injector, OUTAGE_LIMIT).await
}

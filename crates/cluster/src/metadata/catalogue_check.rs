//! Confirms with a periodic read barrier that the catalogue copy is current.
//!
//! Hearing the leader does not prove that: a record may be undecodable, a download slow, or the local replica behind.
//! An unconfirmed copy is not trusted with access keys. A copy that is ahead of the leader belongs to a history that a
//! recovery or a restore discarded, and is reloaded.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{Reply, RestoreError};
use tokio::time::{Instant, sleep, timeout_at};

use super::cluster_view::ClusterView;
use super::control_plane::ControlUnavailable;
use super::redaction::shorten_ids;
use crate::health::ConditionKind;

/// How often the copy is confirmed.
/// Several checks fit into the time for which a confirmation holds, so one that an election delays does no harm.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// How long a confirmation holds. Longer than an election; a revoked key may work that long on an isolated node.
pub const TRUSTED_FOR: Duration = Duration::from_secs(15);

/// The pause before a failed check is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Runs until it is dropped.
pub async fn check_catalogue(view: Arc<ClusterView>) {
    let mut leader = view.control.route().watch();
    loop {
        let started = Instant::now();
        leader.borrow_and_update();
        if is_current(&view).await == Ok(true) {
            view.catalogue.confirm(started);
            view.conditions.clear(ConditionKind::CatalogueStale);
            // A new leader may have a different history, so it is checked at once.
            timeout_at(started + CHECK_INTERVAL, leader.changed())
                .await
                .ok();
        } else {
            sleep(RETRY_PAUSE).await;
        }
    }
}

async fn is_current(view: &ClusterView) -> Result<bool, ControlUnavailable> {
    let (catalogue, control) = (&view.catalogue, &view.control);
    let (synced, revision) = (catalogue.head().index, catalogue.revision());
    let committed = control
        .committed_index(Instant::now() + CHECK_INTERVAL * 2)
        .await?;
    if control.leads().is_some()
        && let Some(replica) = control.route().replica()
    {
        // Other nodes reload an invalidated copy from the leader.
        catalogue.take_applied(&replica);
    }
    let deadline = Instant::now() + TRUSTED_FOR - CHECK_INTERVAL;
    if control.wait_synced(committed, deadline).await.is_err() {
        let detail = format!("its catalogue is stuck at revision {revision}, behind the metadata");
        view.conditions.raise(ConditionKind::CatalogueStale, detail);
        return Ok(false);
    }
    if committed < synced || catalogue.head().revision < revision {
        catalogue.invalidate();
        return Ok(false);
    }
    repeat_revocations(view).await?;
    Ok(true)
}

/// A command is rejected if another process has changed its grant first, perhaps from an older copy.
async fn repeat_revocations(view: &ClusterView) -> Result<(), ControlUnavailable> {
    const PLANS_MAX: usize = 8;
    for plans in 1..=PLANS_MAX {
        while let Some((grant, command)) = view.catalogue.next_revocation() {
            let reply = view.control.execute(command).await?;
            tracing::warn!(
                grant = shorten_ids(&grant),
                ?reply,
                "repeating a revocation that the metadata lost"
            );
            let is_rejected = reply == Reply::RecordRestored(Err(RestoreError::ChangeRejected));
            if is_rejected {
                // Before the command is dropped, so that it is repeated if this fails.
                view.control.barrier().await?;
            }
            view.catalogue.revocation_done(is_rejected);
        }
        if !view.catalogue.plan_revocations_again(plans < PLANS_MAX) {
            break;
        }
    }
    Ok(())
}

//! Deletes the quarantined files of a volume once they cannot hold the last copy of anything.
//!
//! An elected leader has all committed entries of its group, unless a recovery was forced.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::{FIRST_RECOVERED_INDEX, RaftNode};
use hikyaku_tasks::blocking;

use super::catch_up::leader_index;
use crate::metadata::dissemination::Dissemination;
use crate::state_machines::group_number;

/// How often the leaders are asked, and how long each may take to respond.
const INTERVAL: Duration = Duration::from_secs(3);

/// Returns when the files are deleted, or are left to the operator.
pub async fn clean_up_quarantine(dissemination: Arc<Dissemination>, raft: Arc<RaftNode>) {
    let highest_index = loop {
        if let Some(index) = highest_leader_index(&dissemination).await {
            break index;
        }
        tokio::time::sleep(INTERVAL).await;
    };
    let files = raft.quarantined_files().join(", ");
    if highest_index >= FIRST_RECOVERED_INDEX {
        tracing::warn!(
            files,
            "keeping quarantined files, which may hold messages that a recovery gave up"
        );
        return;
    }
    match blocking(move || raft.delete_quarantined_files()).await {
        Ok(()) => tracing::info!(files, "deleted quarantined files"),
        Err(error) => tracing::warn!(files, %error, "failed to delete quarantined files"),
    }
}

/// The highest index that a leader has applied; `None` unless every group has a leader.
async fn highest_leader_index(dissemination: &Dissemination) -> Option<u64> {
    let view = &dissemination.view;
    view.control.barrier().await.ok()?;
    let mut highest = None;
    for (group, replicas) in view.catalogue.groups() {
        // Its leader may not have noticed yet that it has no quorum.
        if replicas.is_lost() {
            return None;
        }
        let leader = view.leader_of(group_number(group))?;
        let response = dissemination.progress_of(leader, INTERVAL).await?;
        highest = highest.max(Some(leader_index(&response, group)?));
    }
    highest
}

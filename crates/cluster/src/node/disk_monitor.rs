//! Raises the health condition for a disk that stalls, and routes requests around the replicas on that disk.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::{DiskState, RaftNode};
use tokio::time::{sleep, timeout};

use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;

/// How often a stalled disk is checked.
const INTERVAL: Duration = Duration::from_millis(500);

/// How long the condition outlasts a stall, so that it does not flap, and other nodes learn of a short stall.
const CLEAR_AFTER: Duration = Duration::from_secs(10);

/// Runs until it is dropped.
pub async fn monitor_disk(view: Arc<ClusterView>, raft: Arc<RaftNode>) {
    let stall = || raft.disk().reaches(DiskState::Stalled);
    loop {
        set_stalled(&view, false);
        stall().await;
        set_stalled(&view, true);
        while timeout(CLEAR_AFTER, stall()).await.is_ok() {
            sleep(INTERVAL).await;
        }
    }
}

fn set_stalled(view: &ClusterView, is_stalled: bool) {
    view.control.route().set_stalled(is_stalled);
    for route in view.router.routes() {
        route.set_stalled(is_stalled);
    }
    if is_stalled {
        let detail =
            "the disk of its data directory has left a read or a flush pending for over 3 s";
        view.conditions.raise(ConditionKind::DiskStalled, detail);
    } else {
        view.conditions.clear(ConditionKind::DiskStalled);
    }
}

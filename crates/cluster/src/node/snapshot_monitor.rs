//! Reports the snapshots that this node repeatedly fails to send.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::{RaftNode, SnapshotFailure, until_tick};

use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;
use crate::state_machines::group_with_number;

/// How often failures are sampled.
const INTERVAL: Duration = Duration::from_secs(1);

/// Raises and clears [`ConditionKind::SnapshotFailing`] until it is dropped.
pub async fn monitor_snapshots(view: Arc<ClusterView>, raft: Arc<RaftNode>) {
    loop {
        tokio::time::sleep(until_tick(INTERVAL)).await;
        let failures: Vec<String> = raft.failing_snapshots().iter().map(describe).collect();
        if failures.is_empty() {
            view.conditions.clear(ConditionKind::SnapshotFailing);
        } else {
            view.conditions
                .raise(ConditionKind::SnapshotFailing, failures.join("; "));
        }
    }
}

fn describe(SnapshotFailure { group, node, cause }: &SnapshotFailure) -> String {
    let group = group_with_number(*group);
    format!("cannot send a snapshot of {group} to node {node:016x}: {cause}")
}

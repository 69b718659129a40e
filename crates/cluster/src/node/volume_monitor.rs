//! Raises the health conditions for stale, failed and diverged replicas, and routes requests around the diverged ones.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::{RaftNode, until_tick};

use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;
use crate::state_machines::group_with_number;

/// How often the conditions are updated.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is dropped.
pub async fn monitor_volume(view: Arc<ClusterView>, raft: Arc<RaftNode>) {
    let update = |kind, fault: &str, groups: Vec<u64>| {
        if groups.is_empty() {
            view.conditions.clear(kind);
            return;
        }
        let names: Vec<String> = groups
            .iter()
            .map(|it| group_with_number(*it).to_string())
            .collect();
        view.conditions
            .raise(kind, format!("{fault} ({})", names.join(", ")));
    };
    loop {
        let diverged = raft.diverged_replicas();
        let metadata = view.control.route();
        metadata.set_diverged(diverged.contains(&metadata.group()));
        for route in view.router.routes() {
            route.set_diverged(diverged.contains(&route.group()));
        }
        if raft.lost_its_records() {
            let fault = "its log was corrupted or shortened, and may have lost acknowledged writes";
            view.conditions
                .raise(ConditionKind::StaleVolume, fault.to_owned());
        } else {
            let fault = "replicas from an older disk image are stale and do not vote";
            update(ConditionKind::StaleVolume, fault, raft.stale_replicas());
        }
        let fault = "replicas hold committed entries that the other nodes have lost";
        update(ConditionKind::DivergedReplica, fault, diverged);
        report_failures(&view, &raft);
        tokio::time::sleep(until_tick(INTERVAL)).await;
    }
}

fn report_failures(view: &ClusterView, raft: &RaftNode) {
    let failures: Vec<String> = raft
        .failed_replicas()
        .into_iter()
        .map(|(group, cause)| format!("{}: {cause}", group_with_number(group)))
        .collect();
    if failures.is_empty() {
        view.conditions.clear(ConditionKind::ReplicaFailed);
    } else {
        view.conditions
            .raise(ConditionKind::ReplicaFailed, failures.join("; "));
    }
}

//! Detects joining replicas on this node that make no progress.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::Role;
use hikyaku_raft::{RaftNode, until_tick};
use tokio::time::Instant;

use crate::health::ConditionKind;
use crate::metadata::dissemination::Dissemination;
use crate::state_machines::group_number;

/// How often progress is sampled.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long a joining replica may neither apply an entry nor receive a snapshot. Longer than one attempt to change
/// the voters of a group.
const STALL_LIMIT: Duration = Duration::from_secs(30);

/// Raises and clears [`ConditionKind::JoinStalled`] until it is dropped.
pub async fn monitor_joins(dissemination: Arc<Dissemination>, raft: Arc<RaftNode>) {
    let view = &dissemination.view;
    // When each joining replica was first seen at its current applied index.
    let mut unchanged_since = BTreeMap::new();
    loop {
        tokio::time::sleep(until_tick(INTERVAL)).await;
        let before = std::mem::take(&mut unchanged_since);
        let applied = dissemination.applied();
        let mut stalled = Vec::new();
        for (group, (replica, role)) in view.catalogue.replicas_on(view.node) {
            let number = group_number(group);
            if role != Role::Joining || raft.is_receiving_snapshot(number) {
                continue;
            }
            let index = applied.iter().find(|it| it.group == number);
            let position = (group, replica, index.map(|it| it.index));
            let since = before.get(&position).copied().unwrap_or_else(Instant::now);
            unchanged_since.insert(position, since);
            if since.elapsed() >= STALL_LIMIT {
                stalled.push(group.to_string());
            }
        }
        if stalled.is_empty() {
            view.conditions.clear(ConditionKind::JoinStalled);
        } else {
            let detail = format!("no progress in joining {}", stalled.join(", "));
            view.conditions.raise(ConditionKind::JoinStalled, detail);
        }
    }
}

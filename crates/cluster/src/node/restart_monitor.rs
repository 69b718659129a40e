//! Raises a condition after background tasks were restarted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;

/// Longer than its alert waits.
const RAISED_FOR: Duration = Duration::from_secs(600);

/// How often a raised condition is updated.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is dropped. It has no timer while the condition is clear.
pub async fn monitor_restarts(view: Arc<ClusterView>) {
    let mut restarts = view.peers.supervisor().watch_restarts();
    // By the task's name and number of restarts: when that number was first seen.
    let mut seen_at = BTreeMap::new();
    loop {
        let (now, counts) = (view.clock.elapsed(), restarts.borrow_and_update().clone());
        let with_time = |count| (count, seen_at.get(&count).copied().unwrap_or(now));
        seen_at = counts.into_iter().map(with_time).collect();
        let recent = seen_at.iter().filter(|(_, at)| now < **at + RAISED_FOR);
        let recent: Vec<_> = recent
            .map(|((name, count), _)| format!("{name} ({count})"))
            .collect();
        if recent.is_empty() {
            view.conditions.clear(ConditionKind::TaskRestarted);
            // The sender belongs to the supervisor, so it is never gone.
            restarts.changed().await.ok();
        } else {
            let detail = format!("restarted after a failure: {}", recent.join(", "));
            view.conditions.raise(ConditionKind::TaskRestarted, detail);
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

//! Watches the clocks of the groups that this node leads, and raises a condition while a time of day is in doubt.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::until_tick;

use crate::clock::{LogClock, TimeDoubt};
use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is dropped.
pub async fn monitor_clocks(view: Arc<ClusterView>) {
    loop {
        tokio::time::sleep(until_tick(INTERVAL)).await;
        forget_former_members(&view);
        match view.clocks().find_map(LogClock::doubt) {
            Some(doubt) => view
                .conditions
                .raise(ConditionKind::TimeUncertain, describe(doubt)),
            None => view.conditions.clear(ConditionKind::TimeUncertain),
        }
        // Each partition has a task that does the same. After a timeout, the next round tries again.
        tokio::time::timeout(INTERVAL, view.control.log_held_time())
            .await
            .ok();
    }
}

fn forget_former_members(view: &ClusterView) {
    for route in view.router.routes() {
        if let Some(handle) = route.replica() {
            route
                .clock()
                .forget_former_members(|| handle.group().voters());
        }
    }
    let route = view.control.route();
    if let Some(group) = route.replica() {
        route.clock().forget_former_members(|| group.voters());
    }
}

fn describe(doubt: TimeDoubt) -> String {
    match doubt {
        TimeDoubt::HeldStep { by_ms, accepted_in } => format!(
            "most wall clocks have jumped {} s {}; the cluster keeps its previous time for another {} s",
            by_ms.unsigned_abs() / 1_000,
            if by_ms > 0 { "ahead" } else { "back" },
            accepted_in.as_secs(),
        ),
        TimeDoubt::HeldOutage { by_ms, accepted_in } => format!(
            "after an outage, the wall clocks are {} s {} the cluster's time; the cluster keeps its time for another {} s",
            by_ms.unsigned_abs() / 1_000,
            if by_ms > 0 { "ahead of" } else { "behind" },
            accepted_in.as_secs(),
        ),
        TimeDoubt::NoMajority { spread_ms } => format!(
            "the wall clocks of the running nodes differ by {} s, and no majority agrees",
            spread_ms / 1_000,
        ),
    }
}

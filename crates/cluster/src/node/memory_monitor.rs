//! Publishes that this node is short of memory for queue state: to the leaders of its groups, which then throttle sends,
//! and as a health condition.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::{MemoryPressure, RaftNode, until_tick};
use tokio::time::Instant;

use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;

/// How often the budget is checked. A follower overshoots it by what is sent meanwhile.
const INTERVAL: Duration = Duration::from_millis(200);

/// How long the condition outlasts the excess: while producers outpace consumers, usage hovers around the budget.
const CLEAR_AFTER: Duration = Duration::from_secs(3);

/// Runs until it is dropped.
pub async fn monitor_memory(view: Arc<ClusterView>, raft: Arc<RaftNode>) {
    let memory = &view.memory;
    let mut clear_at = Instant::now();
    loop {
        let (used, budget) = (memory.total_bytes(), memory.budget_bytes());
        memory.update_throttled(|tenant| view.catalogue.limits_of(tenant).weight());
        let (throttled, is_exceeded) = (memory.throttled_tenants(), memory.is_exceeded());
        raft.set_memory_pressure(MemoryPressure {
            is_exceeded,
            throttled_tenants: throttled.iter().map(|it| it.number()).collect(),
        });
        if memory.is_throttling() {
            let whose = match throttled.first() {
                Some(first) if !is_exceeded => match throttled.len() - 1 {
                    0 => format!("tenant {first}"),
                    more => format!("tenant {first} and {more} more"),
                },
                Some(_) | None => "all tenants".to_owned(),
            };
            let detail = format!(
                "queue state uses {used} bytes, and limits.memory_bytes is {budget}; throttling {whose}"
            );
            view.conditions
                .raise(ConditionKind::MemoryExhausted, detail);
            clear_at = Instant::now() + CLEAR_AFTER;
        } else if Instant::now() >= clear_at {
            view.conditions.clear(ConditionKind::MemoryExhausted);
        }
        tokio::time::sleep(until_tick(INTERVAL)).await;
    }
}

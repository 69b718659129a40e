//! Publishes that this node exceeds its memory budget: to the leaders of its groups, which then throttle sends, and as
//! a health condition.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::RaftNode;
use tokio::time::Instant;

use crate::health::ConditionKind;
use crate::limits::memory_budget::MemoryBudget;
use crate::metadata::cluster_view::ClusterView;

/// How often the budget is checked. A follower overshoots it by what is sent meanwhile.
const INTERVAL: Duration = Duration::from_millis(200);

/// How long the condition outlasts the excess: while producers outpace consumers, usage hovers around the budget.
const CLEAR_AFTER: Duration = Duration::from_secs(3);

/// Runs until it is dropped.
pub async fn monitor_memory(view: Arc<ClusterView>, raft: Arc<RaftNode>, memory: MemoryBudget) {
    let mut clear_at = Instant::now();
    loop {
        let (used, budget) = (memory.total_bytes(), memory.budget_bytes());
        raft.set_out_of_memory(used > budget);
        if used > budget {
            let detail =
                format!("queue state uses {used} bytes, and limits.memory_bytes is {budget}");
            view.conditions
                .raise(ConditionKind::MemoryExhausted, detail);
            clear_at = Instant::now() + CLEAR_AFTER;
        } else if Instant::now() >= clear_at {
            view.conditions.clear(ConditionKind::MemoryExhausted);
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

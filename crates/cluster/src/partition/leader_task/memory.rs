//! Reports the partition's state to the node's memory budget, and decides whose sends are throttled for it.

use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::QueueId;
use tokio::time::Instant;

use super::LeaderTask;
use crate::limits::memory_budget::TenantBytes;

/// How often a follower reports while its state changes fast, so that it does not overshoot the reserve.
const FAST_REPORT_INTERVAL: Duration = Duration::from_millis(100);

impl LeaderTask {
    /// The periodic report of every replica.
    pub(super) fn report_memory(&mut self) {
        let state_bytes = self.group.with_machine(|machine| machine.0.state_bytes());
        let is_fast = self.memory.is_changing_fast(state_bytes);
        self.memory_report_at = is_fast.then(|| Instant::now() + FAST_REPORT_INTERVAL);
        self.memory.report(state_bytes);
        if self.memory.is_recount_due() {
            self.recount_memory();
        }
    }

    /// The report of a leader after an entry.
    pub(super) fn report_applied_memory(&mut self, state_bytes: usize) {
        self.memory.report(state_bytes);
        if self.memory.is_recount_urgent() {
            self.recount_memory();
        }
    }

    fn recount_memory(&mut self) {
        let queues: Vec<(QueueId, usize)> = self
            .group
            .with_machine(|machine| machine.0.state_bytes_by_queue().collect());
        let mut tenants = TenantBytes::new();
        for (queue, bytes) in queues {
            let owner = self.owner_of(queue);
            if owner != TenantId::NONE && owner != TenantId::SYSTEM {
                *tenants.entry(owner).or_default() += bytes;
            }
        }
        self.memory.report_tenants(tenants);
        let weight_of = |tenant| self.view.catalogue.limits_of(tenant).weight();
        self.memory.budget().update_throttled(weight_of);
    }

    /// Whether this node or a follower has no memory for new messages of a queue. Internal queues are exempt: usage
    /// and audit records must not be lost, and they expire.
    pub(super) fn is_out_of_memory_for(&self, queue: QueueId) -> bool {
        let budget = self.memory.budget();
        if !budget.is_contended() && !self.group.has_follower_short_of_memory() {
            return false;
        }
        let owner = self.owner_of(queue);
        owner != TenantId::SYSTEM
            && (budget.throttles(owner) || self.group.follower_throttles(owner.number()))
    }
}

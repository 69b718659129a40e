//! Reports the partition's state to the node's memory budget, and decides who is throttled for it.

use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{Failure, Feature, Operation, Overflow, QueueId, Target};
use tokio::time::Instant;

use super::LeaderTask;
use crate::limits::memory_budget::TenantBytes;

/// How often a follower reports while its state changes fast, so that it does not overshoot the reserve.
const FAST_REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// A tenant's responses for retries count from this size on. They expire within seconds, and must not make every busy tenant large.
const FREE_RESPONSE_BYTES: usize = 1 << 20;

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
        if self.growth.is_recount_urgent(state_bytes) {
            self.recount_growth();
        }
    }

    fn recount_memory(&mut self) {
        let (state, responses) = self.group.with_machine(|machine| {
            (
                machine.0.state_bytes_by_queue().collect(),
                machine.0.response_bytes_by_queue().collect(),
            )
        });
        let mut tenants = self.by_tenant(state);
        for (tenant, bytes) in self.by_tenant(responses) {
            *tenants.entry(tenant).or_default() += bytes.saturating_sub(FREE_RESPONSE_BYTES);
        }
        self.memory.report_tenants(tenants);
        let weight_of = |tenant| self.view.catalogue.limits_of(tenant).weight();
        self.memory.budget().update_throttled(weight_of);
    }

    pub(super) fn by_tenant(&self, queues: Vec<(QueueId, usize)>) -> TenantBytes {
        let mut tenants = TenantBytes::new();
        for (queue, bytes) in queues {
            let owner = self.owner_of(queue);
            if owner != TenantId::NONE && owner != TenantId::SYSTEM {
                *tenants.entry(owner).or_default() += bytes;
            }
        }
        tenants
    }

    pub(super) fn has_memory_pressure(&self) -> bool {
        self.memory.budget().is_contended() || self.group.has_follower_short_of_memory()
    }

    /// Whether this node or a follower has no memory for new messages of a queue. Internal queues are exempt: usage
    /// and audit records must not be lost, and they expire.
    pub(super) fn is_out_of_memory_for(&self, queue: QueueId) -> bool {
        self.has_memory_pressure() && self.is_throttled_for_memory(self.owner_of(queue))
    }

    pub(super) fn is_throttled_for_memory(&self, tenant: TenantId) -> bool {
        tenant != TenantId::SYSTEM
            && (self.memory.budget().throttles(tenant)
                || self.group.follower_throttles(tenant.number()))
    }

    /// Marks the copies for throttled tenants. Their backlogs count for them, and would otherwise take the memory of all.
    pub(super) fn mark_short_receivers(&self, operation: &mut Operation) {
        let supports = |feature| self.view.catalogue.formats().supports(feature);
        let is_supported = || supports(Feature::FullSubscribers);
        let is_paused = |target: &Target| {
            let queue = target.destination.queue;
            !self.growth.is_empty() && self.growth.pauses_copies(self.owner_of(queue), queue)
        };
        let mark = |target: &Result<Target, Failure>,
                    dead_letter: Option<Target>,
                    overflow: &mut Overflow| {
            let receiver = target.as_ref().ok().copied().or(dead_letter);
            overflow.is_memory_short = receiver
                .is_some_and(|receiver| self.is_out_of_memory_for(receiver.destination.queue));
            overflow.is_at_length_limit |=
                target.as_ref().is_ok_and(is_paused) && supports(Feature::LengthLimits);
            overflow.is_dead_letter_queue_full |= dead_letter.as_ref().is_some_and(is_paused);
        };
        match operation {
            Operation::Publish(publish) if self.has_memory_pressure() && is_supported() => {
                for route in publish
                    .subscribers
                    .iter_mut()
                    .flat_map(|subscriber| &mut subscriber.routes)
                {
                    mark(&route.target, route.dead_letter, &mut route.overflow);
                }
            }
            Operation::Emit(emit) if self.has_memory_pressure() && is_supported() => {
                for route in emit.events.iter_mut().flat_map(|event| &mut event.routes) {
                    mark(&route.target, route.dead_letter, &mut route.overflow);
                }
            }
            _ => {}
        }
    }
}

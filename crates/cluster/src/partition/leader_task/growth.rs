//! Measures the tenants that lack memory or disk space, and asks the limit on their growth for its decisions.

use std::collections::BTreeMap;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{Operation, QueueId};
use tokio::time::Instant;

use super::LeaderTask;
use crate::limits::refusals::Shortage;
use crate::partition::call::Call;
use crate::partition::growth_limit::{Holdings, Receiver, Recount};

/// The allowance for all growth is this multiple of the allowance for receives, which it includes.
const ALLOWANCE_FACTOR: usize = 2;

impl LeaderTask {
    pub(super) fn recount_growth(&mut self) {
        let shortage = self.current_shortage().filter(|_| self.serving);
        let allowance = self.allowance(shortage.unwrap_or(Shortage::Memory));
        let recount = Recount {
            at: Instant::now(),
            state_bytes: self.group.with_machine(|machine| machine.0.state_bytes()),
            allowance_bytes: ALLOWANCE_FACTOR * allowance.records,
            holdings: shortage
                .map(|shortage| self.holdings_without_room(shortage))
                .unwrap_or_default(),
        };
        let is_empty = |queue| {
            self.group
                .with_machine(|machine| machine.0.queued_messages(queue) == 0)
        };
        self.growth.update(recount, is_empty);
    }

    /// Records that the queue of a receive has a consumer.
    pub(super) fn note_consumer(&mut self, call: &Call) {
        if !self.growth.is_empty() && matches!(call.command.operation, Operation::Receive { .. }) {
            let queue = call.command.queue;
            self.growth
                .note_receive(self.owner_of(queue), queue, Instant::now());
        }
    }

    /// Whether the growth of a queue's owner allows a batch of messages to enter the queue now.
    pub(super) fn admit_growth(&mut self, queue: QueueId) -> bool {
        let receiver = self.receiver(queue);
        let is_admitted = self.growth.admit_batch(receiver);
        if is_admitted {
            // The queue's consumers do not cause this growth, and must stay able to remove it.
            let throttles = [&mut self.throttles.memory, &mut self.throttles.disk];
            for throttle in throttles.into_iter().flatten() {
                throttle.forget_queue(receiver.owner, queue);
            }
        }
        is_admitted
    }

    /// The same for a queue that messages also leave with that batch. It may have no other way to become empty.
    /// Its receives stay throttled, because it may hold messages that were received and not deleted.
    pub(super) fn admit_exchange(&mut self, queue: QueueId) -> bool {
        self.growth.admit_batch(Receiver {
            is_empty: true,
            ..self.receiver(queue)
        })
    }

    fn receiver(&self, queue: QueueId) -> Receiver {
        // The transferred messages include those that are on their way to the queue in another partition.
        let is_empty = self.group.with_machine(|machine| {
            machine.0.queued_messages(queue) == 0 && machine.0.transferred_messages(queue) == 0
        });
        Receiver {
            owner: self.owner_of(queue),
            queue,
            is_empty,
            has_long_poll: self.long_polls.has_queue(queue),
        }
    }

    /// The shortage that affects at least one tenant. Full disks affect all tenants.
    pub(super) fn current_shortage(&self) -> Option<Shortage> {
        if self.is_disk_full() {
            return Some(Shortage::Disk);
        }
        let budget = self.memory.budget();
        let is_throttling = self.has_memory_pressure()
            && (budget.is_throttling() || self.group.has_follower_short_of_memory());
        is_throttling.then_some(Shortage::Memory)
    }

    fn holdings_without_room(&self, shortage: Shortage) -> BTreeMap<TenantId, Holdings> {
        let (queues, flows): (Vec<_>, Vec<_>) = self.group.with_machine(|machine| {
            (
                machine.0.state_bytes_by_queue().collect(),
                machine.0.waiting_messages().collect(),
            )
        });
        let mut tenants: BTreeMap<TenantId, Holdings> = BTreeMap::new();
        for (tenant, bytes) in self.by_tenant(queues) {
            if shortage == Shortage::Disk || self.is_throttled_for_memory(tenant) {
                tenants.entry(tenant).or_default().bytes = bytes;
            }
        }
        for (flow, copies) in flows {
            let queue = flow.destination.queue;
            if let Some(holdings) = tenants.get_mut(&self.owner_of(queue)) {
                *holdings.waiting_copies.entry(queue).or_default() += copies;
            }
        }
        tenants
    }
}

//! Measures the tenants that lack memory or disk space, and asks the limit on their growth for its decisions.

use std::collections::BTreeMap;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{Operation, Partition, QueueId};
use tokio::time::Instant;

use super::LeaderTask;
use crate::limits::refusals::Shortage;
use crate::partition::call::Call;
use crate::partition::growth_limit::{Holdings, Receiver, Recount};

impl LeaderTask {
    pub(super) fn recount_growth(&mut self) {
        let shortage = self.current_shortage().filter(|_| self.serving);
        let recount = Recount {
            at: Instant::now(),
            state_bytes: self.group.with_machine(|machine| machine.0.state_bytes()),
            allowance_bytes: self.growth_allowance_bytes(shortage.unwrap_or(Shortage::Memory)),
            holdings: shortage
                .map(|shortage| self.holdings_without_room(shortage))
                .unwrap_or_default(),
        };
        let is_queue_empty = |queue| {
            self.group
                .with_machine(|machine| is_empty(&machine.0, queue))
        };
        self.growth.update(recount, is_queue_empty);
    }

    /// The allowance for all growth, which includes the growth by receives.
    fn growth_allowance_bytes(&self, shortage: Shortage) -> usize {
        let for_receives = self.allowance(shortage).records;
        match shortage {
            Shortage::Memory => 2 * for_receives,
            // Receives can add their whole allowance after the last batch, and the next checkpoint must still fit on the disk.
            Shortage::Disk => for_receives / 2,
        }
    }

    /// Records that the queue of a receive has a consumer.
    pub(super) fn note_consumer(&mut self, call: &Call) {
        if !self.growth.is_empty() && matches!(call.command.operation, Operation::Receive { .. }) {
            let queue = call.command.queue;
            self.growth
                .note_receive(self.owner_of(queue), queue, Instant::now());
        }
    }

    /// Whether the growth of a queue's owner allows a batch of messages to enter the queue, or an outbox for the queue.
    pub(super) fn admit_growth(&mut self, queue: QueueId) -> bool {
        let is_drained = self
            .group
            .with_machine(|machine| is_empty(&machine.0, queue));
        self.admit_for_consumers(self.receiver(queue, is_drained))
    }

    /// The same for a batch from an outbox. The batch may be among the messages that wait in this partition's own outboxes,
    /// so those messages must not keep the batch out.
    pub(super) fn admit_outbox_items(&mut self, queue: QueueId) -> bool {
        let is_drained = self
            .group
            .with_machine(|machine| machine.0.queued_messages(queue) == 0);
        self.admit_for_consumers(self.receiver(queue, is_drained))
    }

    /// The same for a queue that messages also leave with that batch. It may have no other way to become empty.
    /// Its receives stay throttled, because it may hold messages that were received and not deleted.
    pub(super) fn admit_exchange(&mut self, queue: QueueId) -> bool {
        self.growth.admit_batch(self.receiver(queue, true))
    }

    /// A queue's consumers do not cause the growth by a batch, and must stay able to remove it.
    fn admit_for_consumers(&mut self, receiver: Receiver) -> bool {
        let is_admitted = self.growth.admit_batch(receiver);
        if is_admitted {
            self.renew_receive_allowances(receiver.owner, receiver.queue);
        }
        is_admitted
    }

    fn receiver(&self, queue: QueueId, is_drained: bool) -> Receiver {
        Receiver {
            owner: self.owner_of(queue),
            queue,
            is_drained,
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

/// Whether a queue has no message in a partition, and none that waits there to be forwarded to the queue.
fn is_empty(partition: &Partition, queue: QueueId) -> bool {
    partition.queued_messages(queue) == 0 && partition.forwarded_messages(queue) == 0
}

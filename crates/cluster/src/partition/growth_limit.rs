//! Bounds by how much a tenant's state grows in one partition while memory or disk space is short.
//!
//! Some work continues during a shortage, so that a tenant can drain what it holds: timers, moves, replays and deliveries
//! to short queues. Each kind of work is bounded for one queue or subscription, but a tenant can have thousands of both.
//! So all such work pauses once the tenant has grown by more than its share of an allowance.
//!
//! The tenant may be able to free memory only through a queue that is empty. A few empty queues therefore still get
//! messages, preferably queues that have a consumer.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::QueueId;
use tokio::time::Instant;

const SHARE_BYTES_MIN: usize = 32 << 10;

/// The tenants are measured again whenever the partition has changed by this part of the allowance.
const RECOUNT_DIVISOR: usize = 4;

/// How many queues of a tenant beyond its share may hold messages that they got for being empty.
const REFILLED_QUEUES_MAX: usize = 16;

/// A queue without a known consumer gets a place only while fewer are taken. A router with very many polled queues sends
/// no receives to an empty queue, so such a queue may still have a consumer.
const UNPOLLED_QUEUES_MAX: usize = REFILLED_QUEUES_MAX / 2;

/// How often a refilled queue loses its place if no place becomes free, because the queue's consumer may be stuck.
const EVICTION_INTERVAL: Duration = Duration::from_secs(60);

/// For how long after a receive a queue counts as having a consumer.
const CONSUMER_IDLE_AFTER: Duration = Duration::from_secs(60);

/// A queue of a tenant beyond its share gets no further copies while so many wait for the queue.
const QUEUE_COPIES_MAX: u64 = 100;

/// The replays of a tenant beyond its share pause while so many copies wait for all its queues together.
const TENANT_COPIES_MAX: u64 = 1_000;

/// How often a tenant beyond its share may start a receive attempt, which a FIFO queue remembers for five minutes.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(100);

/// What a tenant holds in the partition.
#[derive(Clone, Default)]
pub(super) struct Holdings {
    pub bytes: usize,
    /// The number of copies in the outboxes, by the queue that they wait for.
    pub waiting_copies: BTreeMap<QueueId, u64>,
}

/// One measurement of the partition.
pub(super) struct Recount {
    pub at: Instant,
    pub state_bytes: usize,
    /// By how much the tenants that lack room may grow together.
    pub allowance_bytes: usize,
    /// Of the tenants that lack room.
    pub holdings: BTreeMap<TenantId, Holdings>,
}

/// A queue that is to get messages.
#[derive(Clone, Copy)]
pub(super) struct Receiver {
    pub owner: TenantId,
    pub queue: QueueId,
    /// Whether the queue is empty, apart from messages that cannot leave until the batch is admitted.
    pub is_drained: bool,
    pub has_long_poll: bool,
}

/// The growth of each tenant since it began to lack room.
#[derive(Default)]
pub(super) struct GrowthLimit {
    tenants: BTreeMap<TenantId, Tenant>,
    counted_bytes: usize,
    recount_step_bytes: usize,
}

#[derive(Default)]
struct Tenant {
    baseline_bytes: usize,
    holdings: Holdings,
    is_beyond_share: bool,
    last_receives: BTreeMap<QueueId, Instant>,
    last_attempt_at: Option<Instant>,
    /// In the order of their first refill.
    refilled_queues: VecDeque<QueueId>,
    /// When a recount last found or made room among the refilled queues.
    had_place_at: Option<Instant>,
}

impl Tenant {
    fn growth_bytes(&self) -> usize {
        self.holdings.bytes.saturating_sub(self.baseline_bytes)
    }

    fn free_places(&mut self, now: Instant, is_empty: impl Fn(QueueId) -> bool) {
        self.refilled_queues.retain(|queue| !is_empty(*queue));
        let had_place_at = *self.had_place_at.get_or_insert(now);
        if self.refilled_queues.len() == REFILLED_QUEUES_MAX {
            if now - had_place_at < EVICTION_INTERVAL {
                return;
            }
            self.refilled_queues.pop_front();
        }
        self.had_place_at = Some(now);
    }
}

impl GrowthLimit {
    /// Whether the partition has changed so much that the next periodic recount may come too late.
    pub fn is_recount_urgent(&self, state_bytes: usize) -> bool {
        self.counted_bytes.abs_diff(state_bytes) > self.recount_step_bytes
    }

    /// A tenant that is missing from the recount has room again, and starts from a new baseline in its next shortage.
    pub fn update(&mut self, recount: Recount, is_empty: impl Fn(QueueId) -> bool) {
        self.counted_bytes = recount.state_bytes;
        self.recount_step_bytes = SHARE_BYTES_MIN.max(recount.allowance_bytes) / RECOUNT_DIVISOR;
        self.tenants
            .retain(|id, _| recount.holdings.contains_key(id));
        for (id, holdings) in recount.holdings {
            let tenant = self.tenants.entry(id).or_insert_with(|| Tenant {
                baseline_bytes: holdings.bytes,
                ..Tenant::default()
            });
            tenant.holdings = holdings;
            tenant.free_places(recount.at, &is_empty);
            tenant
                .last_receives
                .retain(|_, at| recount.at - *at < CONSUMER_IDLE_AFTER);
        }
        let tenants = self.tenants.values();
        let grown_tenants = tenants.filter(|tenant| tenant.growth_bytes() > 0).count();
        let share_bytes = SHARE_BYTES_MIN.max(recount.allowance_bytes / grown_tenants.max(1));
        for tenant in self.tenants.values_mut() {
            tenant.is_beyond_share = tenant.growth_bytes() > share_bytes;
        }
    }

    /// Whether no tenant lacks room.
    pub fn is_empty(&self) -> bool {
        self.tenants.is_empty()
    }

    /// Records that a queue has a consumer.
    pub fn note_receive(&mut self, owner: TenantId, queue: QueueId, now: Instant) {
        if let Some(tenant) = self.tenants.get_mut(&owner) {
            tenant.last_receives.insert(queue, now);
        }
    }

    /// Whether a batch of messages may enter a queue now.
    pub fn admit_batch(&mut self, receiver: Receiver) -> bool {
        let tenant = self.tenants.get_mut(&receiver.owner);
        let Some(tenant) = tenant.filter(|tenant| tenant.is_beyond_share) else {
            return true;
        };
        if !receiver.is_drained {
            return false;
        }
        let has_consumer =
            receiver.has_long_poll || tenant.last_receives.contains_key(&receiver.queue);
        let places = match has_consumer {
            true => REFILLED_QUEUES_MAX,
            false => UNPOLLED_QUEUES_MAX,
        };
        let refilled = &mut tenant.refilled_queues;
        if !refilled.contains(&receiver.queue) && refilled.len() < places {
            refilled.push_back(receiver.queue);
        }
        refilled.contains(&receiver.queue)
    }

    pub fn is_beyond_share(&self, tenant: TenantId) -> bool {
        self.beyond_share(tenant).is_some()
    }

    /// Whether no further copies for a queue may enter the outboxes.
    pub fn pauses_copies(&self, owner: TenantId, queue: QueueId) -> bool {
        self.beyond_share(owner)
            .and_then(|tenant| tenant.holdings.waiting_copies.get(&queue))
            .is_some_and(|copies| *copies >= QUEUE_COPIES_MAX)
    }

    /// Whether the replays to a tenant's queues wait. One step of a replay can add many copies.
    pub fn pauses_replays(&self, tenant: TenantId) -> bool {
        self.beyond_share(tenant).is_some_and(|tenant| {
            tenant.holdings.waiting_copies.values().sum::<u64>() >= TENANT_COPIES_MAX
        })
    }

    /// Whether it is too early for a tenant's next receive attempt.
    pub fn pauses_attempts(&self, tenant: TenantId, now: Instant) -> bool {
        self.beyond_share(tenant)
            .and_then(|tenant| tenant.last_attempt_at)
            .is_some_and(|at| now - at < ATTEMPT_INTERVAL)
    }

    /// Records a receive attempt that was admitted.
    pub fn note_attempt(&mut self, tenant: TenantId, now: Instant) {
        if let Some(tenant) = self.tenants.get_mut(&tenant) {
            tenant.last_attempt_at = Some(now);
        }
    }

    fn beyond_share(&self, tenant: TenantId) -> Option<&Tenant> {
        let tenant = self.tenants.get(&tenant);
        tenant.filter(|tenant| tenant.is_beyond_share)
    }
}

#[cfg(test)]
mod tests;

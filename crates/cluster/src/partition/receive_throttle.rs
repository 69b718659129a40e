//! Keeps receives from enlarging a partition's state while memory or disk space is short.
//!
//! A message that waits takes almost no room in memory or in a checkpoint, but a received message or a dead letter takes a
//! record until it is deleted. Consumers must be able to continue, because only deletes end the shortage. So the records
//! may grow by an *allowance* during the shortage. Beyond the allowance, each active tenant keeps an equal share of it.
//! If a tenant has grown by more than its share, each of its queues keeps a small part, and is throttled beyond that part.
//!
//! A receive reserves room for its batch until the receive is applied. Reservations reduce the batches of other receives,
//! but reject none, because a receive may find fewer messages than it asks for.
//!
//! The state also holds the responses that are kept for retries, so a fast drain enlarges the state too. Responses have an
//! allowance of their own. Beyond that allowance, the busy queues of a tenant above its share wait until some responses
//! have expired.

use std::collections::BTreeMap;
use std::iter::{once, zip};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{QueueId, SQS_BATCH_SIZE};
use tokio::time::Instant;

use super::reservations::{Reservation, ReservedBytes};
use crate::limits::refusals::Shortage;

/// The queues of a tenant that is beyond its share divide this part of the share, so that its healthy queues continue.
const QUEUE_SHARES_DIVISOR: usize = 4;

/// About the memory of a message in flight.
pub(super) const RECORD_BYTES: usize = 64;

const TENANT_SHARE_BYTES_MIN: usize = 100 * RECORD_BYTES;

/// How often the active queues are measured.
const RECOUNT_INTERVAL: Duration = Duration::from_millis(100);

/// Longer than a receive takes to be applied, and than its response is kept.
const IDLE_AFTER: Duration = Duration::from_secs(30);

/// How often a throttled queue gets a small batch while it does not grow.
const DRAIN_INTERVAL: Duration = Duration::from_millis(100);

/// How long a throttled queue waits after it has grown by a whole small batch. Less growth shortens the wait in proportion.
/// A repaired consumer can delete only what it receives again.
const TRIAL_INTERVAL_MIN: Duration = Duration::from_secs(30);

/// A tenant with many throttled queues gets one such batch in this time, so that its growth does not depend on their number.
const TRIAL_INTERVAL_PER_QUEUE: Duration = Duration::from_secs(1);

/// About the most records that one small batch adds: its receive also makes up to 100 dead letters.
const RECEIVE_RECORDS_MAX: u32 = 100;

/// Bytes of memory, of a queue, a tenant or a partition.
#[derive(Clone, Copy, Default)]
pub(super) struct StateBytes {
    /// Everything but responses.
    pub records: usize,
    pub responses: usize,
}

/// The current size of a partition's state.
pub(super) trait Measure {
    fn partition(&self) -> StateBytes;
    fn dead_letter_queue(&self, source: QueueId) -> Option<QueueId>;
    fn queue(&self, queue: QueueId) -> StateBytes;
}

/// A receive that would take messages.
#[derive(Clone, Copy)]
pub(super) struct Receive {
    pub owner: TenantId,
    pub queue: QueueId,
    pub batch_size: u16,
    pub at: Instant,
}

/// A receive that may proceed.
pub(super) struct Admitted {
    pub batch_size: u16,
    /// To be kept until the receive is applied.
    pub reservations: [Reservation; 3],
}

/// The throttles of a partition. Each exists from the first receive during its shortage.
#[derive(Default)]
pub(super) struct ReceiveThrottles {
    pub memory: Option<ReceiveThrottle>,
    pub disk: Option<ReceiveThrottle>,
    pub has_logged_full_disk: bool,
}

impl ReceiveThrottles {
    pub fn of(&mut self, shortage: Shortage) -> &mut Option<ReceiveThrottle> {
        match shortage {
            Shortage::Memory => &mut self.memory,
            Shortage::Disk => &mut self.disk,
        }
    }
}

/// The receives of one partition since a shortage began.
pub(super) struct ReceiveThrottle {
    allowance: StateBytes,
    /// The partition's state at its first receive. Its records follow the state downwards, because room that deletes have
    /// freed may be in use elsewhere on the node by now.
    baseline: StateBytes,
    reserved: ReservedBytes,
    tenants: BTreeMap<TenantId, Tenant>,
    counted_at: Option<Instant>,
}

#[derive(Default)]
struct Tenant {
    /// Those that have grown, and those that a recent receive may enlarge.
    active_queues: BTreeMap<QueueId, ActiveQueue>,
    /// The growth of those queues' records, and their responses.
    used: StateBytes,
    /// The batches since the last recount. The records of a batch are in `used` only after the queue's next receive.
    admitted_bytes: usize,
    reserved: ReservedBytes,
    /// Of the queues that are throttled.
    last_small_batches: BTreeMap<QueueId, SmallBatch>,
}

struct ActiveQueue {
    /// Its records when it became active.
    baseline: usize,
    /// Its part of the tenant's used records.
    growth: usize,
    reserved: ReservedBytes,
    last_receive_at: Instant,
}

struct SmallBatch {
    at: Instant,
    growth_before: usize,
}

impl ReceiveThrottle {
    pub fn new(state: &impl Measure, allowance: StateBytes) -> Self {
        Self {
            allowance,
            baseline: state.partition(),
            reserved: ReservedBytes::default(),
            tenants: BTreeMap::new(),
            counted_at: None,
        }
    }

    /// `None` if the receive is rejected.
    pub fn admit(&mut self, receive: Receive, state: &impl Measure) -> Option<Admitted> {
        self.recount_if_due(receive.at, state);
        let tenants = self.tenants.len() + usize::from(!self.tenants.contains_key(&receive.owner));
        let tenant = self.tenants.entry(receive.owner).or_default();
        let partition = state.partition();
        self.baseline.records = self.baseline.records.min(partition.records);
        let enlarged_queues = once(receive.queue).chain(state.dead_letter_queue(receive.queue));
        let growth: usize = enlarged_queues
            .map(|queue| tenant.activate(queue, state, receive.at))
            .sum();

        let queue_shares = QUEUE_SHARES_DIVISOR * tenant.active_queues.len();
        let response_share = self.allowance.responses / tenants;
        let has_too_many_responses = partition.responses.saturating_sub(self.baseline.responses)
            > self.allowance.responses
            && tenant.used.responses > response_share;
        let is_busy = state.queue(receive.queue).responses > response_share / queue_shares;
        let tenant_share = TENANT_SHARE_BYTES_MIN.max(self.allowance.records / tenants);
        if has_too_many_responses && is_busy {
            return None;
        }
        let rooms = [
            (self.baseline.records + self.allowance.records).checked_sub(partition.records),
            tenant_share.checked_sub(tenant.used.records),
            (tenant_share / queue_shares).checked_sub(growth),
        ];
        if rooms.iter().any(Option::is_some) {
            tenant.last_small_batches.remove(&receive.queue);
        } else if !tenant.take_small_batch(receive, growth) {
            return None;
        }

        let queue = &tenant.active_queues[&receive.queue];
        let unmeasured = [
            self.reserved.get(),
            tenant.reserved.get() + tenant.admitted_bytes,
            queue.reserved.get(),
        ];
        let room_bytes = zip(rooms, unmeasured)
            .filter_map(|(room, unmeasured)| room?.checked_sub(unmeasured))
            .max()
            .filter(|_| !has_too_many_responses)
            .unwrap_or(0);
        let room_messages = u16::try_from(room_bytes / RECORD_BYTES).unwrap_or(u16::MAX);
        let batch_size = room_messages.max(SQS_BATCH_SIZE).min(receive.batch_size);
        let batch_bytes = usize::from(batch_size) * RECORD_BYTES;
        tenant.admitted_bytes += batch_bytes;
        let reserved = [&self.reserved, &tenant.reserved, &queue.reserved];
        Some(Admitted {
            batch_size,
            reservations: reserved.map(|reserved| reserved.reserve(batch_bytes)),
        })
    }

    /// Lets a tenant count from zero.
    pub fn forget(&mut self, tenant: TenantId) {
        self.tenants.remove(&tenant);
    }

    /// Lets one queue count from zero, and ends its wait.
    pub fn forget_queue(&mut self, owner: TenantId, queue: QueueId) {
        if let Some(tenant) = self.tenants.get_mut(&owner)
            && let Some(active) = tenant.active_queues.remove(&queue)
        {
            tenant.used.records -= active.growth;
            tenant.last_small_batches.remove(&queue);
        }
    }

    fn recount_if_due(&mut self, now: Instant, state: &impl Measure) {
        if self
            .counted_at
            .is_some_and(|at| now - at < RECOUNT_INTERVAL)
        {
            return;
        }
        self.counted_at = Some(now);
        self.tenants.retain(|_, tenant| {
            tenant.recount(now, state);
            !tenant.active_queues.is_empty()
        });
    }
}

impl Tenant {
    /// Records a receive that may enlarge a queue, and returns by how much the queue has grown so far.
    fn activate(&mut self, queue: QueueId, state: &impl Measure, now: Instant) -> usize {
        let records = state.queue(queue).records;
        let active = self
            .active_queues
            .entry(queue)
            .or_insert_with(|| ActiveQueue {
                baseline: records,
                growth: 0,
                reserved: ReservedBytes::default(),
                last_receive_at: now,
            });
        active.last_receive_at = now;
        let growth = records.saturating_sub(active.baseline);
        self.used.records = self.used.records - active.growth + growth;
        active.growth = growth;
        growth
    }

    /// Measures the active queues, and forgets the others.
    fn recount(&mut self, now: Instant, state: &impl Measure) {
        self.used = StateBytes::default();
        self.admitted_bytes = 0;
        self.active_queues.retain(|queue, active| {
            let bytes = state.queue(*queue);
            active.growth = bytes.records.saturating_sub(active.baseline);
            self.used.records += active.growth;
            self.used.responses += bytes.responses;
            active.growth > 0 || now - active.last_receive_at < IDLE_AFTER
        });
        self.last_small_batches
            .retain(|queue, _| self.active_queues.contains_key(queue));
    }

    /// Whether it is time for the next small batch of a throttled queue.
    fn take_small_batch(&mut self, receive: Receive, growth: usize) -> bool {
        let throttled_queues = u32::try_from(self.last_small_batches.len()).unwrap_or(u32::MAX);
        let is_due = self
            .last_small_batches
            .get(&receive.queue)
            .is_none_or(|last| {
                let new_records = growth
                    .saturating_sub(last.growth_before)
                    .div_ceil(RECORD_BYTES);
                let records = u32::try_from(new_records).unwrap_or(u32::MAX);
                let batch_size = u32::from(SQS_BATCH_SIZE);
                let of_queue = TRIAL_INTERVAL_MIN * records.min(batch_size);
                let of_tenant =
                    TRIAL_INTERVAL_PER_QUEUE * throttled_queues * records.min(RECEIVE_RECORDS_MAX);
                let interval = of_queue.max(of_tenant) / batch_size;
                receive.at - last.at >= interval.max(DRAIN_INTERVAL)
            });
        if is_due {
            let batch = SmallBatch {
                at: receive.at,
                growth_before: growth,
            };
            self.last_small_batches.insert(receive.queue, batch);
        }
        is_due
    }
}

#[cfg(test)]
mod tests;

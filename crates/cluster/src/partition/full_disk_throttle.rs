//! Keeps receives from enlarging a partition's state while the disks are full.
//!
//! Only a new checkpoint frees a full disk, and the disk's reserve follows the size of the last checkpoint. A message that
//! waits takes almost no room in a checkpoint, but a received message or a dead letter takes a record until it is deleted.
//! So the records may grow by an *allowance* after the disks have filled. Beyond the allowance, each active tenant keeps
//! an equal share of it. If a tenant has grown by more than its share, each of its queues keeps a small part, and is
//! throttled beyond that part.
//!
//! A checkpoint also holds the responses that are kept for retries, so a fast drain enlarges the checkpoint too. Responses
//! have an allowance of their own. Beyond that allowance, the busy queues of a tenant above its share wait until some
//! responses have expired.

use std::collections::BTreeMap;
use std::iter::once;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{QueueId, SQS_BATCH_SIZE};
use tokio::time::Instant;

/// The allowances for the records of all partitions together are this part of `storage.min_free_bytes`.
const RECORDS_DIVISOR: usize = 4;

/// Each partition's allowance for responses is this part of `storage.min_free_bytes`. The partitions share the node's
/// throughput, so few of them can use that much at once.
const RESPONSES_DIVISOR: usize = 8;

/// The queues of a tenant that is beyond its share divide this part of the share, so that its healthy queues continue.
const QUEUE_SHARES_DIVISOR: usize = 4;

/// About the memory of a message in flight.
const RECORD_BYTES: usize = 64;

const ALLOWANCE_BYTES_MIN: usize = 1_024 * RECORD_BYTES;
const TENANT_SHARE_BYTES_MIN: usize = 100 * RECORD_BYTES;

/// How often the active queues are measured.
const RECOUNT_INTERVAL: Duration = Duration::from_millis(100);

/// Longer than a receive takes to be applied, and than its response is kept.
const IDLE_AFTER: Duration = Duration::from_secs(30);

/// How often a throttled queue gets a small batch while it does not grow.
const DRAIN_INTERVAL: Duration = Duration::from_millis(100);

/// How often a throttled queue gets a small batch although it has grown. A repaired consumer can delete only what it
/// receives again.
const TRIAL_INTERVAL_MIN: Duration = Duration::from_secs(30);

/// A tenant with many throttled queues gets one such batch in this time, so that its growth does not depend on their number.
const TRIAL_INTERVAL_PER_QUEUE: Duration = Duration::from_secs(1);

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

/// The receives of one partition since its disks have filled.
pub(super) struct FullDiskThrottle {
    allowance: StateBytes,
    /// The partition's state at its first receive.
    baseline: StateBytes,
    tenants: BTreeMap<TenantId, Tenant>,
    counted_at: Option<Instant>,
    has_throttled: bool,
}

#[derive(Default)]
struct Tenant {
    /// Those that have grown, and those that a recent receive may enlarge.
    active_queues: BTreeMap<QueueId, ActiveQueue>,
    /// The growth of those queues' records, and their responses.
    used: StateBytes,
    /// Of the queues that are throttled.
    last_small_batches: BTreeMap<QueueId, SmallBatch>,
}

struct ActiveQueue {
    /// Its records when it became active.
    baseline: usize,
    last_receive_at: Instant,
}

struct SmallBatch {
    at: Instant,
    growth_before: usize,
}

/// By how much each of so many partitions may grow.
pub(super) fn allowance(min_free_bytes: u64, partitions: usize) -> StateBytes {
    let min_free_bytes = usize::try_from(min_free_bytes).unwrap_or(usize::MAX);
    StateBytes {
        records: ALLOWANCE_BYTES_MIN.max(min_free_bytes / RECORDS_DIVISOR / partitions.max(1)),
        responses: ALLOWANCE_BYTES_MIN.max(min_free_bytes / RESPONSES_DIVISOR),
    }
}

impl FullDiskThrottle {
    pub fn new(state: &impl Measure, allowance: StateBytes) -> Self {
        Self {
            allowance,
            baseline: state.partition(),
            tenants: BTreeMap::new(),
            counted_at: None,
            has_throttled: false,
        }
    }

    /// Whether the throttle has rejected any receive.
    pub fn has_throttled(&self) -> bool {
        self.has_throttled
    }

    /// How many messages a receive may take; `None` if the receive is rejected.
    pub fn admit(&mut self, receive: Receive, state: &impl Measure) -> Option<u16> {
        self.recount_if_due(receive.at, state);
        let tenants = self.tenants.len() + usize::from(!self.tenants.contains_key(&receive.owner));
        let tenant = self.tenants.entry(receive.owner).or_default();
        let partition = state.partition();
        let enlarged_queues = once(receive.queue).chain(state.dead_letter_queue(receive.queue));
        let growth: usize = enlarged_queues
            .map(|queue| tenant.activate(queue, state, receive.at))
            .sum();

        let queue_shares = QUEUE_SHARES_DIVISOR * tenant.active_queues.len();
        let response_share = self.allowance.responses / tenants;
        let has_too_many_responses = partition.responses
            > self.baseline.responses + self.allowance.responses
            && tenant.used.responses > response_share;
        let is_busy = state.queue(receive.queue).responses > response_share / queue_shares;
        let tenant_share = TENANT_SHARE_BYTES_MIN.max(self.allowance.records / tenants);
        let rooms = [
            (self.baseline.records + self.allowance.records).checked_sub(partition.records),
            tenant_share.checked_sub(tenant.used.records),
            (tenant_share / queue_shares).checked_sub(growth),
        ];
        let batch_size_max = if has_too_many_responses && is_busy {
            None
        } else if let Some(room_bytes) = rooms.into_iter().flatten().max() {
            tenant.last_small_batches.remove(&receive.queue);
            let room_bytes = if has_too_many_responses {
                0
            } else {
                room_bytes
            };
            let messages = u16::try_from(room_bytes / RECORD_BYTES).unwrap_or(u16::MAX);
            Some(messages.max(SQS_BATCH_SIZE))
        } else {
            tenant
                .take_small_batch(receive, growth)
                .then_some(SQS_BATCH_SIZE)
        };
        self.has_throttled |= batch_size_max.is_none();
        let batch_size = batch_size_max?.min(receive.batch_size);
        tenant.used.records += usize::from(batch_size) * RECORD_BYTES;
        Some(batch_size)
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
        let active = self.active_queues.entry(queue).or_insert(ActiveQueue {
            baseline: records,
            last_receive_at: now,
        });
        active.last_receive_at = now;
        records.saturating_sub(active.baseline)
    }

    /// Measures the active queues, and forgets the others.
    fn recount(&mut self, now: Instant, state: &impl Measure) {
        self.used = StateBytes::default();
        self.active_queues.retain(|queue, active| {
            let bytes = state.queue(*queue);
            let growth = bytes.records.saturating_sub(active.baseline);
            self.used.records += growth;
            self.used.responses += bytes.responses;
            growth > 0 || now - active.last_receive_at < IDLE_AFTER
        });
        self.last_small_batches
            .retain(|queue, _| self.active_queues.contains_key(queue));
    }

    /// Whether it is time for the next small batch of a throttled queue.
    fn take_small_batch(&mut self, receive: Receive, growth: usize) -> bool {
        let throttled_queues = u32::try_from(self.last_small_batches.len()).unwrap_or(u32::MAX);
        let trial_interval = TRIAL_INTERVAL_MIN.max(TRIAL_INTERVAL_PER_QUEUE * throttled_queues);
        let is_due = self
            .last_small_batches
            .get(&receive.queue)
            .is_none_or(|last| {
                let has_grown = growth > last.growth_before;
                let interval = if has_grown {
                    trial_interval
                } else {
                    DRAIN_INTERVAL
                };
                receive.at - last.at >= interval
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

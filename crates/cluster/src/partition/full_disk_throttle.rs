//! Keeps receives from enlarging a partition's state while the disks are full.
//!
//! Only a new checkpoint frees a full disk, and the disk's reserve follows the size of the last checkpoint. A message that
//! waits takes almost no room in a checkpoint, but a received message or a dead letter takes a record until it is deleted.
//! So the records may grow by an *allowance* after the disks have filled. Beyond the allowance, each tenant that receives
//! keeps an equal share of it, which its queues share in turn. A queue that has grown by more than its share is throttled.
//!
//! A checkpoint also holds the responses that are kept for retries, so a fast drain enlarges the checkpoint too. Responses
//! have an allowance of their own. Beyond that allowance, the busiest queues wait until some responses have expired.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{QueueId, SQS_BATCH_SIZE};
use tokio::time::Instant;

/// The allowances for the records of all partitions together are this part of `storage.min_free_bytes`.
const RECORDS_DIVISOR: usize = 4;

/// Each partition's allowance for responses is this part of `storage.min_free_bytes`. The partitions share the node's
/// throughput, so few of them can use that much at once.
const RESPONSES_DIVISOR: usize = 8;

/// About the memory of a message in flight.
const RECORD_BYTES: usize = 64;

const ALLOWANCE_BYTES_MIN: usize = 1_024 * RECORD_BYTES;
const TENANT_SHARE_BYTES_MIN: usize = 100 * RECORD_BYTES;

/// How often a throttled queue gets a small batch while it does not grow.
const DRAIN_INTERVAL: Duration = Duration::from_millis(100);

/// How often a throttled queue gets a small batch although it has grown. A repaired consumer can delete only what it
/// receives again.
const TRIAL_INTERVAL_MIN: Duration = Duration::from_secs(30);

/// A tenant with many throttled queues gets one such batch in this time, so that its growth does not depend on their number.
const TRIAL_INTERVAL_PER_QUEUE: Duration = Duration::from_secs(1);

/// The receives of one partition since its disks have filled.
pub(super) struct FullDiskThrottle {
    allowances: Allowances,
    first: Receive,
    tenants: BTreeMap<TenantId, Tenant>,
    has_throttled: bool,
}

/// By how much the memory of a partition may grow.
#[derive(Clone, Copy)]
pub(super) struct Allowances {
    record_bytes: usize,
    response_bytes: usize,
}

impl Allowances {
    pub fn new(min_free_bytes: u64, partitions: usize) -> Self {
        let min_free_bytes = usize::try_from(min_free_bytes).unwrap_or(usize::MAX);
        Self {
            record_bytes: ALLOWANCE_BYTES_MIN
                .max(min_free_bytes / RECORDS_DIVISOR / partitions.max(1)),
            response_bytes: ALLOWANCE_BYTES_MIN.max(min_free_bytes / RESPONSES_DIVISOR),
        }
    }
}

/// A receive that would take messages, and the state before that receive.
#[derive(Clone, Copy)]
pub(super) struct Receive {
    pub owner: TenantId,
    pub queue: QueueId,
    /// Without responses.
    pub queue_bytes: usize,
    /// Without responses.
    pub partition_bytes: usize,
    /// Of the whole partition.
    pub response_bytes: usize,
    /// Whether the queue is among those with the most responses.
    pub has_many_responses: bool,
}

#[derive(Default)]
struct Tenant {
    /// The state of each queue at its first receive.
    baselines: BTreeMap<QueueId, usize>,
    /// Of the queues that have been throttled.
    last_small_batches: BTreeMap<QueueId, SmallBatch>,
}

struct SmallBatch {
    at: Instant,
    queue_bytes_before: usize,
}

impl FullDiskThrottle {
    /// Begins with the partition's first receive.
    pub fn new(first: Receive, allowances: Allowances) -> Self {
        Self {
            allowances,
            first,
            tenants: BTreeMap::new(),
            has_throttled: false,
        }
    }

    /// Whether the throttle has rejected any receive.
    pub fn has_throttled(&self) -> bool {
        self.has_throttled
    }

    /// The most messages that a receive may take; `None` if the receive is rejected.
    pub fn admit(&mut self, receive: Receive, now: Instant) -> Option<u16> {
        let response_bytes_max = self.first.response_bytes + self.allowances.response_bytes;
        let batch_size_max =
            if receive.has_many_responses && receive.response_bytes > response_bytes_max {
                None
            } else if let Some(room_bytes) = self.room_bytes(receive) {
                let messages = u16::try_from(room_bytes / RECORD_BYTES).unwrap_or(u16::MAX);
                Some(messages.max(SQS_BATCH_SIZE))
            } else {
                let tenant = self.tenants.entry(receive.owner).or_default();
                tenant
                    .take_small_batch(receive, now)
                    .then_some(SQS_BATCH_SIZE)
            };
        self.has_throttled |= batch_size_max.is_none();
        batch_size_max
    }

    /// By how much the queue may still grow; `None` if the queue is throttled.
    fn room_bytes(&mut self, receive: Receive) -> Option<usize> {
        let baselines = &mut self.tenants.entry(receive.owner).or_default().baselines;
        let baseline = *baselines
            .entry(receive.queue)
            .or_insert(receive.queue_bytes);
        let queues = baselines.len();
        let allowance = self.allowances.record_bytes;
        let tenant_share = TENANT_SHARE_BYTES_MIN.max(allowance / self.tenants.len());
        let in_share = (baseline + tenant_share / queues).checked_sub(receive.queue_bytes);
        let in_allowance =
            (self.first.partition_bytes + allowance).checked_sub(receive.partition_bytes);
        in_share.max(in_allowance)
    }
}

impl Tenant {
    /// Whether it is time for the next small batch of a throttled queue.
    fn take_small_batch(&mut self, receive: Receive, now: Instant) -> bool {
        let throttled_queues = u32::try_from(self.last_small_batches.len()).unwrap_or(u32::MAX);
        let trial_interval = TRIAL_INTERVAL_MIN.max(TRIAL_INTERVAL_PER_QUEUE * throttled_queues);
        let is_due = self
            .last_small_batches
            .get(&receive.queue)
            .is_none_or(|last| {
                let has_grown = receive.queue_bytes > last.queue_bytes_before;
                now - last.at
                    >= if has_grown {
                        trial_interval
                    } else {
                        DRAIN_INTERVAL
                    }
            });
        if is_due {
            let batch = SmallBatch {
                at: now,
                queue_bytes_before: receive.queue_bytes,
            };
            self.last_small_batches.insert(receive.queue, batch);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALLOWANCE: usize = 1 << 20;
    const SMALL_BATCH: Option<u16> = Some(SQS_BATCH_SIZE);

    /// A receive in a partition that is beyond its allowance. Queue 0 belongs to a second tenant.
    fn receive(queue: u64, queue_bytes: usize) -> Receive {
        let second_tenant = TenantId::parse("000000000001").expect("twelve digits");
        Receive {
            owner: if queue == 0 {
                second_tenant
            } else {
                TenantId::DEFAULT
            },
            queue: QueueId(queue),
            queue_bytes,
            partition_bytes: ALLOWANCE + 1,
            response_bytes: 0,
            has_many_responses: false,
        }
    }

    /// The partition and these queues were empty when the disks filled.
    fn throttle(queues: impl IntoIterator<Item = u64>, now: Instant) -> FullDiskThrottle {
        let first = Receive {
            partition_bytes: 0,
            ..receive(1, 0)
        };
        let allowances = Allowances {
            record_bytes: ALLOWANCE,
            response_bytes: ALLOWANCE,
        };
        let mut throttle = FullDiskThrottle::new(first, allowances);
        for queue in queues {
            assert!(throttle.admit(receive(queue, 0), now).is_some());
        }
        throttle
    }

    #[test]
    fn a_tenant_keeps_its_share_however_many_queues_another_tenant_has() {
        let now = Instant::now();
        let mut throttle = throttle(0..200, now);
        let nearly_half = ALLOWANCE / 2 - 50 * RECORD_BYTES;
        assert_eq!(throttle.admit(receive(0, nearly_half), now), Some(50));
    }

    #[test]
    fn the_first_receives_of_many_queues_take_little() {
        let now = Instant::now();
        let mut throttle = throttle(1..4_000, now);
        assert_eq!(throttle.admit(receive(4_000, 0), now), SMALL_BATCH);
    }

    #[test]
    fn only_a_busy_queue_waits_for_responses_to_expire() {
        let now = Instant::now();
        let mut throttle = throttle([1], now);
        let mut is_admitted = |response_bytes, has_many_responses| {
            let receive = Receive {
                response_bytes,
                has_many_responses,
                ..receive(1, 0)
            };
            throttle.admit(receive, now).is_some()
        };
        assert!(is_admitted(ALLOWANCE, true));
        assert!(!is_admitted(ALLOWANCE + 1, true));
        assert!(is_admitted(ALLOWANCE + 1, false));
    }

    #[test]
    fn a_throttled_queue_waits_long_only_while_it_grows() {
        let start = Instant::now();
        let mut throttle = throttle([1, 2], start);
        let mut admit = |bytes, after| throttle.admit(receive(1, bytes), start + after);
        assert_eq!(admit(ALLOWANCE, Duration::ZERO), SMALL_BATCH);
        assert_eq!(admit(ALLOWANCE, DRAIN_INTERVAL / 2), None);
        assert_eq!(admit(ALLOWANCE, DRAIN_INTERVAL), SMALL_BATCH);
        assert_eq!(admit(ALLOWANCE + 1, TRIAL_INTERVAL_MIN), None);
        assert_eq!(
            admit(ALLOWANCE + 1, DRAIN_INTERVAL + TRIAL_INTERVAL_MIN),
            SMALL_BATCH
        );
    }

    #[test]
    fn each_of_many_throttled_queues_gets_its_turn_but_less_often() {
        let start = Instant::now();
        let mut throttle = throttle(1..=100, start);
        let mut admitted = |bytes, seconds| {
            let now = start + Duration::from_secs(seconds);
            let batches = (1..=100).filter_map(|queue| throttle.admit(receive(queue, bytes), now));
            batches.count()
        };
        assert_eq!(admitted(ALLOWANCE, 0), 100);
        assert_eq!(admitted(ALLOWANCE + 1, 99), 0);
        assert_eq!(admitted(ALLOWANCE + 1, 100), 100);
    }
}

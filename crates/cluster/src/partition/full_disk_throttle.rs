//! Keeps receives from enlarging a partition's state while the disks are full.
//!
//! Only a new checkpoint frees a full disk, and the disk's reserve follows the size of the last checkpoint. A message that
//! waits takes almost no room in a checkpoint, but a received message or a dead letter takes a record until it is deleted.
//! So the state may grow by an *allowance* after the disks have filled. Beyond the allowance, the queues that have grown
//! by more than their share are throttled.
//!
//! A checkpoint also holds the responses that are kept for retries, so a fast drain enlarges the checkpoint too. Responses
//! have an allowance of their own. Beyond that allowance, the busiest queues wait until some responses have expired.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::QueueId;
use tokio::time::Instant;

/// The allowances for the records of all partitions together are this part of `storage.min_free_bytes`.
const RECORDS_DIVISOR: usize = 4;

/// Each partition's allowance for responses is this part of `storage.min_free_bytes`. The partitions share the node's
/// throughput, so few of them can use that much at once.
const RESPONSES_DIVISOR: usize = 8;

/// The memory of about 1,000 messages in flight.
const ALLOWANCE_BYTES_MIN: usize = 64 << 10;

/// Beyond the allowance, the queues that have grown share this part of another allowance.
const SHARE_DIVISOR: usize = 4;

/// The memory of about 100 messages in flight.
const SHARE_BYTES_MIN: usize = 6 << 10;

/// How often a throttled queue may receive while it does not grow.
const DRAIN_INTERVAL: Duration = Duration::from_millis(100);

/// How often one of a tenant's throttled queues may receive although it has grown. A repaired consumer can delete only what
/// it receives again.
const TRIAL_INTERVAL: Duration = Duration::from_secs(30);

/// The receives of one partition since its disks have filled.
pub(super) struct FullDiskThrottle {
    allowances: Allowances,
    first: Receive,
    has_throttled: bool,
    /// The state of each queue at its first receive.
    queue_baselines: BTreeMap<QueueId, usize>,
    /// The queues that had grown by more than [`SHARE_BYTES_MIN`] at their last receive.
    grown: BTreeSet<QueueId>,
    last_small_batches: BTreeMap<QueueId, SmallBatch>,
    last_trials: BTreeMap<TenantId, Instant>,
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Admit,
    AdmitSmallBatch,
    Reject,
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
            has_throttled: false,
            queue_baselines: BTreeMap::new(),
            grown: BTreeSet::new(),
            last_small_batches: BTreeMap::new(),
            last_trials: BTreeMap::new(),
        }
    }

    /// Whether the throttle has restricted any receive.
    pub fn has_throttled(&self) -> bool {
        self.has_throttled
    }

    pub fn judge(&mut self, receive: Receive, now: Instant) -> Verdict {
        let response_bytes_max = self.first.response_bytes + self.allowances.response_bytes;
        let verdict = if receive.has_many_responses && receive.response_bytes > response_bytes_max {
            Verdict::Reject
        } else if self.is_within_share(receive) {
            Verdict::Admit
        } else {
            self.judge_beyond_share(receive, now)
        };
        self.has_throttled |= verdict != Verdict::Admit;
        verdict
    }

    fn judge_beyond_share(&mut self, receive: Receive, now: Instant) -> Verdict {
        let is_admitted = match self.last_small_batches.get(&receive.queue) {
            Some(last) if receive.queue_bytes <= last.queue_bytes_before => {
                now - last.at >= DRAIN_INTERVAL
            }
            Some(_) | None => self.take_trial(receive.owner, now),
        };
        if !is_admitted {
            return Verdict::Reject;
        }
        let batch = SmallBatch {
            at: now,
            queue_bytes_before: receive.queue_bytes,
        };
        self.last_small_batches.insert(receive.queue, batch);
        Verdict::AdmitSmallBatch
    }

    fn is_within_share(&mut self, receive: Receive) -> bool {
        let baseline = self.queue_baselines.entry(receive.queue);
        let growth = receive
            .queue_bytes
            .saturating_sub(*baseline.or_insert(receive.queue_bytes));
        if growth <= SHARE_BYTES_MIN {
            self.grown.remove(&receive.queue);
            return true;
        }
        self.grown.insert(receive.queue);
        receive.partition_bytes <= self.first.partition_bytes + self.allowances.record_bytes
            || growth <= self.allowances.record_bytes / SHARE_DIVISOR / self.grown.len()
    }

    fn take_trial(&mut self, owner: TenantId, now: Instant) -> bool {
        let last = self.last_trials.get(&owner);
        let is_due = last.is_none_or(|at| now - *at >= TRIAL_INTERVAL);
        if is_due {
            self.last_trials.insert(owner, now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALLOWANCE: usize = 1 << 20;

    /// A receive in a partition that is beyond its allowance.
    fn receive(queue: u64, queue_bytes: usize) -> Receive {
        Receive {
            owner: TenantId::DEFAULT,
            queue: QueueId(queue),
            queue_bytes,
            partition_bytes: ALLOWANCE + 1,
            response_bytes: 0,
            has_many_responses: false,
        }
    }

    /// The queues 1 and 2 were empty when the disks filled.
    fn throttle(now: Instant) -> FullDiskThrottle {
        let first = Receive {
            partition_bytes: 0,
            ..receive(1, 0)
        };
        let mut throttle = FullDiskThrottle::new(
            first,
            Allowances {
                record_bytes: ALLOWANCE,
                response_bytes: ALLOWANCE,
            },
        );
        for queue in [1, 2] {
            assert_eq!(throttle.judge(receive(queue, 0), now), Verdict::Admit);
        }
        throttle
    }

    #[test]
    fn a_queue_keeps_its_share_beside_a_queue_that_has_used_the_allowance() {
        let now = Instant::now();
        let mut throttle = throttle(now);
        let mut judge = |queue, bytes| throttle.judge(receive(queue, bytes), now);
        assert_eq!(judge(1, ALLOWANCE), Verdict::AdmitSmallBatch);
        assert_eq!(judge(2, ALLOWANCE / 8), Verdict::Admit);
        assert_eq!(judge(2, ALLOWANCE / 8 + 1), Verdict::Reject);
    }

    #[test]
    fn only_a_busy_queue_waits_for_responses_to_expire() {
        let now = Instant::now();
        let mut throttle = throttle(now);
        let mut judge = |response_bytes, has_many_responses| {
            let receive = Receive {
                response_bytes,
                has_many_responses,
                ..receive(1, 0)
            };
            throttle.judge(receive, now)
        };
        assert_eq!(judge(ALLOWANCE, true), Verdict::Admit);
        assert_eq!(judge(ALLOWANCE + 1, true), Verdict::Reject);
        assert_eq!(judge(ALLOWANCE + 1, false), Verdict::Admit);
    }

    #[test]
    fn a_throttled_queue_waits_long_only_while_it_grows() {
        let start = Instant::now();
        let mut throttle = throttle(start);
        let mut judge = |bytes, after| throttle.judge(receive(1, bytes), start + after);
        assert_eq!(judge(ALLOWANCE, Duration::ZERO), Verdict::AdmitSmallBatch);
        assert_eq!(judge(ALLOWANCE, DRAIN_INTERVAL / 2), Verdict::Reject);
        assert_eq!(judge(ALLOWANCE, DRAIN_INTERVAL), Verdict::AdmitSmallBatch);
        assert_eq!(judge(ALLOWANCE + 1, TRIAL_INTERVAL / 2), Verdict::Reject);
        assert_eq!(
            judge(ALLOWANCE + 1, TRIAL_INTERVAL),
            Verdict::AdmitSmallBatch
        );
    }
}

//! Limits the baselines by which tenants count as delayed. It has no clock and does no I/O.
//!
//! The baselines of a lightly loaded process can rise faster than a share of background work grows. Without a *ceiling*,
//! they would follow the queue that this work builds, and the process would never report a delay.

use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use hikyaku_queue::PartitionId;

/// Delays in so many consecutive periods have shrunk the shares, so background work does not explain the latency.
const DELAYED_PERIODS_MAX: u32 = 4;

/// The ceilings of all partitions to which a process has written.
#[derive(Default)]
pub(super) struct Ceilings {
    partitions: BTreeMap<PartitionId, Ceiling>,
    has_delay_in_period: bool,
    delayed_periods: u32,
}

struct Ceiling {
    least_baseline: Duration,
    least_flush_time: Duration,
    /// How much longer a flush takes now.
    slowdown: Duration,
}

impl Ceilings {
    /// `None` before the partition's first period has ended.
    pub(super) fn of(&self, partition: PartitionId) -> Option<Duration> {
        let ceiling = self.partitions.get(&partition)?;
        // The margin covers the usual variation between periods.
        Some(ceiling.least_baseline * 3 / 2 + ceiling.slowdown)
    }

    pub(super) fn note_delay(&mut self) {
        self.has_delay_in_period = true;
    }

    /// Forgets all ceilings after lasting delays.
    pub(super) fn end_period(&mut self) {
        if take(&mut self.has_delay_in_period) {
            self.delayed_periods += 1;
        } else {
            self.delayed_periods = 0;
        }
        if self.delayed_periods == DELAYED_PERIODS_MAX {
            *self = Self::default();
        }
    }

    /// Records a partition's measurements at the end of a period.
    pub(super) fn record(
        &mut self,
        partition: PartitionId,
        baseline: Duration,
        flush_time: Option<Duration>,
    ) {
        let ceiling = self.partitions.entry(partition).or_insert(Ceiling {
            least_baseline: baseline,
            least_flush_time: baseline,
            slowdown: Duration::ZERO,
        });
        ceiling.least_baseline = ceiling.least_baseline.min(baseline);
        if let Some(flush_time) = flush_time {
            ceiling.least_flush_time = ceiling.least_flush_time.min(flush_time);
            ceiling.slowdown = flush_time - ceiling.least_flush_time;
        }
    }
}

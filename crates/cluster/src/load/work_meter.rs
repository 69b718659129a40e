//! Measures the work of a partition's queues over the last ten seconds.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use hikyaku_proto::node::{PartitionLoad, QueueLoad};
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use super::cluster_load::BACKLOG_KEEPS_WIDTH;

/// The periods of about a second that a report covers.
const PERIODS: usize = 10;

/// The most queues that a report lists for their work.
const HEAVIEST_QUEUES: usize = 64;

/// A longer commit counts as this long, so that one stall of a disk does not look like an overload.
const LATENCY_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Period {
    length: Duration,
    work: BTreeMap<QueueId, u64>,
    /// The sum of each command's work times the seconds for which it was in flight.
    work_seconds_in_flight: f64,
}

/// Belongs to the task of a partition.
#[derive(Default)]
pub struct WorkMeter {
    current: Period,
    /// When the entries in flight were proposed, the oldest first.
    proposed_at: VecDeque<Instant>,
    recent: RecentWork,
}

/// The closed periods, the oldest first.
#[derive(Clone, Default)]
pub struct RecentWork(Arc<Mutex<VecDeque<Arc<Period>>>>);

impl WorkMeter {
    /// Where the measurements can be read.
    pub fn recent(&self) -> RecentWork {
        self.recent.clone()
    }

    /// Records that an entry is in flight.
    pub fn entry_proposed(&mut self, now: Instant) {
        self.proposed_at.push_back(now);
    }

    /// Records that the oldest entry was applied or has failed, and returns how long it was in flight.
    pub fn entry_completed(&mut self, now: Instant) -> Duration {
        let proposed_at = self.proposed_at.pop_front().unwrap_or(now);
        (now - proposed_at).min(LATENCY_MAX)
    }

    /// Counts the work of a command whose entry was in flight for `latency`.
    pub fn count(&mut self, queue: QueueId, work: u64, latency: Duration) {
        *self.current.work.entry(queue).or_default() += work;
        self.current.work_seconds_in_flight += work as f64 * latency.as_secs_f64();
    }

    /// Closes a period of this length.
    pub fn close_period(&mut self, length: Duration) {
        let period = Period {
            length,
            ..std::mem::take(&mut self.current)
        };
        let mut periods = self.recent.0.lock();
        if periods.len() == PERIODS {
            periods.pop_front();
        }
        periods.push_back(Arc::new(period));
    }

    /// Forgets the measurements, because another node leads now.
    pub fn clear(&mut self) {
        self.current = Period::default();
        self.recent.0.lock().clear();
    }
}

impl RecentWork {
    /// The means over the closed periods. `visible` gives the visible messages of a queue.
    pub fn report(
        &self,
        partition: PartitionId,
        visible: impl Fn(QueueId) -> u64,
    ) -> PartitionLoad {
        // The partition's task must not wait while the periods are summed.
        let periods = self.0.lock().clone();
        let length: Duration = periods.iter().map(|period| period.length).sum();
        let seconds = length.as_secs_f64().max(1.0);
        let per_second = |sum: f64| (sum / seconds) as u64;
        let mut sums = BTreeMap::<QueueId, u64>::new();
        for (queue, work) in periods.iter().flat_map(|period| &period.work) {
            *sums.entry(*queue).or_default() += work;
        }
        let total: u64 = sums.values().sum();
        let mut sums = Vec::from_iter(sums);
        sums.sort_by_key(|(_, work)| Reverse(*work));
        let mut queues = Vec::new();
        for (rank, (queue, work)) in sums.into_iter().enumerate() {
            let visible_messages = visible(queue);
            if rank < HEAVIEST_QUEUES || visible_messages >= BACKLOG_KEEPS_WIDTH {
                queues.push(QueueLoad {
                    queue: queue.0,
                    work_per_second: per_second(work as f64),
                    visible_messages,
                    ..QueueLoad::default()
                });
            }
        }
        let in_flight = periods.iter().map(|period| period.work_seconds_in_flight);
        PartitionLoad {
            partition: partition.0,
            work_per_second: per_second(total as f64),
            work_in_flight: per_second(in_flight.sum()),
            queues,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn report(meter: &WorkMeter) -> PartitionLoad {
        meter.recent().report(PartitionId(0), |_| 0)
    }

    #[test]
    fn a_report_has_the_means_of_the_last_ten_seconds() {
        let mut meter = WorkMeter::default();
        meter.count(QueueId(1), 1_000, SECOND / 2);
        for _ in 0..PERIODS {
            meter.close_period(SECOND);
        }
        let load = report(&meter);
        assert_eq!((load.work_per_second, load.work_in_flight), (100, 50));
        meter.close_period(SECOND);
        assert_eq!(report(&meter), PartitionLoad::default());
    }

    #[test]
    fn a_report_lists_the_heaviest_queues_and_those_with_a_large_backlog() {
        let mut meter = WorkMeter::default();
        for number in 1..=200 {
            meter.count(QueueId(number), number, Duration::ZERO);
        }
        meter.close_period(SECOND);
        let visible = |queue: QueueId| u64::from(queue.0 == 7) * BACKLOG_KEEPS_WIDTH;
        let load = meter.recent().report(PartitionId(0), visible);
        let listed: Vec<u64> = load.queues.iter().map(|queue| queue.queue).collect();
        assert_eq!(listed, Vec::from_iter((137..=200).rev().chain([7])));
        assert_eq!(load.work_per_second, 20_100);
    }
}

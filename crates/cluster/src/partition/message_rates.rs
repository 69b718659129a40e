//! How many messages of each queue a partition takes and deletes in a second, for operators and for the placement
//! of new queues.
//!
//! The leader's task counts, and closes a period about every second. Rates are averages over the last
//! [`PERIODS`]. They belong to the leader and are not stored: a new leader begins at zero.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_queue::QueueId;
use hikyaku_tasks::Mutex;

use crate::consumption::{Outcomes, Traffic};

/// Periods in an average: short enough to follow a change, long enough for steady numbers.
const PERIODS: usize = 5;

/// Messages per second, of all queues together, above which a partition is busy. Its entries are then large enough that
/// further queues would save little.
const BUSY_PARTITION_SENDS: f64 = 2_000.0;

/// How long that rate has to last. Many queues never move, so a burst must not decide their place.
const BUSY_PARTITION_AFTER: Duration = Duration::from_secs(30);

/// Messages of a queue in a second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct MessageRates {
    /// Messages taken, duplicates apart.
    pub sent: f64,
    /// Deletes that succeeded.
    pub deleted: f64,
    /// Messages that moved to the dead-letter queue.
    pub dead_lettered: f64,
    /// Dead letters that arrived from other queues.
    pub dead_letters_received: f64,
}

impl MessageRates {
    /// Adds the rates in another partition.
    pub fn add(&mut self, more: Self) {
        self.sent += more.sent;
        self.deleted += more.deleted;
        self.dead_lettered += more.dead_lettered;
        self.dead_letters_received += more.dead_letters_received;
    }
}

/// Messages of a queue since the last sample of its time series.
#[derive(Clone, Default)]
pub struct MessageCounts {
    pub sent: usize,
    pub deleted: usize,
    pub outcomes: Outcomes,
}

/// The rates at the end of the last period. Queues without messages are missing.
#[derive(Clone, Default)]
pub struct LatestRates(Arc<Mutex<Latest>>);

#[derive(Default)]
struct Latest {
    queues: BTreeMap<QueueId, MessageRates>,
    /// For how long their sum has exceeded [`BUSY_PARTITION_SENDS`].
    busy_for: Duration,
    unsampled: BTreeMap<QueueId, MessageCounts>,
}

impl LatestRates {
    /// The rates of all queues.
    pub fn get(&self) -> BTreeMap<QueueId, MessageRates> {
        self.lock().queues.clone()
    }

    /// Removes what was counted since the last call.
    pub fn take_counts(&self) -> BTreeMap<QueueId, MessageCounts> {
        std::mem::take(&mut self.lock().unsampled)
    }

    fn count(&self, queue: QueueId, add: impl FnOnce(&mut MessageCounts)) {
        add(self.lock().unsampled.entry(queue).or_default());
    }

    /// Whether the partition as a whole has been busy for long.
    pub fn is_busy(&self) -> bool {
        self.lock().busy_for >= BUSY_PARTITION_AFTER
    }

    /// Stores the rates at the end of a period of this length.
    fn set(&self, queues: BTreeMap<QueueId, MessageRates>, length: Duration) {
        let sent: f64 = queues.values().map(|it| it.sent).sum();
        let mut latest = self.lock();
        latest.busy_for = match sent > BUSY_PARTITION_SENDS {
            true => latest.busy_for + length,
            false => Duration::ZERO,
        };
        latest.queues = queues;
    }

    fn lock(&self) -> MutexGuard<'_, Latest> {
        self.0.lock()
    }
}

#[derive(Clone, Copy, Default)]
struct Counted {
    sent: usize,
    deleted: usize,
    dead_lettered: usize,
    dead_letters_received: usize,
}

/// Counts the messages of the current period and the last ones.
#[derive(Default)]
pub struct RateCounter {
    /// For each queue, the current period first.
    queues: BTreeMap<QueueId, [Counted; PERIODS + 1]>,
    /// How long the last periods were, the latest first.
    lengths: [Duration; PERIODS],
    latest: LatestRates,
}

impl RateCounter {
    /// Where the rates can be read.
    pub fn latest(&self) -> LatestRates {
        self.latest.clone()
    }

    pub fn count_sent(&mut self, queue: QueueId, messages: usize) {
        self.queues.entry(queue).or_default()[0].sent += messages;
        self.latest.count(queue, |counts| counts.sent += messages);
    }

    pub fn count_deleted(&mut self, queue: QueueId, messages: usize) {
        self.queues.entry(queue).or_default()[0].deleted += messages;
        self.latest
            .count(queue, |counts| counts.deleted += messages);
    }

    pub fn count_dead_letter(&mut self, source: QueueId, target: QueueId) {
        self.queues.entry(source).or_default()[0].dead_lettered += 1;
        self.queues.entry(target).or_default()[0].dead_letters_received += 1;
    }

    pub fn count_outcomes(&self, queue: QueueId, outcomes: &Outcomes) {
        self.latest
            .count(queue, |counts| counts.outcomes.add(outcomes));
    }

    /// The queues that have had messages in the current period.
    pub fn current_traffic(&self) -> impl Iterator<Item = (QueueId, Traffic)> {
        self.queues.iter().filter_map(|(queue, [current, ..])| {
            let traffic = Traffic {
                sent: current.sent as u64,
                deleted: current.deleted as u64,
            };
            (traffic != Traffic::default()).then_some((*queue, traffic))
        })
    }

    /// Closes a period of this length.
    pub fn close_period(&mut self, length: Duration) {
        self.lengths.rotate_right(1);
        self.lengths[0] = length;
        let seconds = self.lengths.iter().sum::<Duration>().as_secs_f64();
        let mut latest = BTreeMap::new();
        self.queues.retain(|queue, periods| {
            let rate = |count: fn(&Counted) -> usize| {
                periods[..PERIODS].iter().map(count).sum::<usize>() as f64 / seconds
            };
            let rates = MessageRates {
                sent: rate(|period| period.sent),
                deleted: rate(|period| period.deleted),
                dead_lettered: rate(|period| period.dead_lettered),
                dead_letters_received: rate(|period| period.dead_letters_received),
            };
            periods.rotate_right(1);
            periods[0] = Counted::default();
            if seconds == 0.0 || rates == MessageRates::default() {
                return false;
            }
            latest.insert(*queue, rates);
            true
        });
        self.latest.set(latest, length);
    }

    /// Forgets everything, since another node leads now.
    pub fn clear(&mut self) {
        self.queues.clear();
        self.lengths = Default::default();
        *self.latest.lock() = Latest::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUEUE: QueueId = QueueId(1);
    const SECOND: Duration = Duration::from_secs(1);

    fn rates(counter: &RateCounter) -> Option<(f64, f64)> {
        let rates = counter.latest().get();
        rates.get(&QUEUE).map(|rates| (rates.sent, rates.deleted))
    }

    #[test]
    fn a_rate_is_the_average_of_the_last_periods() {
        let mut counter = RateCounter::default();
        counter.count_sent(QUEUE, 30);
        counter.count_deleted(QUEUE, 10);
        assert_eq!(rates(&counter), None, "the first period is not over");
        counter.close_period(SECOND);
        assert_eq!(rates(&counter), Some((30.0, 10.0)));
        counter.close_period(SECOND);
        assert_eq!(rates(&counter), Some((15.0, 5.0)));
    }

    #[test]
    fn a_partition_is_busy_by_the_lasting_sends_of_all_its_queues() {
        let mut counter = RateCounter::default();
        for _ in 0..BUSY_PARTITION_AFTER.as_secs() {
            assert!(!counter.latest().is_busy());
            counter.count_sent(QUEUE, 1_100);
            counter.count_sent(QueueId(2), 1_100);
            counter.close_period(SECOND);
        }
        assert!(counter.latest().is_busy());
        counter.close_period(SECOND);
        assert!(!counter.latest().is_busy());
    }

    #[test]
    fn a_quiet_queue_is_forgotten() {
        let mut counter = RateCounter::default();
        counter.count_sent(QUEUE, 1);
        (0..PERIODS).for_each(|_| counter.close_period(SECOND));
        assert!(rates(&counter).is_some());
        counter.close_period(SECOND);
        assert_eq!(rates(&counter), None);
        assert!(counter.queues.is_empty());
    }

    #[test]
    fn a_node_that_leads_no_longer_reports_no_rates() {
        let mut counter = RateCounter::default();
        counter.count_sent(QUEUE, 1);
        counter.close_period(SECOND);
        counter.clear();
        assert_eq!(rates(&counter), None);
        counter.count_sent(QUEUE, 8);
        counter.close_period(2 * SECOND);
        assert_eq!(rates(&counter), Some((4.0, 0.0)));
    }
}

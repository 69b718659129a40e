//! How many messages are in flight in a queue with several partitions.
//!
//! Each partition keeps to the queue's limit exactly. Over several partitions the limit holds approximately,
//! as that of SQS does: the sum is asked for at most once a second for each queue, by the first receive of
//! that second. The others use the sum before.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_queue::QueueId;
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

/// How long a sum is used.
pub const MAX_AGE: Duration = Duration::from_secs(1);

/// Queues whose sums are kept. Beyond it, old sums are dropped.
const QUEUES_MAX: usize = 4_096;

/// The latest sums.
#[derive(Default)]
pub struct InFlight(Mutex<BTreeMap<QueueId, Sum>>);

#[derive(Clone, Copy)]
struct Sum {
    asked_at: Instant,
    messages: u64,
}

impl InFlight {
    /// The latest sum, if it is fresh or another caller is asking for a new one. `None` makes this caller the
    /// one that asks.
    pub fn known(&self, queue: QueueId, now: Instant) -> Option<u64> {
        let mut sums = self.0.lock();
        let before = sums.get(&queue).copied();
        if let Some(sum) = before.filter(|sum| now < sum.asked_at + MAX_AGE) {
            return Some(sum.messages);
        }
        if sums.len() >= QUEUES_MAX {
            sums.retain(|_, sum| now < sum.asked_at + MAX_AGE);
        }
        if sums.len() < QUEUES_MAX {
            let messages = before.map_or(0, |sum| sum.messages);
            let asked_at = now;
            sums.insert(queue, Sum { asked_at, messages });
        }
        None
    }

    /// Keeps a new sum.
    pub fn update(&self, queue: QueueId, messages: u64) {
        let mut sums = self.0.lock();
        if let Some(sum) = sums.get_mut(&queue) {
            sum.messages = messages;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUEUE: QueueId = QueueId(1);

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn one_asks_and_the_others_go_by_what_is_known() {
        let (sums, now) = (InFlight::default(), Instant::now());
        assert_eq!(sums.known(QUEUE, now), None);
        assert_eq!(sums.known(QUEUE, now), Some(0), "somebody asks already");
        sums.update(QUEUE, 7);
        assert_eq!(sums.known(QUEUE, now), Some(7));
        let later = now + MAX_AGE;
        assert_eq!(sums.known(QUEUE, later), None);
        assert_eq!(sums.known(QUEUE, later), Some(7));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn only_so_many_queues_are_kept() {
        let (sums, now) = (InFlight::default(), Instant::now());
        for number in 0..2 * QUEUES_MAX {
            assert_eq!(sums.known(QueueId(number as u64), now), None);
        }
        let later = now + MAX_AGE;
        assert_eq!(sums.known(QUEUE, later), None);
        let kept = sums.0.lock().len();
        assert_eq!(kept, 1);
    }
}

//! How many messages of each queue this node has taken and deleted as a leader, for metrics.
//!
//! The partitions add their counts about every second, so no request takes the table's lock. A queue takes about 150 bytes
//! until it has been idle for [`IDLE_LIFE`].

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::QueueId;
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use super::ranking::keep_first_of_each_tenant;
use super::window::Window;

/// Queues are ranked by their messages in the last one to two such periods, which span several scrapes.
const RANKING_PERIOD: Duration = Duration::from_mins(5);

/// How long an idle queue keeps its counts: as long as it keeps its outcomes.
const IDLE_LIFE: Duration = Duration::from_hours(1);

/// How often idle queues are removed.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);

/// The traffic of each queue that was used recently.
#[derive(Default)]
pub struct TrafficTable(Mutex<State>);

#[derive(Default)]
struct State {
    queues: BTreeMap<QueueId, Entry>,
    sweep_at: Option<Instant>,
}

struct Entry {
    total: Traffic,
    recent_messages: Window<u64>,
    used_at: Instant,
}

/// Messages of a queue in some period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Messages taken, duplicates apart.
    pub sent: u64,
    /// Deletes that succeeded.
    pub deleted: u64,
}

impl TrafficTable {
    /// Adds what a partition has counted since its last call.
    pub fn add(&self, counts: impl IntoIterator<Item = (QueueId, Traffic)>) {
        let now = Instant::now();
        let mut state = self.0.lock();
        for (queue, more) in counts {
            let entry = state.queues.entry(queue).or_insert_with(|| Entry {
                total: Traffic::default(),
                recent_messages: Window::new(RANKING_PERIOD, now),
                used_at: now,
            });
            entry.total.sent += more.sent;
            entry.total.deleted += more.deleted;
            *entry.recent_messages.current(now) += more.sent + more.deleted;
            entry.used_at = now;
        }
        if state.sweep_at.is_none_or(|at| at <= now) {
            state.sweep_at = Some(now + SWEEP_INTERVAL);
            state
                .queues
                .retain(|_, entry| now < entry.used_at + IDLE_LIFE);
        }
    }

    /// The totals of up to `max` of the queues for which `owner_if_wanted` gives a tenant, the busiest first. Tenants share
    /// `max` equally.
    pub fn busiest(
        &self,
        max: usize,
        owner_if_wanted: impl Fn(QueueId) -> Option<TenantId>,
    ) -> Vec<(QueueId, Traffic)> {
        let now = Instant::now();
        let mut state = self.0.lock();
        let all = state.queues.iter_mut().map(|(queue, entry)| {
            let recent: u64 = entry.recent_messages.read(now).0.sum();
            (recent, *queue, entry.total)
        });
        let all: Vec<_> = all.collect();
        drop(state);
        let wanted = all.into_iter().filter_map(|(recent, queue, total)| {
            Some((recent, owner_if_wanted(queue)?, (queue, total)))
        });
        let mut wanted: Vec<_> = wanted.collect();
        wanted.sort_by_key(|(recent, ..)| Reverse(*recent));
        keep_first_of_each_tenant(&mut wanted, max, |(_, owner, _)| *owner);
        wanted.into_iter().map(|(.., totals)| totals).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(queue: u64, sent: u64) -> (QueueId, Traffic) {
        (QueueId(queue), Traffic { sent, deleted: 0 })
    }

    /// Queues 0 to 9 have one tenant, 10 to 19 the next, and so on.
    fn owner(queue: QueueId) -> Option<TenantId> {
        TenantId::from_number(queue.0 / 10)
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn recent_traffic_outranks_a_larger_total() {
        let table = TrafficTable::default();
        table.add([sent(1, 900), sent(2, 1)]);
        assert_eq!(table.busiest(1, owner), [sent(1, 900)]);

        tokio::time::advance(2 * RANKING_PERIOD).await;
        table.add([sent(2, 5)]);

        assert_eq!(table.busiest(1, owner), [sent(2, 6)]);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_tenant_does_not_displace_another() {
        let table = TrafficTable::default();
        table.add([sent(1, 800), sent(2, 900), sent(10, 1)]);

        assert_eq!(table.busiest(2, owner), [sent(2, 900), sent(10, 1)]);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn an_idle_queue_is_forgotten() {
        let table = TrafficTable::default();
        table.add([sent(1, 1), sent(2, 1)]);

        tokio::time::advance(IDLE_LIFE).await;
        table.add([sent(2, 1)]);

        assert_eq!(table.busiest(9, owner), [sent(2, 2)]);
    }
}

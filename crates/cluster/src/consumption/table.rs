//! What this node has observed of the consumers of each queue.
//!
//! A queue takes about 3 KiB until it has been idle for an hour, and the number of consumers is bounded. Every receive takes
//! the table's lock, so whatever visits all queues takes it for one queue at a time.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Bound;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_proto::node as wire;
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use super::outcomes::Outcomes;
use super::ranking::keep_first_of_each_tenant;
use super::recent::{ConsumerActivity, QueueConsumption};
use super::traffic::TrafficTable;
use super::window::Window;
use crate::consumer::Consumer;
use crate::partition::is_within_share;

/// Recent outcomes cover between one and two such periods.
const OUTCOMES_PERIOD: Duration = Duration::from_mins(30);

/// A consumer's rate covers between one and two such periods.
const RATE_PERIOD: Duration = Duration::from_secs(30);

/// How long a consumer counts as recent after its last receive.
pub(super) const CONSUMER_LIFE: Duration = Duration::from_mins(5);

/// How often idle queues and consumers are removed.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);

/// The most consumers, each counted in every partition that it polls: about 8 MiB. Tenants share them.
const CONSUMERS_MAX: usize = 16_384;

/// How long a process's report of its waiting polls counts. It outlasts a lost report.
const REPORT_LIFE: Duration = Duration::from_secs(7);

/// Finds the tenant of a queue; `None` if the queue does not exist.
type OwnerOf = Box<dyn Fn(QueueId) -> Option<TenantId> + Send + Sync>;

/// See the module.
pub struct ConsumptionTable {
    /// Kept apart, so that a queue without consumers needs no entry of 3 KiB.
    pub(crate) traffic: TrafficTable,
    owner_of: OwnerOf,
    state: Mutex<State>,
    /// The latest report of each process.
    reports: Mutex<BTreeMap<u64, PollReport>>,
}

/// The polls that wait in one process. They count for their consumers until the report is dropped.
struct PollReport {
    received_at: Instant,
    /// The reference to a consumer counts as one poll. The number is that of its other polls.
    consumers: Vec<(SharedConsumer, u64)>,
}

impl Drop for PollReport {
    fn drop(&mut self) {
        for (consumer, other_polls) in &self.consumers {
            lock(consumer).other_polls -= other_polls;
        }
    }
}

struct State {
    queues: BTreeMap<QueueId, Box<QueueEntry>>,
    consumers: usize,
    consumers_by_tenant: BTreeMap<TenantId, usize>,
    swept_at: Instant,
}

struct QueueEntry {
    /// Known once it has had a consumer.
    owner: Option<TenantId>,
    used_at: Instant,
    received_at: Option<Instant>,
    dead_letter_at: Option<Instant>,
    total: Outcomes,
    recent: Window<Outcomes>,
    /// By the hash of their identity. Each further reference to an entry is a waiting poll.
    consumers: BTreeMap<(u64, PartitionId), SharedConsumer>,
}

type SharedConsumer = Arc<Mutex<ConsumerEntry>>;

struct ConsumerEntry {
    consumer: Consumer,
    seen_at: Instant,
    received: Window<u64>,
    /// The reported polls that hold no reference to this entry.
    other_polls: u64,
}

/// What this node has counted since a queue was last idle for an hour.
#[derive(Debug)]
pub struct OutcomeTotals {
    /// The queue.
    pub queue: QueueId,
    /// Its counts.
    pub outcomes: Outcomes,
    /// The time since a dead letter last arrived in it.
    pub dead_letter_age: Option<Duration>,
}

/// A receive in progress. Until it is dropped, it counts as a waiting poll.
pub struct ObservedReceive(SharedConsumer);

impl ObservedReceive {
    /// Ends the receive with this number of messages.
    pub fn finish(self, messages: usize) {
        let (mut entry, now) = (lock(&self.0), Instant::now());
        entry.seen_at = now;
        *entry.received.current(now) += messages as u64;
    }
}

impl ConsumptionTable {
    /// An empty table. `owner_of` finds the tenant of a queue that exists.
    pub fn new(owner_of: impl Fn(QueueId) -> Option<TenantId> + Send + Sync + 'static) -> Self {
        let state = State {
            queues: BTreeMap::new(),
            consumers: 0,
            consumers_by_tenant: BTreeMap::new(),
            swept_at: Instant::now(),
        };
        Self {
            traffic: TrafficTable::default(),
            owner_of: Box::new(owner_of),
            state: Mutex::new(state),
            reports: Mutex::default(),
        }
    }

    /// Notes the start of a receive. `None` if there is no room for a new consumer of this tenant.
    pub fn begin_receive(
        &self,
        queue: QueueId,
        partition: PartitionId,
        consumer: &Consumer,
    ) -> Option<ObservedReceive> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(consumer.identity());
        let (state, now) = (&mut *lock(&self.state), Instant::now());
        let entry = use_queue(&mut state.queues, queue, now);
        entry.received_at = Some(now);
        if let Some(known) = entry.consumers.get(&(hash, partition)) {
            return Some(ObservedReceive(Arc::clone(known)));
        }
        entry.owner = entry.owner.or_else(|| (self.owner_of)(queue));
        let held = state.consumers_by_tenant.entry(entry.owner?).or_default();
        if !is_within_share(*held, CONSUMERS_MAX.saturating_sub(state.consumers)) {
            return None;
        }
        *held += 1;
        state.consumers += 1;
        let new = Arc::new(Mutex::new(ConsumerEntry {
            consumer: consumer.clone(),
            seen_at: now,
            received: Window::new(RATE_PERIOD, now),
            other_polls: 0,
        }));
        entry.consumers.insert((hash, partition), Arc::clone(&new));
        Some(ObservedReceive(new))
    }

    /// Replaces the polls that wait in a process.
    pub fn set_waiting_polls(&self, process: u64, waiting: &[wire::WaitingPolls]) {
        self.reports.lock().remove(&process);
        let received_at = Instant::now();
        let consumers = waiting.iter().filter_map(|reported| {
            let consumer = Consumer::from_wire(&reported.consumer)?;
            let partition = PartitionId(reported.partition);
            let shared = self
                .begin_receive(QueueId(reported.queue), partition, &consumer)?
                .0;
            let other_polls = u64::from(reported.polls.saturating_sub(1));
            let mut entry = lock(&shared);
            entry.seen_at = received_at;
            entry.other_polls += other_polls;
            drop(entry);
            Some((shared, other_polls))
        });
        let report = PollReport {
            received_at,
            consumers: consumers.collect(),
        };
        self.reports.lock().insert(process, report);
    }

    /// Forgets the polls of processes that have stopped reporting.
    pub fn expire_waiting_polls(&self) {
        self.reports
            .lock()
            .retain(|_, report| report.received_at.elapsed() < REPORT_LIFE);
    }

    /// Adds what a partition has counted since its last call, which is due about every second.
    pub fn add(&self, outcomes: &BTreeMap<QueueId, Outcomes>) {
        let (mut state, now) = (lock(&self.state), Instant::now());
        for (queue, outcomes) in outcomes {
            let entry = use_queue(&mut state.queues, *queue, now);
            if outcomes.dead_letters_received > 0 {
                entry.dead_letter_at = Some(now);
            }
            entry.total.add(outcomes);
            entry.recent.current(now).add(outcomes);
        }
        if now - state.swept_at >= SWEEP_INTERVAL {
            state.swept_at = now;
            drop(state);
            for queue in self.queue_ids() {
                let exists = (self.owner_of)(queue).is_some();
                lock(&self.state).sweep(queue, exists, now);
            }
        }
    }

    fn queue_ids(&self) -> impl Iterator<Item = QueueId> {
        let first_from = |start| {
            let state = lock(&self.state);
            let (queue, _) = state.queues.range((start, Bound::Unbounded)).next()?;
            Some(*queue)
        };
        std::iter::successors(first_from(Bound::Unbounded), move |last| {
            first_from(Bound::Excluded(*last))
        })
    }

    /// Up to `max` of the queues for which `owner_if_wanted` gives a tenant. Each tenant's queues with recent dead letters come
    /// first, and then those with late deletes, redeliveries, expired messages and deletes.
    pub fn totals(
        &self,
        max: usize,
        owner_if_wanted: impl Fn(QueueId) -> Option<TenantId>,
    ) -> Vec<OutcomeTotals> {
        let now = Instant::now();
        let ranked = self.queue_ids().filter_map(|queue| {
            let owner = owner_if_wanted(queue)?;
            let mut state = lock(&self.state);
            let entry = state.queues.get_mut(&queue)?;
            let ranks = entry.recent.read(now).0.map(|recent| {
                let dead_letters = recent.dead_letters_received + recent.dead_lettered;
                [
                    dead_letters,
                    recent.late_deletes,
                    recent.redelivered,
                    recent.expired,
                    recent.processing.count(),
                ]
            });
            Some((std::cmp::Reverse(ranks.max()), queue, owner))
        });
        let mut ranked: Vec<_> = ranked.collect();
        ranked.sort_unstable();
        keep_first_of_each_tenant(&mut ranked, max, |(.., owner)| *owner);
        let totals = ranked.into_iter().filter_map(|(_, queue, _)| {
            let state = lock(&self.state);
            let entry = state.queues.get(&queue)?;
            Some(OutcomeTotals {
                queue,
                outcomes: entry.total.clone(),
                dead_letter_age: entry.dead_letter_at.map(|at| now - at),
            })
        });
        totals.collect()
    }

    /// The recent past of a queue; `None` if nothing was observed.
    pub fn recent(&self, queue: QueueId, with_consumers: bool) -> Option<QueueConsumption> {
        let (mut state, now) = (lock(&self.state), Instant::now());
        let entry = state.queues.get_mut(&queue)?;
        let mut found = QueueConsumption {
            may_have_consumers: entry.received_at.is_some_and(|at| now - at < CONSUMER_LIFE),
            ..QueueConsumption::default()
        };
        entry
            .recent
            .read(now)
            .0
            .for_each(|outcomes| found.outcomes.add(outcomes));
        let consumers = entry.consumers.values().filter(|_| with_consumers);
        let consumers: Vec<_> = consumers.filter_map(|entry| activity(entry, now)).collect();
        drop(state);
        found.add_consumers(consumers);
        Some(found)
    }
}

impl State {
    /// Removes the idle consumers of a queue, and the queue if it is idle or deleted.
    fn sweep(&mut self, queue: QueueId, exists: bool, now: Instant) {
        let Some(entry) = self.queues.get_mut(&queue) else {
            return;
        };
        let is_kept = exists && now - entry.used_at < 2 * OUTCOMES_PERIOD;
        let before = entry.consumers.len();
        entry
            .consumers
            .retain(|_, consumer| is_kept && activity(consumer, now).is_some());
        let removed = before - entry.consumers.len();
        self.consumers -= removed;
        if let Some(owner) = entry.owner
            && let Some(held) = self.consumers_by_tenant.remove(&owner)
            && held > removed
        {
            self.consumers_by_tenant.insert(owner, held - removed);
        }
        if !is_kept {
            self.queues.remove(&queue);
        }
    }
}

fn use_queue(
    queues: &mut BTreeMap<QueueId, Box<QueueEntry>>,
    queue: QueueId,
    now: Instant,
) -> &mut QueueEntry {
    let entry = queues.entry(queue).or_insert_with(|| {
        Box::new(QueueEntry {
            owner: None,
            used_at: now,
            received_at: None,
            dead_letter_at: None,
            total: Outcomes::default(),
            recent: Window::new(OUTCOMES_PERIOD, now),
            consumers: BTreeMap::new(),
        })
    });
    entry.used_at = now;
    entry
}

/// `None` if the consumer is no longer recent.
fn activity(shared: &SharedConsumer, now: Instant) -> Option<ConsumerActivity> {
    let entry = &mut *lock(shared);
    let waiting_polls = Arc::strong_count(shared) as u64 - 1 + entry.other_polls;
    let idle = match waiting_polls {
        0 => now.saturating_duration_since(entry.seen_at),
        _ => Duration::ZERO,
    };
    let (received, covered) = entry.received.read(now);
    (idle < CONSUMER_LIFE).then(|| ConsumerActivity {
        consumer: entry.consumer.clone(),
        received_per_second: received.sum::<u64>() as f64 / covered.as_secs_f64().max(1.0),
        waiting_polls,
        idle,
    })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const PARTITION: PartitionId = PartitionId(0);

    /// Each queue has a tenant of its own.
    fn table() -> ConsumptionTable {
        ConsumptionTable::new(|queue| TenantId::from_number(queue.0))
    }

    fn consumer(address: u32) -> Consumer {
        Consumer::new(Ipv4Addr::from(address).into(), Some("key"), None)
    }

    fn consumers(table: &ConsumptionTable, queue: QueueId) -> Vec<ConsumerActivity> {
        table.recent(queue, true).unwrap_or_default().consumers
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_poll_in_several_partitions_waits_once_and_its_messages_add_up() {
        let (table, queue) = (table(), QueueId(1));
        let begin = |partition| {
            table
                .begin_receive(queue, PartitionId(partition), &consumer(1))
                .unwrap()
        };
        let (first, second) = (begin(0), begin(1));
        assert_eq!(consumers(&table, queue)[0].waiting_polls, 1);
        tokio::time::advance(Duration::from_secs(10)).await;
        first.finish(10);
        second.finish(20);
        let [only] = &consumers(&table, queue)[..] else {
            panic!("one consumer")
        };
        assert_eq!((only.waiting_polls, only.received_per_second), (0, 3.0));
        tokio::time::advance(CONSUMER_LIFE).await;
        assert_eq!(table.recent(queue, true), Some(QueueConsumption::default()));
        tokio::time::advance(2 * OUTCOMES_PERIOD).await;
        table.add(&BTreeMap::new());
        assert_eq!(table.recent(queue, true), None);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_tenant_with_many_consumers_leaves_room_for_another_and_frees_it_later() {
        let table = table();
        let is_admitted = |queue, address| {
            table
                .begin_receive(QueueId(queue), PARTITION, &consumer(address))
                .is_some()
        };
        let admitted = (0..2 * CONSUMERS_MAX as u32).filter(|address| is_admitted(1, *address));
        assert_eq!(admitted.count(), CONSUMERS_MAX / 8 * 7);
        assert!(is_admitted(2, 0));
        assert!(!is_admitted(1, u32::MAX));
        tokio::time::advance(CONSUMER_LIFE).await;
        table.add(&BTreeMap::new());
        assert!(is_admitted(1, u32::MAX));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_table_is_not_locked_while_all_queues_are_ranked_or_swept() {
        let table = Arc::new_cyclic(|table: &std::sync::Weak<ConsumptionTable>| {
            let table = table.clone();
            ConsumptionTable::new(move |queue| {
                assert!(!table.upgrade()?.state.is_locked());
                TenantId::from_number(queue.0)
            })
        });
        tokio::time::advance(SWEEP_INTERVAL).await;
        table.add(&[1, 2].map(|id| (QueueId(id), Outcomes::default())).into());
        assert_eq!(table.totals(9, &table.owner_of).len(), 2);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_dead_letter_outranks_redeliveries_and_a_tenant_does_not_displace_another() {
        let table = table();
        let outcomes = |redelivered, dead_lettered| Outcomes {
            redelivered,
            dead_lettered,
            ..Outcomes::default()
        };
        let all = [
            (1, outcomes(900, 0)),
            (2, outcomes(0, 1)),
            (3, outcomes(1, 0)),
        ];
        table.add(
            &all.map(|(queue, outcomes)| (QueueId(queue), outcomes))
                .into(),
        );
        let totals = table.totals(2, |queue| TenantId::from_number(queue.0 / 3));
        assert_eq!(
            totals
                .iter()
                .map(|totals| totals.queue.0)
                .collect::<Vec<_>>(),
            [2, 3]
        );
    }
}

//! Measures how long writes wait behind other work, and reports that to the limits on requests and background work.
//!
//! A write passes many queues: those of runtimes and kernels, the stream to the leader, the log and replication. Its latency
//! covers them all. The latency is compared with the partition's *baseline*, which is the least recent latency and stands for
//! the disks and the network.
//!
//! Under load, latencies cannot tell a slower disk from a longer queue. A baseline then rises only by as much as the flush
//! time that the partition's replicas report.
//!
//! Only writes that commit at their first attempt are measured. Long polls, filters, slow clients and failovers therefore
//! cause no report.

mod ceilings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use super::background::{Background, Findings};
use super::fair_queue::FairQueue;
use super::scheduler::{BYTES_PER_COST, REQUEST_SLOTS_MAX};
use super::window::Write;
use super::writers::Writers;
use ceilings::Ceilings;

/// A write may take so many baselines, since it can wait for two earlier entries even on idle processors.
const TOLERATED_BASELINES: u32 = 3;

/// A write is late if it takes this much longer, which covers a time slice of the kernel.
const TOLERATED_WAIT: Duration = Duration::from_millis(3);

/// A write may take this much longer for each unit of its cost.
const TOLERATED_PER_COST: Duration = Duration::from_micros(250);

/// About how long a process takes to verify and parse one unit of a write's cost, before the write's latency is measured.
/// Other requests wait for that work too, so it counts towards the window's target.
const PREPARATION_PER_COST: Duration = Duration::from_micros(50);

/// A delete may take this much longer, because an idle leader lets it wait for other commands.
const TOLERATED_LINGER: Duration = Duration::from_millis(6);

/// How often baselines may rise. Latencies can at most double a baseline each time.
const PERIOD: Duration = Duration::from_secs(2);

/// Up to this mean cost of the writes in progress, this process fills no queue. It is half of the smallest window, or
/// flooded routers would take the queues of each other for the baseline, and widen their windows in turn.
const LIGHT_LOAD_COST: u32 = 12;

/// A write that committed at its first attempt.
#[derive(Clone, Copy)]
pub struct Commit {
    pub partition: PartitionId,
    pub queue: QueueId,
    pub body_bytes: usize,
    pub is_delete: bool,
    pub latency: Duration,
}

/// Measures the writes that a process routes.
pub struct Delays {
    detector: Mutex<Detector>,
    owner_of: Box<dyn Fn(QueueId) -> Option<TenantId> + Send + Sync>,
    background: Arc<Background>,
    /// Set by the listener for clients.
    requests: OnceLock<Arc<FairQueue>>,
}

/// The decisions. It has no clock and does no I/O.
struct Detector {
    baselines: BTreeMap<PartitionId, Baseline>,
    ceilings: Ceilings,
    flush_time_of: Box<dyn Fn(PartitionId) -> Option<Duration> + Send + Sync>,
    writers: Writers,
    period_began_at: Instant,
    /// The sum of latency times cost in this period.
    period_load: Duration,
}

struct Baseline {
    latency: Duration,
    least_in_period: Option<Duration>,
    /// The most time that the flush in `latency` can have taken.
    flush_time: Duration,
    /// How much longer a flush takes now. The baseline is `latency` plus this time.
    slowdown: Duration,
}

impl Delays {
    /// `owner_of` returns the tenant of a queue, topic or bus.
    /// `flush_time_of` returns how long a partition's disks take for a small flush.
    pub fn new(
        background: Arc<Background>,
        owner_of: impl Fn(QueueId) -> Option<TenantId> + Send + Sync + 'static,
        flush_time_of: impl Fn(PartitionId) -> Option<Duration> + Send + Sync + 'static,
    ) -> Self {
        Self {
            detector: Mutex::new(Detector::new(flush_time_of, Instant::now())),
            owner_of: Box::new(owner_of),
            background,
            requests: OnceLock::new(),
        }
    }

    /// From now on writes resize the window of this queue. Only the first call has an effect.
    pub fn report_to(&self, requests: Arc<FairQueue>) {
        self.requests.set(requests).ok();
    }

    /// Measures a write, and reports its tenant if the tenant is steady or delayed.
    pub fn observe(&self, commit: Commit, now: Instant) {
        let owner = (self.owner_of)(commit.queue);
        let mut detector = self.detector.lock();
        let write = detector.measure(commit, now);
        let Some(tenant) = owner.filter(|tenant| *tenant != TenantId::SYSTEM) else {
            return;
        };
        let mut tolerated = write.unqueued_latency;
        if let Some(ceiling) = detector.ceilings.of(commit.partition) {
            tolerated = tolerated.min(ceiling * TOLERATED_BASELINES);
        }
        tolerated += commit.tolerated_wait();
        let finding =
            detector
                .writers
                .record(tenant, commit.latency.saturating_sub(tolerated), now);
        if finding.is_delayed {
            detector.ceilings.note_delay();
        }
        drop(detector);

        if let Some(requests) = self.requests.get() {
            if finding.is_steady {
                requests.note_steady(tenant);
            }
            let is_full = requests.adapt_window(tenant, write, now);
            if is_full {
                // The regular reports of tenants without limits are too far apart to show that a delay lasts.
                self.background.needs_activity.notify_one();
            }
        }
        if finding.is_steady {
            self.background.note_steady(tenant, now);
        }
        if finding.is_delayed {
            self.background.note_delay(tenant, now);
        }
    }

    /// Acts on the findings of the whole cluster.
    pub(super) fn learn(&self, findings: &Findings) {
        self.background.learn(findings);
        if let Some(requests) = self.requests.get() {
            for tenant in &findings.steady {
                requests.note_steady(*tenant);
            }
            for tenant in &findings.delayed {
                requests.yield_to(*tenant);
            }
        }
    }
}

impl Commit {
    fn tolerated_wait(self) -> Duration {
        match self.is_delete {
            true => TOLERATED_WAIT + TOLERATED_LINGER,
            false => TOLERATED_WAIT + TOLERATED_PER_COST * self.body_cost(),
        }
    }

    fn body_cost(self) -> u32 {
        (self.body_bytes / BYTES_PER_COST) as u32
    }
}

impl Detector {
    fn new(
        flush_time_of: impl Fn(PartitionId) -> Option<Duration> + Send + Sync + 'static,
        now: Instant,
    ) -> Self {
        Self {
            baselines: BTreeMap::new(),
            ceilings: Ceilings::default(),
            flush_time_of: Box::new(flush_time_of),
            writers: Writers::default(),
            period_began_at: now,
            period_load: Duration::ZERO,
        }
    }

    /// Records a write, and relates it to its partition's baseline.
    fn measure(&mut self, commit: Commit, now: Instant) -> Write {
        let baseline = self.update_baseline(commit);
        let slots = (1 + commit.body_cost()).min(REQUEST_SLOTS_MAX as u32);
        self.period_load += commit.latency * slots;
        if now >= self.period_began_at + PERIOD {
            self.end_period(now);
        }
        Write {
            latency: commit.latency + PREPARATION_PER_COST * commit.body_cost(),
            unqueued_latency: baseline * TOLERATED_BASELINES,
            slots: f64::from(slots),
        }
    }

    fn update_baseline(&mut self, commit: Commit) -> Duration {
        // A large write takes time for its body, so it may only lower a baseline.
        let small_latency = (commit.body_cost() == 0).then_some(commit.latency);
        if let Some(baseline) = self.baselines.get_mut(&commit.partition) {
            baseline.least_in_period = baseline
                .least_in_period
                .into_iter()
                .chain(small_latency)
                .min();
            baseline.latency = baseline.latency.min(commit.latency);
            baseline.slowdown = baseline.slowdown.min(commit.latency - baseline.latency);
            return baseline.latency + baseline.slowdown;
        }
        // The first write to a partition may come during a flood.
        let bounds = self.baselines.values().map(Baseline::raised);
        let latency = bounds.fold(commit.latency, Duration::min);
        let baseline = Baseline {
            latency,
            least_in_period: small_latency,
            flush_time: latency,
            slowdown: Duration::ZERO,
        };
        self.baselines.insert(commit.partition, baseline);
        latency
    }

    /// Adopts higher latencies only if this process has filled no queue. Otherwise a lasting flood would become the baseline.
    fn end_period(&mut self, now: Instant) {
        let may_rise = self.period_load <= (now - self.period_began_at) * LIGHT_LOAD_COST;
        self.ceilings.end_period();
        self.baselines.retain(|partition, baseline| {
            let flush_time = (self.flush_time_of)(*partition);
            self.ceilings
                .record(*partition, baseline.latency + baseline.slowdown, flush_time);
            let least = baseline.least_in_period.take();
            if may_rise {
                let Some(least) = least else {
                    return false;
                };
                baseline.latency = least.min(baseline.raised() + baseline.slowdown);
                baseline.flush_time = baseline.latency;
                baseline.slowdown = Duration::ZERO;
            }
            if let Some(flush_time) = flush_time {
                baseline.follow_disks(flush_time);
            }
            true
        });
        self.writers.remove_idle(now);
        self.period_began_at = now;
        self.period_load = Duration::ZERO;
    }
}

impl Baseline {
    fn follow_disks(&mut self, flush_time: Duration) {
        self.flush_time = self.flush_time.min(self.latency).min(flush_time);
        self.slowdown = flush_time - self.flush_time;
    }

    /// Twice the latency, and never zero.
    fn raised(&self) -> Duration {
        (self.latency * 2).max(Duration::from_millis(1))
    }
}

//! Measures how long writes wait behind other work, and reports that to the limits on requests and background work.
//!
//! A write passes many queues: those of runtimes and kernels, the stream to the leader, the log and replication. Its latency
//! covers them all. The latency is compared with the partition's *baseline*, which is the least recent latency and stands for
//! the disks and the network.
//!
//! Only writes that commit at their first attempt are measured. Long polls, filters, slow clients and failovers therefore
//! cause no report.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use super::background::Background;
use super::fair_queue::FairQueue;
use super::scheduler::{BYTES_PER_COST, REQUEST_SLOTS_MAX};
use super::window::Write;

/// A write may take so many baselines, since it can wait for two earlier entries even on idle processors.
const TOLERATED_BASELINES: u32 = 3;

/// A write is late if it takes this much longer, which covers a time slice of the kernel.
const TOLERATED_WAIT: Duration = Duration::from_millis(3);

/// A write may take this much longer for each unit of its cost.
const TOLERATED_PER_COST: Duration = Duration::from_micros(250);

/// A delete may take this much longer, because an idle leader lets it wait for other commands.
const TOLERATED_LINGER: Duration = Duration::from_millis(6);

/// The total time per second by which a tenant's writes may be late before the tenant counts as delayed.
const LATENESS_PER_SECOND: Duration = Duration::from_millis(90);

/// How often baselines may rise. A baseline at most doubles each time.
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
    /// When each tenant has its whole allowance of lateness again.
    recovered_at: BTreeMap<TenantId, Instant>,
    period_began_at: Instant,
    /// The sum of latency times cost in this period.
    period_load: Duration,
}

struct Baseline {
    latency: Duration,
    least_in_period: Option<Duration>,
}

impl Delays {
    /// `owner_of` returns the tenant of a queue, topic or bus.
    pub fn new(
        background: Arc<Background>,
        owner_of: impl Fn(QueueId) -> Option<TenantId> + Send + Sync + 'static,
    ) -> Self {
        Self {
            detector: Mutex::new(Detector::new(Instant::now())),
            owner_of: Box::new(owner_of),
            background,
            requests: OnceLock::new(),
        }
    }

    /// From now on writes resize the window of this queue. Only the first call has an effect.
    pub fn report_to(&self, requests: Arc<FairQueue>) {
        self.requests.set(requests).ok();
    }

    /// Measures a write, and reports its tenant if the tenant is delayed.
    pub fn observe(&self, commit: Commit, now: Instant) {
        let write = self.detector.lock().measure(commit, now);
        if let Some(requests) = self.requests.get() {
            requests.adapt_window(write, now);
        }
        let tolerated = write.unqueued_latency + commit.tolerated_wait();
        if let Some(lateness) = commit.latency.checked_sub(tolerated)
            && let Some(tenant) = (self.owner_of)(commit.queue)
            && tenant != TenantId::SYSTEM
            && self
                .detector
                .lock()
                .exceeds_allowance(tenant, lateness, now)
        {
            self.background.note_delay(tenant, now);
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
    fn new(now: Instant) -> Self {
        Self {
            baselines: BTreeMap::new(),
            recovered_at: BTreeMap::new(),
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
            latency: commit.latency,
            unqueued_latency: baseline * TOLERATED_BASELINES,
            slots,
        }
    }

    /// Charges a late write to its tenant, and returns whether the tenant's allowance is used up.
    fn exceeds_allowance(&mut self, tenant: TenantId, lateness: Duration, now: Instant) -> bool {
        let charge = lateness.div_f64(LATENESS_PER_SECOND.as_secs_f64());
        let latest = now + Duration::from_secs(1);
        let recovered_at = self.recovered_at.entry(tenant).or_insert(now);
        *recovered_at = latest.min(now.max(*recovered_at) + charge);
        *recovered_at == latest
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
            return baseline.latency;
        }
        // The first write to a partition may come during a flood.
        let bounds = self.baselines.values().map(Baseline::raised);
        let latency = bounds.fold(commit.latency, Duration::min);
        let baseline = Baseline {
            latency,
            least_in_period: small_latency,
        };
        self.baselines.insert(commit.partition, baseline);
        latency
    }

    /// Raises the baselines only if this process has filled no queue. Otherwise a lasting flood would become the baseline.
    fn end_period(&mut self, now: Instant) {
        let may_rise = self.period_load <= (now - self.period_began_at) * LIGHT_LOAD_COST;
        self.baselines.retain(|_, baseline| {
            let Some(least) = baseline.least_in_period.take() else {
                return !may_rise;
            };
            if may_rise {
                baseline.latency = least.min(baseline.raised());
            }
            true
        });
        self.recovered_at
            .retain(|_, recovered_at| *recovered_at > now);
        self.period_began_at = now;
        self.period_load = Duration::ZERO;
    }
}

impl Baseline {
    /// Twice the latency, and never zero.
    fn raised(&self) -> Duration {
        (self.latency * 2).max(Duration::from_millis(1))
    }
}

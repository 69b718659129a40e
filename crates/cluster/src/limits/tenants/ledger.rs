//! The metadata leader's record of the nodes' reports. It is only in memory: a new leader starts with full buckets.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::time::Duration;

use hikyaku_metadata::{Limits, TenantId};
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use super::rates::{RATES, RateLimit, Report, SENT_BYTES, Shares, TenantLoad};
use super::shared_bucket::SharedBucket;
use crate::limits::activity::Activity;
use crate::limits::background::{DELAY_LIFETIME, Findings};

/// A report counts this long, which allows for one lost report at the slow interval.
const REPORT_LIFETIME: Duration = Duration::from_secs(5);

/// How long a tenant counts as steady. A tenant that works in bursts thus finds short queues at the start of each burst.
const STEADY_FOR: Duration = Duration::from_secs(60);

/// The least time between two removals of idle tenants.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// The tenants that were reported recently, or whose buckets are not yet full again.
#[derive(Default)]
pub struct Ledger(Mutex<State>);

#[derive(Default)]
struct State {
    tenants: BTreeMap<TenantId, Account>,
    activity: Activity,
    delays: Activity,
    steady: Activity,
    swept_at: Option<Instant>,
}

#[derive(Default)]
struct Account {
    /// The last report of each node, and when it expires.
    reports: BTreeMap<u64, (Report, Instant)>,
    buckets: [Option<SharedBucket>; RATES],
}

impl Ledger {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Charges a node's report to a tenant with these limits, and returns the node's shares.
    pub fn record(&self, node: u64, report: &Report, limits: &Limits, now: Instant) -> Shares {
        let mut state = self.lock();
        if state.swept_at.is_none_or(|at| now >= at + SWEEP_INTERVAL) {
            state.swept_at = Some(now);
            state.tenants.retain(|_, account| !account.is_idle(now));
        }
        if report.rates.iter().any(|demand| demand.admitted > 0) {
            state.activity.note(report.tenant, now);
        }
        let Account { reports, buckets } = state.tenants.entry(report.tenant).or_default();
        reports.retain(|_, (_, expiry)| now < *expiry);
        reports.insert(node, (*report, now + REPORT_LIFETIME));
        let all = || reports.values().map(|(report, _)| report);
        let share = |rate: usize| {
            let (demand, bucket) = (report.rates[rate], &mut buckets[rate]);
            let limit = RateLimit::of(limits, rate);
            bucket.take_if(|bucket| Some(bucket.limit()) != limit);
            // A node that applied another limit is not charged to this one.
            let limit = limit.filter(|limit| demand.limit == Some(limit.per_second))?;
            let bucket = bucket.get_or_insert_with(|| SharedBucket::full(limit, now));
            bucket.charge(demand.admitted, report.window, reports.len(), now);
            let demands: Vec<f64> = all().map(|it| it.rates[rate].offered_per_second).collect();
            Some(bucket.share(demand.offered_per_second, &demands))
        };
        Shares {
            rates: std::array::from_fn(share),
            connections_elsewhere: all().map(|it| it.connections).sum::<u64>() - report.connections,
        }
    }

    /// Up to two tenants with recent requests on any node.
    pub fn active_tenants(&self, now: Instant) -> Vec<TenantId> {
        self.lock().activity.tenants(now).collect()
    }

    /// Records the findings of one node, and returns the recent findings of all nodes.
    pub fn exchange(&self, findings: &Findings, now: Instant) -> Findings {
        let mut state = self.lock();
        for tenant in &findings.steady {
            state.steady.note(*tenant, now);
        }
        for tenant in &findings.delayed {
            state.delays.note(*tenant, now);
        }
        Findings {
            steady: state.steady.tenants_within(STEADY_FOR, now).collect(),
            delayed: state.delays.tenants_within(DELAY_LIFETIME, now).collect(),
        }
    }

    /// The sum of the current reports of a tenant.
    pub fn load(&self, tenant: TenantId, now: Instant) -> TenantLoad {
        let state = self.lock();
        let account = state.tenants.get(&tenant);
        let reports = || account.into_iter().flat_map(|it| it.current(now));
        let admitted =
            |rate: usize| reports().fold(0.0, |sum, it| sum + it.rates[rate].admitted_per_second);
        TenantLoad {
            requests_per_second: (0..SENT_BYTES).map(admitted).fold(0.0, f64::max),
            bytes_per_second: admitted(SENT_BYTES),
            connections: reports().map(|it| it.connections).sum(),
        }
    }
}

impl Account {
    fn current(&self, now: Instant) -> impl Iterator<Item = &Report> {
        let reports = self.reports.values();
        reports.filter_map(move |(report, expiry)| (now < *expiry).then_some(report))
    }

    fn is_idle(&self, now: Instant) -> bool {
        let mut buckets = self.buckets.iter().flatten();
        self.current(now).next().is_none() && buckets.all(|it| it.is_full(now))
    }
}

//! Admits the requests and connections of tenants on this node, and decides which tenants to report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::MutexGuard;
use std::time::Duration;

use hikyaku_metadata::{Limit, Limits, TenantId};
use hikyaku_tasks::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::local_bucket::LocalBucket;
use super::rates::{
    LimitExceeded, RATES, RateLimit, Report, RequestClass, SENT_BYTES, SLOW_REPORT_INTERVAL, Shares,
};

/// A tenant without connections is no longer reported after this long without a request.
const IDLE_AFTER: Duration = Duration::from_secs(5);

/// The local buckets of all tenants.
#[derive(Default)]
pub struct TenantLimiter {
    state: Mutex<State>,
    /// Notified when a tenant needs an early report.
    wake: Notify,
}

#[derive(Default)]
struct State {
    /// The active tenants, and idle ones until their buckets are full again.
    tenants: BTreeMap<TenantId, Entry>,
    active: BTreeSet<TenantId>,
    /// The tenants to report before the interval ends.
    early: BTreeSet<TenantId>,
}

struct Entry {
    buckets: [LocalBucket; RATES],
    is_active: bool,
    /// Whether the tenant had a limit on a rate or on connections at its last request.
    is_limited: bool,
    used_at: Instant,
    reported_at: Instant,
    reported_connections: u64,
    connections_elsewhere: u64,
}

impl TenantLimiter {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Admits a request of `bytes` bytes. A rejected request takes no tokens.
    pub fn admit_request(
        &self,
        tenant: TenantId,
        limits: &Limits,
        class: RequestClass,
        bytes: u64,
        now: Instant,
    ) -> Result<(), LimitExceeded> {
        let costs = [
            (class as usize, 1, Limit::RequestsPerSecond),
            (SENT_BYTES, bytes, Limit::BytesPerSecond),
        ];
        let costs = &costs[..if class == RequestClass::Send { 2 } else { 1 }];
        self.with_entry(tenant, limits, now, |Entry { buckets, .. }| {
            let admitted = costs.iter().try_for_each(|&(rate, cost, limit)| {
                let offered = buckets[rate].offer(cost, RateLimit::of(limits, rate), now);
                offered.map_err(|it| LimitExceeded {
                    limit,
                    value: it.per_second,
                })
            });
            if admitted.is_ok() {
                for &(rate, cost, _) in costs {
                    buckets[rate].take(cost);
                }
            }
            let is_early = costs.iter().any(|it| buckets[it.0].needs_early_report());
            (admitted, is_early)
        })
    }

    /// Counts an admitted request as so many more, which may leave its bucket in debt.
    pub fn charge_requests(
        &self,
        tenant: TenantId,
        limits: &Limits,
        class: RequestClass,
        requests: u64,
        now: Instant,
    ) {
        self.with_entry(tenant, limits, now, |entry| {
            let bucket = &mut entry.buckets[class as usize];
            bucket.charge(requests, now);
            ((), bucket.needs_early_report())
        });
    }

    /// Admits a new connection, with which the tenant has `open_here` on this node.
    pub fn admit_connection(
        &self,
        tenant: TenantId,
        limits: &Limits,
        open_here: u64,
        now: Instant,
    ) -> Result<(), LimitExceeded> {
        let limit = Limit::Connections;
        self.with_entry(tenant, limits, now, |entry| match limits.get(limit) {
            Some(value) if open_here + entry.connections_elsewhere > value => {
                (Err(LimitExceeded { limit, value }), false)
            }
            value => (Ok(()), value.is_some()),
        })
    }

    /// Marks a tenant as active and calls `admit`, which also returns whether to report the tenant early.
    fn with_entry<R>(
        &self,
        tenant: TenantId,
        limits: &Limits,
        now: Instant,
        admit: impl FnOnce(&mut Entry) -> (R, bool),
    ) -> R {
        let state = &mut *self.lock();
        let entry = state.tenants.entry(tenant);
        let entry = entry.or_insert_with(|| Entry::new(now));
        let was_active = std::mem::replace(&mut entry.is_active, true);
        if !was_active {
            entry.reported_at = now;
            state.active.insert(tenant);
        }
        let reported = [
            Limit::RequestsPerSecond,
            Limit::BytesPerSecond,
            Limit::Connections,
        ];
        entry.is_limited = reported.iter().any(|it| limits.get(*it).is_some());
        entry.used_at = now;
        let (result, is_early) = admit(entry);
        if (is_early || !was_active) && state.early.insert(tenant) {
            self.wake.notify_one();
        }
        result
    }

    /// Completes when a tenant has become active or needs an early report.
    pub async fn woken(&self) {
        self.wake.notified().await;
    }

    pub fn has_active_tenants(&self) -> bool {
        !self.lock().active.is_empty()
    }

    #[cfg(test)]
    pub(super) fn tenant_count(&self) -> usize {
        self.lock().tenants.len()
    }

    /// The early reports and, if the interval has ended, the periodic ones. The lock is held once to evict idle tenants, and
    /// then released between reports.
    pub fn take_reports(
        &self,
        is_periodic: bool,
        connections: impl Fn(TenantId) -> u64,
        now: Instant,
    ) -> Vec<Report> {
        let early = std::mem::take(&mut self.lock().early);
        let tenants = if is_periodic {
            let state = &mut *self.lock();
            let tenants = &mut state.tenants;
            tenants.retain(|_, entry| entry.is_active || !entry.deactivate(now));
            state.active.clone()
        } else {
            early.clone()
        };
        let report = |tenant| {
            let connections = connections(tenant);
            self.lock()
                .report(tenant, early.contains(&tenant), connections, now)
        };
        tenants.into_iter().filter_map(report).collect()
    }

    /// Applies the leader's response to a report.
    pub fn set_shares(&self, tenant: TenantId, shares: &Shares, now: Instant) {
        let mut state = self.lock();
        let Some(entry) = state.tenants.get_mut(&tenant).filter(|it| it.is_active) else {
            return;
        };
        entry.connections_elsewhere = shares.connections_elsewhere;
        for (bucket, share) in entry.buckets.iter_mut().zip(shares.rates) {
            if let Some(share) = share {
                bucket.set_share(share, now);
            }
        }
    }
}

impl State {
    /// The report of a tenant, if one is due. That of an idle tenant is its last.
    fn report(
        &mut self,
        tenant: TenantId,
        is_early: bool,
        connections: u64,
        now: Instant,
    ) -> Option<Report> {
        let entry = self.tenants.get_mut(&tenant)?;
        let window = now.saturating_duration_since(entry.reported_at);
        let is_in_use = now < entry.used_at + IDLE_AFTER;
        let needs_share =
            entry.is_limited && (is_in_use || connections != entry.reported_connections);
        if !is_early && !needs_share && window < SLOW_REPORT_INTERVAL {
            return None;
        }
        (entry.reported_at, entry.reported_connections) = (now, connections);
        let is_idle = !is_in_use && connections == 0;
        let is_new = is_idle && entry.deactivate(now);
        let rates = entry.buckets.each_mut().map(|it| it.report(window));
        if is_idle {
            self.active.remove(&tenant);
        }
        if is_new {
            self.tenants.remove(&tenant);
        }
        Some(Report {
            tenant,
            window,
            connections,
            rates,
        })
    }
}

impl Entry {
    fn new(now: Instant) -> Self {
        Self {
            buckets: std::array::from_fn(|_| LocalBucket::new(now)),
            is_active: false,
            is_limited: false,
            used_at: now,
            reported_at: now,
            reported_connections: 0,
            connections_elsewhere: 0,
        }
    }

    /// Returns whether the entry is as good as new.
    fn deactivate(&mut self, now: Instant) -> bool {
        (self.is_active, self.connections_elsewhere) = (false, 0);
        let are_full = self.buckets.each_mut().map(|it| it.deactivate(now));
        !are_full.contains(&false)
    }
}

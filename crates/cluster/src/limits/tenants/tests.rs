//! Three routers and a leader in simulated time.

use std::time::Duration;

use hikyaku_metadata::{Limit, Limits, TenantId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;

use super::ledger::Ledger;
use super::limiter::TenantLimiter;
use super::rates::{LimitExceeded, REPORT_INTERVAL, RequestClass, Shares, TenantLoad};
use super::reports::REPORT_SPACING;

const TENANT: TenantId = TenantId::DEFAULT;

/// The step of simulated time, and the round trip to the leader.
const STEP: Duration = Duration::from_millis(10);

struct Cluster {
    routers: [Router; 3],
    /// `None` while there is no leader.
    ledger: Option<Ledger>,
    limits: Limits,
    request_bytes: u64,
    now: Instant,
    random: StdRng,
    reports: usize,
    rejected: usize,
}

struct Router {
    limiter: TenantLimiter,
    connections: u64,
    periodic_at: Instant,
    reported_at: Instant,
    response: Option<Shares>,
}

impl Cluster {
    fn new(seed: u64, limits: &[(Limit, u64)]) -> Self {
        let (now, mut random) = (Instant::now(), StdRng::seed_from_u64(seed));
        let router = |_| Router {
            limiter: TenantLimiter::default(),
            connections: 0,
            periodic_at: now + REPORT_INTERVAL.mul_f64(random.random()),
            reported_at: now,
            response: None,
        };
        Self {
            routers: std::array::from_fn(router),
            ledger: Some(Ledger::default()),
            limits: limits.iter().copied().collect(),
            request_bytes: 100,
            now,
            random,
            reports: 0,
            rejected: 0,
        }
    }

    fn request(&self, router: usize, class: RequestClass) -> Result<(), LimitExceeded> {
        let limiter = &self.routers[router].limiter;
        limiter.admit_request(TENANT, &self.limits, class, self.request_bytes, self.now)
    }

    fn connect(&mut self, router: usize) -> bool {
        let router = &mut self.routers[router];
        let (limiter, open) = (&router.limiter, router.connections + 1);
        let admitted = limiter.admit_connection(TENANT, &self.limits, open, self.now);
        router.connections += u64::from(admitted.is_ok());
        admitted.is_ok()
    }

    /// Offers each router sends at a rate per second. Returns how many each admitted.
    fn run(&mut self, seconds: u32, rates: [f64; 3]) -> [f64; 3] {
        let mut admitted = [0.0; 3];
        let end = self.now + Duration::from_secs(seconds.into());
        while self.now < end {
            self.now += STEP;
            for (router, rate) in rates.into_iter().enumerate() {
                let count = rate * STEP.as_secs_f64() + self.random.random::<f64>();
                for _ in 0..count as usize {
                    match self.request(router, RequestClass::Send) {
                        Ok(()) => admitted[router] += 1.0,
                        Err(_) => self.rejected += 1,
                    }
                }
                self.exchange(router);
            }
        }
        admitted
    }

    fn total(&mut self, seconds: u32, rates: [f64; 3]) -> f64 {
        self.run(seconds, rates).iter().sum()
    }

    fn exchange(&mut self, number: usize) {
        let (router, now) = (&mut self.routers[number], self.now);
        if let Some(shares) = router.response.take() {
            router.limiter.set_shares(TENANT, &shares, now);
        }
        if now < router.reported_at + REPORT_SPACING {
            return;
        }
        let is_periodic = now >= router.periodic_at;
        if is_periodic {
            router.periodic_at = now + REPORT_INTERVAL;
        }
        let connections = |_| router.connections;
        for report in router.limiter.take_reports(is_periodic, connections, now) {
            let ledger = self.ledger.as_ref();
            router.response = ledger.map(|it| it.record(number as u64, &report, &self.limits, now));
            router.reported_at = now;
            self.reports += 1;
        }
    }

    /// Divides a rate unevenly; some routers may get nothing.
    fn uneven(&mut self, total: f64) -> [f64; 3] {
        let mut weights = [0; 3].map(|_| [0.0, 1.0, 10.0][self.random.random_range(0..3)]);
        weights[self.random.random_range(0..3)] += 10.0;
        weights.map(|it| total * it / weights.iter().sum::<f64>())
    }

    fn load(&self) -> TenantLoad {
        self.ledger.as_ref().unwrap().load(TENANT, self.now)
    }
}

#[track_caller]
fn assert_within_a_tenth(actual: f64, expected: f64) {
    let is_close = (actual - expected).abs() <= expected / 10.0;
    assert!(is_close, "{actual} instead of {expected}");
}

#[test]
fn uneven_and_shifting_overload_gets_the_limit() {
    for seed in 0..24 {
        let (rate, burst) = [(200, 200), (200, 20), (200, 1_000), (2, 2)][seed as usize % 4];
        let limits = [
            (Limit::RequestsPerSecond, rate),
            (Limit::RequestBurst, burst),
        ];
        let (mut cluster, rate, burst) = (Cluster::new(seed, &limits), rate as f64, burst as f64);
        let (mut admitted, mut allowed) = (0.0, 0.0);
        for _ in 0..10 {
            let overload = cluster.random.random_range(1.5..8.0);
            let rates = cluster.uneven(rate * overload);
            admitted += cluster.total(3, rates);
            allowed += rate * 3.0;
            let most = allowed + 3.0 * burst + rate;
            assert!(admitted <= most, "seed {seed}: {admitted} of {most}");
        }
        assert!(admitted >= 0.9 * allowed, "seed {seed}: {admitted}");
        assert!(admitted <= 1.1 * allowed + burst, "seed {seed}: {admitted}");
    }
}

#[test]
fn a_tenant_below_its_limit_is_never_rejected_wherever_its_load_moves() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(seed, &[(Limit::RequestsPerSecond, 200)]);
        for seconds in [1, 3, 1, 8, 2, 1] {
            let rates = cluster.uneven(190.0);
            cluster.run(seconds, rates);
        }
        assert_eq!(cluster.rejected, 0, "seed {seed}");
    }
}

#[test]
fn a_flood_on_one_router_leaves_the_others_their_demand() {
    let mut cluster = Cluster::new(1, &[(Limit::RequestsPerSecond, 300)]);
    let rates = [3_000.0, 60.0, 30.0];
    cluster.run(2, rates);
    let admitted = cluster.run(10, rates);
    for (admitted, expected) in admitted.into_iter().zip([2_100.0, 600.0, 300.0]) {
        assert_within_a_tenth(admitted, expected);
    }
    assert_within_a_tenth(cluster.load().requests_per_second, 300.0);
    assert_within_a_tenth(cluster.load().bytes_per_second, 30_000.0);
}

#[test]
fn a_change_applies_within_two_seconds() {
    let mut cluster = Cluster::new(1, &[]);
    let rates = [3_000.0, 1_000.0, 100.0];
    assert_within_a_tenth(cluster.total(2, rates), 8_200.0);
    for limit in [100, 1_000, 20] {
        cluster.limits.set(Limit::RequestsPerSecond, Some(limit));
        cluster.run(2, rates);
        assert_within_a_tenth(cluster.total(3, rates), 3.0 * limit as f64);
    }
    cluster.limits = Limits::default();
    assert_within_a_tenth(cluster.total(1, rates), 4_100.0);
}

#[test]
fn routers_keep_their_shares_during_a_failover() {
    let mut cluster = Cluster::new(1, &[(Limit::RequestsPerSecond, 200)]);
    let rates = [1_000.0, 300.0, 20.0];
    cluster.run(3, rates);
    cluster.ledger = None;
    assert_within_a_tenth(cluster.total(10, rates), 2_000.0);
    cluster.ledger = Some(Ledger::default());
    assert_within_a_tenth(cluster.total(20, rates), 4_000.0);
}

#[test]
fn requests_larger_than_the_burst_get_the_byte_rate() {
    let mut cluster = Cluster::new(1, &[(Limit::BytesPerSecond, 1_000)]);
    cluster.request_bytes = 3_000;
    assert_within_a_tenth(cluster.total(180, [20.0, 5.0, 1.0]), 60.0);
}

#[test]
fn a_burst_of_one_admits_occasional_requests_at_any_rate() {
    for rate in 1..50 {
        let limits = [(Limit::RequestsPerSecond, rate), (Limit::RequestBurst, 1)];
        let mut cluster = Cluster::new(rate, &limits);
        for _ in 0..3 {
            assert_eq!(cluster.request(0, RequestClass::Send), Ok(()), "{rate}");
            cluster.run(2, [0.0; 3]);
        }
    }
}

#[test]
fn each_class_of_requests_has_its_own_bucket() {
    use RequestClass::{Other, Receive, Send, Settle};
    let cluster = Cluster::new(1, &[(Limit::RequestsPerSecond, 5)]);
    for class in [Send, Receive, Settle, Other] {
        let admitted = (0..100).filter(|_| cluster.request(0, class).is_ok());
        assert_eq!(admitted.count(), 5, "{class:?}");
    }
}

#[test]
fn an_idle_tenant_is_not_reported_and_keeps_its_debt() {
    let mut cluster = Cluster::new(1, &[(Limit::BytesPerSecond, 1)]);
    assert_eq!(cluster.request(0, RequestClass::Send), Ok(()));
    cluster.run(10, [0.0; 3]);
    assert!(!cluster.routers[0].limiter.has_active_tenants());
    assert_eq!(cluster.load(), TenantLoad::default());
    let reports = cluster.reports;
    cluster.run(60, [0.0; 3]);
    assert_eq!(cluster.reports, reports);
    assert!(cluster.request(0, RequestClass::Send).is_err());
    cluster.run(31, [0.0; 3]);
    assert_eq!(cluster.request(0, RequestClass::Send), Ok(()));
}

#[test]
fn connections_count_across_routers_until_they_close() {
    let mut cluster = Cluster::new(1, &[(Limit::Connections, 3)]);
    assert!(cluster.connect(0) && cluster.connect(0) && cluster.connect(1));
    cluster.run(60, [0.0; 3]);
    assert_eq!(cluster.load().connections, 3);
    assert!(!cluster.connect(0) && !cluster.connect(1));
    cluster.routers[0].connections = 0;
    cluster.run(2, [0.0; 3]);
    assert!(cluster.connect(1) && cluster.connect(1) && !cluster.connect(1));
}

#[test]
fn an_idle_tenant_is_evicted_once_its_debt_is_repaid() {
    let (limiter, start) = (TenantLimiter::default(), Instant::now());
    let limits = [(Limit::BytesPerSecond, 1_000)].into_iter().collect();
    let admitted = limiter.admit_request(TENANT, &limits, RequestClass::Send, 100_000, start);
    assert!(admitted.is_ok());
    for (seconds, tenant_count) in [(30, 1), (60, 1), (200, 0)] {
        limiter.take_reports(true, |_| 0, start + Duration::from_secs(seconds));
        assert_eq!(limiter.tenant_count(), tenant_count, "after {seconds} s");
    }
}

use std::collections::VecDeque;

use super::{BYTES_PER_COST, CREDIT_MAX, Entitlement, Grant, SWEEP_MIN, Scheduler, TenantId, Work};

const SMALL: Work = Work::Other { bytes: 0 };
const LARGE: Work = Work::Other { bytes: 1 << 20 };

fn tenant(number: usize) -> TenantId {
    TenantId::parse(&format!("{number:012}")).unwrap()
}

/// A server that completes requests in the order in which they start.
struct Server {
    scheduler: Scheduler<()>,
    running: VecDeque<Grant>,
}

impl Server {
    fn new() -> Self {
        Self {
            scheduler: Scheduler::new(1),
            running: VecDeque::new(),
        }
    }

    /// Returns the tickets of the requests that were enqueued.
    fn submit(&mut self, tenant: TenantId, weight: u32, work: Work, count: usize) -> Vec<u64> {
        let entitlement = Entitlement {
            weight,
            is_wide: false,
        };
        let mut tickets = Vec::new();
        for _ in 0..count {
            match self.scheduler.try_start(tenant, entitlement, work) {
                Some(grant) => self.running.push_back(grant),
                None => tickets.push(self.scheduler.enqueue(tenant, work, ())),
            }
            self.dispatch();
        }
        tickets
    }

    fn dispatch(&mut self) {
        while let Some(((), grant)) = self.scheduler.start_next() {
            self.running.push_back(grant);
        }
    }

    /// Completes the oldest request. A receive has a response of 1 MiB.
    fn complete(&mut self) -> (TenantId, Work) {
        let grant = self.running.pop_front().unwrap();
        let (tenant, work) = (grant.tenant, grant.work);
        self.scheduler.release(grant);
        let bytes = if work == Work::Receive { 1 << 20 } else { 0 };
        self.scheduler.charge_response(tenant, work, bytes);
        self.dispatch();
        (tenant, work)
    }

    fn running_of(&self, tenant: TenantId) -> usize {
        self.running.iter().filter(|it| it.tenant == tenant).count()
    }
}

/// The ratio of the completed requests of two tenants with these weights, each with 64 clients that never pause.
fn ratio(tenants: [(u32, Work); 2]) -> f64 {
    let mut server = Server::new();
    for (number, (weight, work)) in tenants.into_iter().enumerate() {
        server.submit(tenant(number), weight, work, 64);
    }
    let mut completed = [0_u32; 2];
    for step in 0..20_000 {
        let (id, work) = server.complete();
        let number = usize::from(id == tenant(1));
        // The first requests start before any cost is known.
        completed[number] += u32::from(step >= 5_000);
        server.submit(id, tenants[number].0, work, 1);
    }
    f64::from(completed[0]) / f64::from(completed[1])
}

#[test]
fn saturating_tenants_share_the_cost_by_weight() {
    let large_cost = (1 + (1 << 20) / BYTES_PER_COST) as f64;
    for (tenants, expected) in [
        ([(3, SMALL), (1, SMALL)], 3.0),
        ([(3, LARGE), (1, LARGE)], 3.0),
        ([(3, Work::Receive), (1, Work::Receive)], 3.0),
        ([(1, SMALL), (1, LARGE)], large_cost),
        ([(1, SMALL), (1, Work::Receive)], large_cost),
    ] {
        let found = ratio(tenants);
        assert!(
            (found / expected - 1.0).abs() < 0.03,
            "{tenants:?}: {found}"
        );
    }
}

#[test]
fn a_small_request_of_a_quiet_tenant_does_not_wait() {
    for flood in [SMALL, LARGE, Work::Receive, Work::MetadataWrite] {
        let mut server = Server::new();
        server.submit(tenant(1), 1, flood, 500);
        let enqueued = server.submit(tenant(2), 1, SMALL, 1);
        assert!(enqueued.is_empty(), "{flood:?}");
    }
}

#[test]
fn a_quiet_tenant_does_not_wait_when_a_burst_follows_its_last_request() {
    for burst in [SMALL, Work::Other { bytes: 250_000 }] {
        let mut server = Server::new();
        for _ in 0..100 {
            server.submit(tenant(2), 1, SMALL, 1);
            server.complete();
        }

        server.submit(tenant(1), 1, burst, 100);

        let enqueued = server.submit(tenant(2), 1, SMALL, 4);
        assert!(enqueued.is_empty(), "{burst:?}");
    }
}

#[test]
fn quiet_tenants_overtake_a_tenant_without_slots_only_with_their_credit() {
    const QUIET_TENANTS: usize = 40;
    let mut server = Server::new();
    for number in 1..=QUIET_TENANTS {
        server.submit(tenant(number), 1, SMALL, 1);
    }
    server.submit(tenant(0), 1, LARGE, 1);

    let mut completed_earlier = 0;
    while let (quiet, SMALL) = server.complete() {
        completed_earlier += 1;
        assert!(completed_earlier <= QUIET_TENANTS * (CREDIT_MAX as usize + 1));
        server.submit(quiet, 1, SMALL, 1);
    }
}

#[test]
fn a_large_request_of_a_quiet_tenant_is_the_next_to_start() {
    for flood in [SMALL, LARGE] {
        let mut server = Server::new();
        server.submit(tenant(1), 1, flood, 500);
        let in_progress = server.running.len();
        server.submit(tenant(2), 1, LARGE, 1);
        let ahead = (0..).take_while(|_| server.complete().0 == tenant(1));
        assert_eq!(ahead.count(), in_progress, "{flood:?}");
    }
}

#[test]
fn a_flood_of_expensive_requests_runs_one_at_a_time() {
    for flood in [LARGE, Work::Receive, Work::MetadataWrite] {
        let mut server = Server::new();
        server.submit(tenant(1), 1, flood, 100);
        for _ in 0..50 {
            server.complete();
        }
        assert_eq!(server.running_of(tenant(1)), 1, "{flood:?}");
    }
}

#[test]
fn metadata_writes_of_different_tenants_run_concurrently() {
    let mut server = Server::new();
    server.submit(tenant(1), 1, Work::MetadataWrite, 9);
    server.submit(tenant(2), 1, Work::MetadataWrite, 9);
    assert_eq!([1, 2].map(|it| server.running_of(tenant(it))), [1, 1]);
}

#[test]
fn quiet_tenants_together_are_bounded() {
    let mut server = Server::new();
    for number in 0..500 {
        server.submit(tenant(number), 1, SMALL, 1);
    }
    assert_eq!(server.running.len() as u64, server.scheduler.slots().1);
}

#[test]
fn cancelled_requests_leave_nothing_behind() {
    let mut server = Server::new();
    for (number, work) in [SMALL, LARGE, Work::MetadataWrite].into_iter().enumerate() {
        for ticket in server.submit(tenant(number), 1, work, 50) {
            server.scheduler.cancel(tenant(number), ticket);
        }
    }
    for _ in 0..server.running.len() {
        server.complete();
    }
    assert!(server.running.is_empty() && server.scheduler.ready.is_empty());
    assert_eq!(server.scheduler.used_slots, 0);
}

#[test]
fn idle_tenants_are_forgotten() {
    let mut server = Server::new();
    for number in 0..3 * SWEEP_MIN {
        server.submit(tenant(number), 1, SMALL, 1);
        server.complete();
    }
    assert!(server.scheduler.flows.len() <= SWEEP_MIN);
}

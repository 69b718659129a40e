//! Idle connections. They expire when the pool is next used, so it needs no timer.

use std::collections::{BTreeMap, VecDeque};
use std::sync::MutexGuard;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_net::HttpConnection;
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use crate::webhooks::claim::Claim;
use crate::webhooks::endpoint::Origin;

/// The idle connections to all origins, oldest first.
pub(super) struct Pool {
    idle: Mutex<VecDeque<Idle>>,
    capacity: usize,
}

struct Idle {
    /// Who used it last.
    tenant: TenantId,
    origin: Origin,
    connection: HttpConnection,
    since: Instant,
}

/// Below the time after which NAT gateways and load balancers silently drop a connection.
const MAX_IDLE_TIME: Duration = Duration::from_secs(30);

impl Pool {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            idle: Mutex::default(),
            capacity,
        }
    }

    /// Takes the most recently used connection to `origin`.
    pub(super) fn take(&self, origin: &Origin) -> Option<HttpConnection> {
        let mut idle = self.unexpired();
        let position = idle.iter().rposition(|it| it.origin == *origin)?;
        idle.remove(position).map(|it| it.connection)
    }

    /// Keeps a connection. A full pool closes the oldest of the tenant that has most.
    pub(super) fn put(&self, claim: &Claim, connection: HttpConnection) {
        let mut idle = self.unexpired();
        idle.push_back(Idle {
            tenant: claim.tenant,
            origin: claim.origin.clone(),
            connection,
            since: Instant::now(),
        });
        if idle.len() <= self.capacity {
            return;
        }
        let mut counts = BTreeMap::<TenantId, usize>::new();
        for entry in idle.iter() {
            *counts.entry(entry.tenant).or_default() += 1;
        }
        let most = counts.values().max();
        let oldest = idle
            .iter()
            .position(|entry| counts.get(&entry.tenant) == most);
        idle.remove(oldest.expect("the pool is not empty"));
    }

    fn unexpired(&self) -> MutexGuard<'_, VecDeque<Idle>> {
        let mut idle = self.idle.lock();
        let now = Instant::now();
        idle.retain(|it| now.duration_since(it.since) < MAX_IDLE_TIME);
        idle
    }
}

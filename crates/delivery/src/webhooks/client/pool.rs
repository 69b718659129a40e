//! Idle connections. They expire when the pool is next used, so it needs no timer.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hikyaku_net::HttpConnection;
use tokio::time::Instant;

use crate::webhooks::endpoint::Origin;

/// The idle connections to all origins, oldest first.
#[derive(Default)]
pub(super) struct Pool(Mutex<VecDeque<Idle>>);

struct Idle {
    origin: Origin,
    connection: HttpConnection,
    since: Instant,
}

/// Bounds the file descriptors and buffers that the pool holds.
const MAX_IDLE_CONNECTIONS: usize = 64;

/// Below the time after which NAT gateways and load balancers silently drop a connection.
const MAX_IDLE_TIME: Duration = Duration::from_secs(30);

impl Pool {
    /// Takes the most recently used connection to `origin`.
    pub(super) fn take(&self, origin: &Origin) -> Option<HttpConnection> {
        let mut idle = self.unexpired();
        let position = idle.iter().rposition(|it| it.origin == *origin)?;
        idle.remove(position).map(|it| it.connection)
    }

    /// Keeps a connection; a full pool closes its oldest.
    pub(super) fn put(&self, origin: &Origin, connection: HttpConnection) {
        let mut idle = self.unexpired();
        if idle.len() == MAX_IDLE_CONNECTIONS {
            idle.pop_front();
        }
        idle.push_back(Idle {
            origin: origin.clone(),
            connection,
            since: Instant::now(),
        });
    }

    fn unexpired(&self) -> MutexGuard<'_, VecDeque<Idle>> {
        let mut idle = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        idle.retain(|it| now.duration_since(it.since) < MAX_IDLE_TIME);
        idle
    }
}

//! What this process has seen of ticks, for the metrics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{AfterTick, EmitError};
use tokio::time::Instant;

/// How long a tenant counts as full after a tick was held back; longer than the pause between attempts.
const FULL_FOR: Duration = Duration::from_secs(15);

/// See the module.
#[derive(Default)]
pub struct Firing {
    pub fired: AtomicU64,
    pub postponed: AtomicU64,
    /// When a limit of each tenant last held a tick back.
    full_at: Mutex<BTreeMap<TenantId, Instant>>,
}

impl Firing {
    /// Counts the outcome of a tick.
    pub fn count(&self, then: &AfterTick, result: &Result<(), EmitError>) {
        let counter = match (then, result) {
            (AfterTick::Postpone { .. }, Ok(())) | (_, Err(EmitError::BacklogFull(_))) => {
                &self.postponed
            }
            (AfterTick::Reschedule { .. }, _) => return,
            (_, Ok(())) => &self.fired,
            (_, Err(EmitError::Stale | EmitError::Early | EmitError::Repeated)) => return,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// Records that a tenant's ticks wait for its own storage limit.
    pub fn note_full(&self, tenant: TenantId) {
        let mut full_at = self.full_at();
        if full_at.insert(tenant, Instant::now()).is_none() {
            full_at.retain(|_, at| at.elapsed() < FULL_FOR);
        }
    }

    /// Whether that was recorded recently.
    pub fn is_full(&self, tenant: TenantId) -> bool {
        self.full_at()
            .get(&tenant)
            .is_some_and(|at| at.elapsed() < FULL_FOR)
    }

    fn full_at(&self) -> MutexGuard<'_, BTreeMap<TenantId, Instant>> {
        self.full_at.lock().expect("no panic under this lock")
    }
}

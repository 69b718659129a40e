//! Bounds the long computations of one kind that run at once: signatures, or filters on large messages. Each runs on a
//! thread outside the runtime, so a flood of publishes would otherwise starve Raft.
//!
//! No tenant has more requests in line than there are slots, so tenants take turns.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use hikyaku_metadata::TenantId;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// One slot for each thread of the runtime.
#[derive(Default)]
pub struct CpuSlots {
    shared: OnceLock<Arc<Semaphore>>,
    /// The tenants that have a request in line, or had one lately.
    tenants: Mutex<HashMap<TenantId, Arc<Semaphore>>>,
}

/// The right to compute, until it is dropped.
pub struct CpuSlot {
    _permits: [OwnedSemaphorePermit; 2],
}

impl CpuSlots {
    /// Waits for a slot.
    pub async fn take(&self, tenant: TenantId) -> CpuSlot {
        let slots = || Arc::new(Semaphore::new(Handle::current().metrics().num_workers()));
        let own = {
            let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
            if !tenants.contains_key(&tenant) {
                tenants.retain(|_, it| Arc::strong_count(it) > 1);
            }
            Arc::clone(tenants.entry(tenant).or_insert_with(slots))
        };
        let own = own.acquire_owned().await;
        let shared = Arc::clone(self.shared.get_or_init(slots))
            .acquire_owned()
            .await;
        CpuSlot {
            _permits: [own, shared].map(|it| it.expect("the semaphores are never closed")),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn a_tenant_does_not_wait_for_the_whole_line_of_another() {
        let (slots, order) = (CpuSlots::default(), Mutex::new(Vec::new()));
        let (busy, quiet) = (TenantId::DEFAULT, TenantId::from_random(1));
        let sign = async |tenant| {
            let _slot = slots.take(tenant).await;
            tokio::task::yield_now().await;
            order.lock().unwrap().push(tenant);
        };
        join_all([busy, busy, busy, busy, quiet].map(sign)).await;
        assert_eq!(*order.lock().unwrap(), [busy, quiet, busy, busy, busy]);
    }
}

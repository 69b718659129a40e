//! Keeps concurrent creations on this node within a tenant's limit. They run side by side while there is room for all, and
//! one at a time near the limit.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A creation that runs alone takes all of its tenant's permits.
const PERMITS: u32 = 1 << 20;

/// The creations in progress.
#[derive(Default)]
pub struct Creations(Mutex<BTreeMap<TenantId, Arc<Semaphore>>>);

/// An admitted creation, which is in progress until this is dropped.
#[derive(Debug)]
pub struct Creation {
    _permit: OwnedSemaphorePermit,
}

impl Creations {
    /// Admits a creation if the tenant has fewer than `limit`. `count` has to include all completed ones.
    pub async fn admit<F: Future<Output = u64>>(
        &self,
        tenant: TenantId,
        limit: u64,
        count: impl Fn() -> F,
    ) -> Option<Creation> {
        let semaphore = {
            let mut tenants = self.0.lock();
            tenants.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
            Arc::clone(
                tenants
                    .entry(tenant)
                    .or_insert_with(|| Arc::new(Semaphore::new(PERMITS as usize))),
            )
        };
        for permits in [1, PERMITS] {
            let _permit = Arc::clone(&semaphore)
                .acquire_many_owned(permits)
                .await
                .ok()?;
            let others =
                ((PERMITS - permits) as usize).saturating_sub(semaphore.available_permits());
            match count().await {
                count if count >= limit => break,
                count if count + (others as u64) < limit => return Some(Creation { _permit }),
                _ => {}
            }
        }
        None
    }
}

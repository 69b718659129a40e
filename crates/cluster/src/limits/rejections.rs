//! Counts what this node rejected because of a tenant's limits.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Mutex;

use hikyaku_metadata::{Limit, TenantId};
use tokio::time::Instant;

/// Rejections since the start, with at most one entry per tenant and limit.
#[derive(Default)]
pub struct LimitRejections(Mutex<BTreeMap<(TenantId, Limit), (u64, Instant)>>);

impl LimitRejections {
    /// Counts a rejected request or batch entry.
    pub fn count(&self, tenant: TenantId, limit: Limit) {
        let now = Instant::now();
        let mut counts = self.0.lock().expect("no panic under this lock");
        let (count, last_at) = counts.entry((tenant, limit)).or_insert((0, now));
        (*count, *last_at) = (*count + 1, now);
    }

    /// All counts, starting with the one that increased last.
    pub fn latest_first(&self) -> Vec<(TenantId, Limit, u64)> {
        let counts = self.0.lock().expect("no panic under this lock").clone();
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_by_key(|(_, (_, last_at))| Reverse(*last_at));
        let counts = counts.into_iter();
        counts
            .map(|((tenant, limit), (count, _))| (tenant, limit, count))
            .collect()
    }
}

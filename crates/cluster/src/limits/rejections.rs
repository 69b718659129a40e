//! Counts what this node rejected because of a tenant's limits.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use hikyaku_metadata::{Limit, TenantId};
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

/// With more counts, about half are evicted: those that increased longest ago, such as those of deleted tenants.
const COUNTS_MAX: usize = 100_000;

/// Counts of rejections, with at most one entry per tenant and limit.
#[derive(Default)]
pub struct LimitRejections(Mutex<BTreeMap<(TenantId, Limit), (u64, Instant)>>);

impl LimitRejections {
    /// Counts a rejected request or batch entry.
    pub fn count(&self, tenant: TenantId, limit: Limit) {
        let now = Instant::now();
        let mut counts = self.0.lock();
        let (count, last_at) = counts.entry((tenant, limit)).or_insert((0, now));
        (*count, *last_at) = (*count + 1, now);
        if counts.len() > COUNTS_MAX {
            let times = counts.iter().map(|(key, (_, last_at))| (*last_at, *key));
            let mut times: Vec<_> = times.collect();
            let (_, &mut median, _) = times.select_nth_unstable(COUNTS_MAX / 2);
            counts.retain(|key, (_, last_at)| (*last_at, *key) > median);
        }
    }

    /// All counts, starting with the one that increased last.
    pub fn latest_first(&self) -> Vec<(TenantId, Limit, u64)> {
        let counts = self.0.lock().clone();
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_by_key(|(_, (_, last_at))| Reverse(*last_at));
        let counts = counts.into_iter();
        counts
            .map(|((tenant, limit), (count, _))| (tenant, limit, count))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_counts_that_increased_longest_ago_are_evicted() {
        let tenant = |number| TenantId::from_number(number as u64).unwrap();
        let rejections = LimitRejections::default();
        (0..COUNTS_MAX).for_each(|number| rejections.count(tenant(number), Limit::Queues));
        tokio::time::advance(std::time::Duration::from_secs(1)).await;
        rejections.count(tenant(0), Limit::Queues);
        rejections.count(tenant(COUNTS_MAX), Limit::Queues);

        let counts = rejections.latest_first();
        assert_eq!(counts.len(), COUNTS_MAX / 2);
        assert_eq!(counts[0], (tenant(0), Limit::Queues, 2));
    }
}

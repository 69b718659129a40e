//! Spares the inherited backlog of a tenant that is working it off.
//!
//! Progress is a new minimum of its inherited bytes. Deliveries alone are not enough: a tenant could consume one message
//! now and then, and inherit any amount meanwhile.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use tokio::time::Instant;

/// After this long without an excess, a tenant gets a new grace period.
const FORGET_AFTER: Duration = Duration::from_secs(10);

/// The tenants that were recently full and had inherited more than their limit.
#[derive(Default)]
pub(super) struct GracePeriods(Mutex<BTreeMap<TenantId, Progress>>);

struct Progress {
    lowest_bytes: u64,
    lowest_at: Instant,
    seen_at: Instant,
}

impl GracePeriods {
    /// Records the inherited bytes of such a tenant, and returns whether its grace period has ended.
    pub fn has_ended(
        &self,
        tenant: TenantId,
        inherited_bytes: u64,
        period: Duration,
        now: Instant,
    ) -> bool {
        let mut tenants = self.0.lock().expect("no panic under this lock");
        tenants.retain(|_, progress| now < progress.seen_at + FORGET_AFTER);
        let progress = tenants.entry(tenant).or_insert(Progress {
            lowest_bytes: inherited_bytes,
            lowest_at: now,
            seen_at: now,
        });
        if inherited_bytes < progress.lowest_bytes {
            (progress.lowest_bytes, progress.lowest_at) = (inherited_bytes, now);
        }
        progress.seen_at = now;
        now - progress.lowest_at >= period
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_minimum_or_a_time_without_excess_renews_the_period() {
        let (periods, start) = (GracePeriods::default(), Instant::now());
        for (seconds, bytes, has_ended) in [
            (0, 50, false),
            (9, 49, false),
            (18, 90, false),
            (19, 89, true),
            (29, 99, false),
        ] {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(
                periods.has_ended(TenantId::NONE, bytes, Duration::from_secs(10), now),
                has_ended,
                "{seconds}"
            );
        }
    }
}

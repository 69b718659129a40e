//! `limits.tenant_requests_per_second`: a limit on each tenant's requests to this node.
//!
//! It is a token bucket for one second of requests, kept as one time for each tenant (the generic cell rate
//! algorithm): every request moves this time on by the interval between two requests, and one that would move it
//! more than a second ahead of the clock is refused.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

/// The size of the bucket: a tenant may make this much time's worth of requests at once.
const BURST: Duration = Duration::from_secs(1);

/// How often the entries of tenants whose buckets are full are removed.
const EVICTION_INTERVAL: Duration = Duration::from_secs(60);

/// The rates of the tenants that made requests recently.
pub(crate) struct RequestRates {
    /// `None` without a limit.
    per_second: Option<NonZeroU32>,
    buckets: Mutex<Buckets>,
}

#[derive(Default)]
struct Buckets {
    /// When the requests so far would end at the highest rate.
    in_time: HashMap<TenantId, Instant>,
    next_eviction: Option<Instant>,
}

impl Buckets {
    fn of(&mut self, tenant: TenantId, now: Instant) -> &mut Instant {
        if self.next_eviction.is_none_or(|at| at <= now) {
            self.next_eviction = Some(now + EVICTION_INTERVAL);
            self.in_time.retain(|_, in_time| *in_time > now);
        }
        self.in_time.entry(tenant).or_insert(now)
    }
}

/// A tenant makes more requests than it may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TooManyRequests {
    pub(crate) per_second: u32,
}

impl RequestRates {
    /// A limit of requests per second for each tenant; `None` for no limit.
    pub(crate) fn new(per_second: Option<NonZeroU32>) -> Self {
        Self {
            per_second,
            buckets: Mutex::default(),
        }
    }

    /// Counts a request of a tenant. One that exceeds the rate is refused and not counted.
    pub(crate) fn count(&self, tenant: TenantId, now: Instant) -> Result<(), TooManyRequests> {
        let Some(per_second) = self.per_second.map(NonZeroU32::get) else {
            return Ok(());
        };
        let spacing = Duration::from_secs(1) / per_second;
        let mut buckets = self.buckets.lock();
        let in_time = buckets.of(tenant, now);
        let next = (*in_time).max(now) + spacing;
        if next > now + BURST {
            return Err(TooManyRequests { per_second });
        }
        *in_time = next;
        Ok(())
    }

    /// Counts an admitted request as so many more, even beyond the burst.
    pub(crate) fn charge(&self, tenant: TenantId, requests: u64, now: Instant) {
        if let Some(per_second) = self.per_second {
            let mut buckets = self.buckets.lock();
            let in_time = buckets.of(tenant, now);
            *in_time = (*in_time).max(now) + Duration::from_secs(requests) / per_second.get();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Instant, NonZeroU32, RequestRates, TenantId, TooManyRequests};

    fn tenant(digit: u8) -> TenantId {
        TenantId::parse(&format!("{digit:012}")).unwrap()
    }

    #[test]
    fn a_second_is_ahead_and_then_one_by_one() {
        let request_rates = RequestRates::new(NonZeroU32::new(10));
        let start = Instant::now();
        let too_many = Err(TooManyRequests { per_second: 10 });
        for _ in 0..10 {
            assert_eq!(request_rates.count(tenant(1), start), Ok(()));
        }
        assert_eq!(request_rates.count(tenant(1), start), too_many);
        assert_eq!(request_rates.count(tenant(2), start), Ok(()));
        let later = start + Duration::from_millis(100);
        assert_eq!(request_rates.count(tenant(1), later), Ok(()));
        assert_eq!(request_rates.count(tenant(1), later), too_many);
    }

    #[test]
    fn ten_times_the_rate_gets_the_rate() {
        let request_rates = RequestRates::new(NonZeroU32::new(50));
        let start = Instant::now();
        let at = |step: u32| start + Duration::from_millis(2) * step;
        let taken = (0..5_000).filter(|step| request_rates.count(tenant(1), at(*step)).is_ok());
        // Ten seconds, and the second ahead.
        assert!((545..=551).contains(&taken.count()));
    }

    #[test]
    fn only_tenants_with_a_full_bucket_are_evicted() {
        let request_rates = RequestRates::new(NonZeroU32::new(1));
        let start = Instant::now();
        request_rates.charge(tenant(1), 1, start);
        request_rates.charge(tenant(2), 3_600, start);
        let later = start + super::EVICTION_INTERVAL;
        assert!(request_rates.count(tenant(2), later).is_err());
        assert_eq!(request_rates.buckets.lock().in_time.len(), 1);
    }

    #[test]
    fn without_a_limit_nothing_is_refused() {
        let request_rates = RequestRates::new(None);
        let now = Instant::now();
        assert!((0..10_000).all(|_| request_rates.count(tenant(1), now).is_ok()));
    }
}

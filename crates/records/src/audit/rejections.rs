//! Limits the rate at which each caller's rejected requests are recorded.
//!
//! It is a token bucket, kept as the time at which it is full again.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// What one KiB of a record takes from the bucket.
const COST_PER_KIB: Duration = Duration::from_secs(1);

/// The size of the bucket.
const BURST: Duration = Duration::from_secs(300);

/// The buckets that are not full.
pub(super) struct RejectionRates<K> {
    full_at: BTreeMap<K, Instant>,
    /// The number of buckets at which the full ones are removed.
    prune_at: usize,
}

impl<K> Default for RejectionRates<K> {
    fn default() -> Self {
        Self {
            full_at: BTreeMap::new(),
            prune_at: 0,
        }
    }
}

impl<K: Ord> RejectionRates<K> {
    pub(super) fn is_exhausted(&self, key: &K, now: Instant) -> bool {
        self.full_at.get(key).is_some_and(|at| *at >= now + BURST)
    }

    pub(super) fn charge(&mut self, key: K, bytes: usize, now: Instant) {
        if self.full_at.len() >= self.prune_at {
            self.full_at.retain(|_, at| *at > now);
            self.prune_at = self.full_at.len() * 2 + 1;
        }
        let full_at = self.full_at.entry(key).or_insert(now);
        *full_at = (*full_at).max(now) + COST_PER_KIB * bytes.div_ceil(1_024) as u32;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_gets_the_burst_and_the_rate_and_leaves_others_theirs() {
        let (mut rates, start) = (RejectionRates::default(), Instant::now());
        let mut recorded = 0;
        for step in 0..10_000 {
            let now = start + Duration::from_millis(10) * step;
            if !rates.is_exhausted(&"flood", now) {
                rates.charge("flood", 300, now);
                recorded += 1;
            }
            assert!(!rates.is_exhausted(&"quiet", now));
        }
        assert_eq!(recorded, 400);
    }
}

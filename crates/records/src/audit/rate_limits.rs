//! Limits what each caller adds to the audit log, which all tenants share and nobody can shorten.
//!
//! Each limit is a token bucket, kept as the time at which it is full again.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use tokio::time::Instant;

use super::account::Account;
use super::record::RETENTION;
use super::rule::AuditRule;

/// What one KiB of a rejected request's record takes from its bucket.
const REJECTION_COST_PER_KIB: Duration = Duration::from_secs(1);

/// The size of that bucket.
const REJECTION_BURST: Duration = Duration::from_secs(300);

/// The smallest quota, about 200,000 records.
const QUOTA_BYTES_MIN: u64 = 128 << 20;

/// A larger quota is one of so many parts of its tenant's storage limit.
const STORAGE_LIMIT_PARTS: u64 = 4;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Bucket {
    /// The rate of rejected requests, by whether they got as far as their intent.
    Rejections { account: Account, has_begun: bool },
    /// The volume of records, which refills once per retention period.
    Quota(Quota),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Quota {
    /// Unsigned requests have their own quotas, so that they cannot use up those of a tenant.
    pub account: Account,
    /// Whose storage limit gives the size.
    pub tenant: TenantId,
    /// That limit. It is part of the key, so that a new limit resets the quota.
    pub stored_bytes_limit: u64,
    pub kind: RecordKind,
}

/// Each kind has its own quota, so that a flood of one leaves the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RecordKind {
    Change(AuditRule),
    /// A success that needs no intent, such as the start of a session.
    Notice,
    Rejection {
        has_begun: bool,
    },
}

impl Bucket {
    fn burst(&self) -> Duration {
        match self {
            Self::Rejections { .. } => REJECTION_BURST,
            Self::Quota(_) => RETENTION,
        }
    }

    fn cost(&self, bytes: usize) -> Duration {
        match self {
            Self::Rejections { .. } => REJECTION_COST_PER_KIB * bytes.div_ceil(1_024) as u32,
            Self::Quota(quota) => {
                let size = QUOTA_BYTES_MIN.max(quota.stored_bytes_limit / STORAGE_LIMIT_PARTS);
                RETENTION.mul_f64(bytes as f64 / size as f64)
            }
        }
    }
}

/// The buckets that are not full.
#[derive(Default)]
pub(super) struct RateLimits {
    full_at: BTreeMap<Bucket, Instant>,
    /// The number of buckets at which the full ones are removed.
    prune_at: usize,
}

impl RateLimits {
    pub(super) fn is_exhausted(&self, bucket: &Bucket, now: Instant) -> bool {
        let full_at = self.full_at.get(bucket);
        full_at.is_some_and(|at| *at >= now + bucket.burst())
    }

    pub(super) fn charge(&mut self, bucket: Bucket, bytes: usize, now: Instant) {
        if self.full_at.len() >= self.prune_at {
            self.full_at.retain(|_, at| *at > now);
            self.prune_at = self.full_at.len() * 2 + 1;
        }
        let cost = bucket.cost(bytes);
        let full_at = self.full_at.entry(bucket).or_insert(now);
        *full_at = (*full_at).max(now) + cost;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Offers 10,000 records at even intervals, and returns how many the bucket admits.
    fn flood(limits: &mut RateLimits, bucket: &Bucket, bytes: usize, interval: Duration) -> usize {
        let (start, mut admitted) = (Instant::now(), 0);
        for now in (0..10_000).map(|step| start + interval * step) {
            if !limits.is_exhausted(bucket, now) {
                limits.charge(bucket.clone(), bytes, now);
                admitted += 1;
            }
        }
        admitted
    }

    #[test]
    fn a_flood_gets_the_burst_and_the_rate_and_leaves_others_theirs() {
        let mut limits = RateLimits::default();
        for tenant in ["first", "second"] {
            let bucket = Bucket::Rejections {
                account: Account::Tenant(tenant.to_owned()),
                has_begun: false,
            };
            let interval = Duration::from_millis(10);
            assert_eq!(flood(&mut limits, &bucket, 300, interval), 400);
        }
    }

    #[test]
    fn a_retention_period_admits_a_quota_twice() {
        for (limit_mib, admitted_mib) in [(1, 256), (512, 256), (4_096, 2_048)] {
            let bucket = Bucket::Quota(Quota {
                account: Account::Anonymous,
                tenant: TenantId::DEFAULT,
                stored_bytes_limit: limit_mib << 20,
                kind: RecordKind::Notice,
            });
            let (mut limits, interval) = (RateLimits::default(), RETENTION / 10_000);
            assert_eq!(flood(&mut limits, &bucket, 1 << 20, interval), admitted_mib);
        }
    }
}

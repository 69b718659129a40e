//! Limits how often the load of one tenant changes the placement.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use tokio::time::Instant;

/// The rounds of changes that a tenant can cause in a row. A queue needs five to widen from one partition to 32.
pub(super) const BURST: u32 = 12;

/// A tenant earns one further round in this time.
pub(super) const REFILL: Duration = Duration::from_mins(20);

/// A token bucket for each tenant.
#[derive(Default)]
pub(super) struct Budget {
    /// When each bucket is full again. A full bucket may be missing.
    full_at: BTreeMap<TenantId, Instant>,
}

impl Budget {
    /// Whether the tenant may cause a round of changes.
    pub fn allows(&self, tenant: TenantId, now: Instant) -> bool {
        let full_at = self.full_at.get(&tenant);
        full_at.is_none_or(|full_at| *full_at <= now + REFILL * (BURST - 1))
    }

    /// Takes one token.
    pub fn charge(&mut self, tenant: TenantId, now: Instant) {
        self.full_at.retain(|_, full_at| *full_at > now);
        *self.full_at.entry(tenant).or_insert(now) += REFILL;
    }
}

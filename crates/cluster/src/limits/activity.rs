//! Whether a tenant is the only active one. The two tenants that were active last are enough to tell.

use std::time::Duration;

use hikyaku_metadata::TenantId;
use tokio::time::Instant;

/// How long a tenant counts as active after a request.
pub const ACTIVE_FOR: Duration = Duration::from_secs(10);

/// Two different tenants, each with the time of its last activity.
#[derive(Default)]
pub struct Activity {
    latest: Option<(TenantId, Instant)>,
    previous: Option<(TenantId, Instant)>,
}

impl Activity {
    /// Counts a tenant as active.
    pub fn note(&mut self, tenant: TenantId, now: Instant) {
        if self.latest.is_some_and(|(latest, _)| latest != tenant) {
            self.previous = self.latest;
        }
        self.latest = Some((tenant, now));
    }

    /// Whether several tenants are active.
    pub fn is_contended(&self, now: Instant) -> bool {
        self.previous.is_some_and(|(_, at)| now < at + ACTIVE_FOR)
    }

    /// Whether a tenant other than this one is active.
    pub fn has_other_than(&self, tenant: TenantId, now: Instant) -> bool {
        self.tenants(now).any(|active| active != tenant)
    }

    /// Up to two of the active tenants.
    pub fn tenants(&self, now: Instant) -> impl Iterator<Item = TenantId> + use<> {
        self.tenants_within(ACTIVE_FOR, now)
    }

    /// Up to two of the tenants that were noted less than `age` ago.
    pub fn tenants_within(
        &self,
        age: Duration,
        now: Instant,
    ) -> impl Iterator<Item = TenantId> + use<> {
        let known = self.previous.into_iter().chain(self.latest);
        known.filter_map(move |(tenant, at)| (now < at + age).then_some(tenant))
    }
}

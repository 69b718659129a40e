//! Spaces the rejections of a tenant's excess connections.
//!
//! A rejected client connects again, and the server learns its tenant only after a handshake and a signature check. Prompt
//! rejections would therefore let a tenant's excess workers keep the server busy, outside any fair share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::config::GatewayLimits;

/// The time between two rejections of one tenant.
const SPACING: Duration = Duration::from_millis(5);

/// Well below the read timeouts of the AWS SDKs.
const DELAY_MAX: Duration = Duration::from_secs(5);

/// The schedule of the rejections of all tenants.
pub(super) struct RejectionDelays {
    descriptors: Arc<Semaphore>,
    delay_max: Duration,
    next_rejection_at: Mutex<BTreeMap<TenantId, Instant>>,
}

/// The permission to keep a connection open beyond the limits, until its rejection is sent.
pub(super) struct RejectionDelay {
    pub until: Instant,
    _descriptor: OwnedSemaphorePermit,
}

impl RejectionDelays {
    pub fn new(limits: &GatewayLimits) -> Self {
        Self {
            descriptors: Arc::new(Semaphore::new(limits.delayed_rejections)),
            // A closing connection is dropped after the drain timeout.
            delay_max: DELAY_MAX.min(limits.drain_timeout / 2),
            next_rejection_at: Mutex::default(),
        }
    }

    /// `None` if the rejection is to be sent at once.
    pub fn schedule(&self, tenant: TenantId) -> Option<RejectionDelay> {
        let descriptor = Arc::clone(&self.descriptors).try_acquire_owned().ok()?;
        let now = Instant::now();
        let mut tenants = self.next_rejection_at.lock();
        tenants.retain(|_, next_at| *next_at > now);
        let next_at = tenants.entry(tenant).or_insert(now);
        let until = *next_at;
        if until > now + self.delay_max {
            return None;
        }
        *next_at += SPACING;
        (until > now).then_some(RejectionDelay {
            until,
            _descriptor: descriptor,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn each_tenant_has_its_own_schedule_within_the_descriptors() {
        let delays = RejectionDelays::new(&GatewayLimits {
            delayed_rejections: 2,
            ..GatewayLimits::default()
        });
        let busy = TenantId::DEFAULT;
        let held = [busy, busy, TenantId::SYSTEM, busy, busy].map(|tenant| delays.schedule(tenant));
        let waits = held
            .each_ref()
            .map(|delay| delay.as_ref().map(|delay| delay.until - Instant::now()));
        assert_eq!(waits, [None, Some(SPACING), None, Some(2 * SPACING), None]);
        drop(held);
        assert!(delays.schedule(busy).is_some());
    }
}

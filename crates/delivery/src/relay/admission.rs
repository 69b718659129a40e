//! Decides whether the owner of a queue has room for a delivery.
//!
//! Bytes in outboxes never count here. Only a delivery frees them, so an outbox would wait for the items behind its first,
//! and two tenants that subscribe to each other would wait for each other. Nor does the size of the message count: one
//! that is larger than the room, or than the limit, would block its outbox although the queue is empty.

use std::time::Duration;

use hikyaku_cluster::extension::StoredBytes;
use hikyaku_cluster::{Catalogue, StorageCharge};
use hikyaku_metadata::{Limit, QueueRecord, TenantId};
use hikyaku_queue::{Item, Purpose};
use tokio::time::Instant;

use super::grace::GracePeriods;
use crate::Delivery;

/// A tenant's own messages were admitted when they were published, and other tenants can fill its queues up to the limit
/// meanwhile. They wait only above this multiple of the limit, which bounds the effect of an underestimated publish.
const OWN_LIMIT_FACTOR: u64 = 2;

/// The storage limit of a queue's owner.
#[derive(Clone, Copy)]
pub struct Quota<'a> {
    catalogue: &'a Catalogue,
    stored: &'a StoredBytes,
    owner: TenantId,
    has_history: bool,
    /// The bytes of histories that do not count.
    history_allowance: u64,
    limit: u64,
}

impl<'a> Quota<'a> {
    /// The quota for deliveries to a queue, with recent totals; `None` if its owner has no limit.
    pub async fn of(queue: &QueueRecord, delivery: &'a Delivery) -> Option<Self> {
        let (relays, router, catalogue) = (
            &delivery.relays,
            delivery.node.router(),
            delivery.node.catalogue(),
        );
        let own = catalogue.limits_of(queue.tenant).get(Limit::StoredBytes);
        let limit = own.into_iter().chain(relays.stored_bytes_max).min()?;
        let stored = &relays.stored_bytes;
        stored
            .refresh(|| router.stored_bytes_everywhere(catalogue))
            .await;
        Some(Self {
            catalogue,
            stored,
            owner: queue.tenant,
            has_history: queue.options().history_seconds.is_some(),
            history_allowance: 0,
            limit,
        })
    }

    /// Lets histories grow to twice the limit for an outbox that holds copies of a replay. A history does not age out
    /// during its replay, so the items ahead of the copies would otherwise wait for room for ever.
    pub(super) fn with_room_for_replay(mut self, has_copies: impl FnOnce() -> bool) -> Self {
        if self.has_history && self.is_full(self.stored.reported(self.owner)) && has_copies() {
            self.history_allowance = self.limit;
        }
        self
    }

    /// Whether an item may be delivered now. If so, it counts with its rendered size.
    pub fn admit(self, item: &Item, size_bytes: u32) -> bool {
        if item.purpose == Purpose::Replay {
            // A copy enters no history, and must not wait for the one that it comes from.
            return self.admit_if(size_bytes, |charge| charge.messages < self.limit);
        }
        let topic = self.catalogue.get(item.topic);
        if topic.is_some_and(|topic| topic.tenant == self.owner) {
            let ceiling = self.limit.saturating_mul(OWN_LIMIT_FACTOR);
            return self.admit_if(size_bytes, |charge| {
                charge.messages.saturating_sub(charge.definitions) <= ceiling
            });
        }
        self.admit_foreign(size_bytes)
    }

    /// The same for a message from another tenant.
    pub fn admit_foreign(self, size_bytes: u32) -> bool {
        self.admit_if(size_bytes, |charge| !self.is_full(charge))
    }

    /// Whether a tick may enter the outboxes, which count here as they do for a publish. The definitions of timers do not:
    /// a tenant that has filled its limit with schedules would have nothing to consume.
    pub fn admit_tick(self, bytes: u64) -> bool {
        let has_room =
            |charge: StorageCharge| charge.total().saturating_sub(charge.definitions) < self.limit;
        self.stored.admit_if(self.owner, bytes, has_room).is_ok()
    }

    /// The fraction of its inherited bytes by which the owner exceeds its limit, if the leaders report its queues as full
    /// and its grace period has ended.
    pub(super) fn inherited_excess(
        self,
        grace_periods: &GracePeriods,
        period: Duration,
    ) -> Option<f64> {
        let charge = self.stored.reported(self.owner);
        let excess = charge.inherited.saturating_sub(self.limit);
        let is_due = excess > 0
            && self.is_full(charge)
            && grace_periods.has_ended(self.owner, charge.inherited, period, Instant::now());
        is_due.then(|| excess as f64 / charge.inherited as f64)
    }

    fn admit_if(self, size_bytes: u32, has_room: impl FnOnce(StorageCharge) -> bool) -> bool {
        self.stored
            .admit_if(self.owner, size_bytes.into(), has_room)
            .is_ok()
    }

    /// Consuming does not shrink a history, so histories count only if the delivery adds to one.
    fn is_full(self, charge: StorageCharge) -> bool {
        let history = if self.has_history { charge.history } else { 0 };
        charge.messages + history.saturating_sub(self.history_allowance) >= self.limit
    }
}

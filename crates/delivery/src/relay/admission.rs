//! Decides whether the owner of a queue has room for a delivery.
//!
//! Only what its consumers can free counts here, so a tenant that consumes always gets its backlog. Nor does the size of
//! the message count: one that is larger than the room would block its outbox although the queue is empty.

use hikyaku_cluster::StorageCharge;
use hikyaku_cluster::extension::StoredBytes;
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_queue::{Item, Purpose};

use crate::Delivery;

/// The storage limit of a queue's owner.
#[derive(Clone, Copy)]
pub(super) struct Quota<'a> {
    stored: &'a StoredBytes,
    owner: TenantId,
    limit: u64,
}

impl<'a> Quota<'a> {
    /// The quota for deliveries to a queue, with recent totals; `None` if its owner has no limit.
    pub async fn of(queue: &QueueRecord, delivery: &'a Delivery) -> Option<Self> {
        let limit = delivery.storage_limit(queue.tenant)?;
        let stored = &delivery.relays.stored_bytes;
        delivery
            .refresh(stored, stored.is_busy([(queue.tenant, limit)]))
            .await;
        Some(Self {
            stored,
            owner: queue.tenant,
            limit,
        })
    }

    /// Whether an item may be delivered now. If so, it counts with its rendered size.
    pub fn admit(self, item: &Item, size_bytes: u32) -> bool {
        // A move between the owner's queues needs no room.
        if item.purpose == Purpose::Forward {
            return true;
        }
        let has_room =
            |charge: StorageCharge| charge.messages.saturating_sub(charge.definitions) < self.limit;
        self.stored
            .admit_if(self.owner, size_bytes.into(), has_room)
            .is_ok()
    }

    /// Takes back an admitted item that its queue has rejected, so that its retries do not delay the owner's other queues.
    pub fn release(self, item: &Item, size_bytes: u32) {
        if item.purpose != Purpose::Forward {
            self.stored.release(self.owner, size_bytes.into());
        }
    }
}

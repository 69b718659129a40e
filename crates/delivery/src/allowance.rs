//! Admits copies of publishes, events, ticks and replays for the tenants that will receive them.
//!
//! A copy counts for its receiver from then on, and is never dropped for lack of room. Sends stop at a tenant's limit, and
//! copies at twice that.

use std::collections::BTreeMap;

use hikyaku_cluster::extension::{Reservation, StoredBytes, copy_factor};
use hikyaku_cluster::{CallError, StorageCharge};
use hikyaku_metadata::{Limit, QueueRecord, TenantId};
use hikyaku_queue::Feature;
use hikyaku_queue::Sent;
use hikyaku_queue::{Failure, Overflow, QueueId, SubscriptionId, Target};

use crate::routing::Routed;
use crate::{Delivery, PublishError};

/// The room of the receivers of one publish or event. What it has admitted counts as stored unless it is cancelled.
pub struct Allowances<'a> {
    delivery: &'a Delivery,
    /// The queues whose owners have a limit.
    limited: BTreeMap<QueueId, Receiver>,
    reservation: Reservation<'a>,
    /// The queue of each copy that it has skipped.
    skipped: Vec<QueueId>,
}

impl Drop for Allowances<'_> {
    fn drop(&mut self) {
        self.delivery
            .node
            .queue_reports()
            .add_skipped(&self.skipped);
    }
}

#[derive(Clone, Copy)]
struct Receiver {
    tenant: TenantId,
    limit: u64,
    /// How often a delivered copy counts.
    factor: u64,
}

/// A subscriber that has no room, not even among its dead letters.
#[derive(Clone, Copy, Debug)]
pub struct FullSubscriber {
    /// Its subscription or target.
    pub id: SubscriptionId,
    /// The tenant whose allowance is used up; `None` if the backlog is at its own limit.
    pub tenant: Option<TenantId>,
}

/// The parts of a route that depend on room.
pub struct Copies<'r> {
    /// The subscription or target.
    pub id: SubscriptionId,
    /// Becomes a failure if it has no room.
    pub target: &'r mut Result<Target, Failure>,
    /// Is removed if the copies are skipped.
    pub dead_letter: &'r mut Option<Target>,
    /// Says whether the copies may be skipped, and is told of a full dead-letter queue.
    pub overflow: &'r mut Overflow,
    /// Their total size.
    pub bytes: u64,
}

impl Delivery {
    /// The limit on a tenant's stored bytes, if it has one.
    pub(crate) fn storage_limit(&self, tenant: TenantId) -> Option<u64> {
        let own = self
            .node
            .catalogue()
            .limits_of(tenant)
            .get(Limit::StoredBytes);
        own.into_iter().chain(self.stored_bytes_max).min()
    }

    /// `is_urgent`: whether a tenant may seem full only because the totals miss what it has consumed since.
    pub(crate) async fn refresh(&self, stored: &StoredBytes, is_urgent: bool) {
        if is_urgent {
            stored.expire_early();
        }
        let (router, catalogue) = (self.node.router(), self.node.catalogue());
        stored
            .refresh(|freshness| router.stored_bytes_everywhere(freshness, catalogue))
            .await;
    }

    /// The allowances of the owners of these queues. Without limits, it makes no request.
    pub async fn allowances(&self, targets: &[Target]) -> Allowances<'_> {
        let mut limited = BTreeMap::new();
        let mut last: Option<(TenantId, Option<u64>)> = None;
        for queue in targets.iter().map(|target| target.destination.queue) {
            let Some(record) = self.node.catalogue().get(queue) else {
                continue;
            };
            let (tenant, factor) = (record.tenant, copy_factor(&record));
            last = last
                .filter(|(known, _)| *known == tenant)
                .or_else(|| Some((tenant, self.storage_limit(tenant))));
            if let Some((_, Some(limit))) = last {
                limited.insert(
                    queue,
                    Receiver {
                        tenant,
                        limit,
                        factor,
                    },
                );
            }
        }
        let stored = self.node.stored_bytes();
        if !limited.is_empty() {
            let tenants = limited
                .values()
                .map(|receiver| (receiver.tenant, receiver.limit));
            Box::pin(self.refresh(stored, stored.is_busy(tenants))).await;
        }
        Allowances {
            delivery: self,
            limited,
            reservation: stored.reservation(),
            skipped: Vec::new(),
        }
    }

    /// Admits all copies of an event or a tick, or none.
    pub async fn admit_routed(
        &self,
        routed: &mut Routed,
    ) -> Result<Allowances<'_>, FullSubscriber> {
        let emission = &mut routed.emission;
        let targets: Vec<_> = emission
            .routes
            .iter()
            .flat_map(|route| route.target.iter().chain(&route.dead_letter))
            .copied()
            .collect();
        let mut allowances = self.allowances(&targets).await;
        for route in &mut emission.routes {
            allowances.admit(Copies {
                id: route.source,
                target: &mut route.target,
                dead_letter: &mut route.dead_letter,
                overflow: &mut route.overflow,
                bytes: emission.body_sizes[usize::from(route.body)].into(),
            })?;
        }
        Ok(allowances)
    }

    /// Whether a queue's owner has room for a dead letter that another tenant delivers without an outbox.
    pub(crate) async fn admit_dead_letter(&self, queue: &QueueRecord, size_bytes: u32) -> bool {
        let Some(limit) = self.storage_limit(queue.tenant) else {
            return true;
        };
        let stored = self.node.stored_bytes();
        self.refresh(stored, false).await;
        // It cannot be rejected, so its own size does not count.
        stored
            .admit_if(queue.tenant, size_bytes.into(), |charge| {
                charge.room_for_copies(limit) > 0
            })
            .is_ok()
    }
}

impl Allowances<'_> {
    /// Whether no receiver has a limit.
    pub fn is_unlimited(&self) -> bool {
        self.limited.is_empty()
    }

    /// Finds room with the subscriber or in its dead-letter queue, or else skips the copies if that is allowed. An error
    /// cancels all earlier copies.
    pub fn admit(&mut self, copies: Copies<'_>) -> Result<(), FullSubscriber> {
        // The partition may still need the dead-letter queue. Within one tenant, that only moves the bytes.
        let own = copies
            .target
            .as_ref()
            .ok()
            .and_then(|target| self.receiver(target));
        let other = copies.dead_letter.and_then(|queue| self.receiver(&queue));
        let is_dead_letter_queue_full = other.is_some_and(|other| {
            Some(other.tenant) != own.map(|own| own.tenant)
                && !self
                    .reservation
                    .fits(other.tenant, copies.bytes, other.limit)
        });
        // A waiting copy goes there in any case if its queue is deleted.
        let may_overfill = is_dead_letter_queue_full
            && own.is_some_and(|own| !self.reservation.fits(own.tenant, own.limit, own.limit));
        if let Ok(target) = copies.target
            && !may_overfill
            && self.take(target, copies.bytes)
        {
            copies.overflow.is_dead_letter_queue_full = is_dead_letter_queue_full
                && self
                    .delivery
                    .node
                    .catalogue()
                    .formats()
                    .supports(Feature::FullSubscribers);
            return Ok(());
        }
        if copies
            .dead_letter
            .is_some_and(|queue| self.take(&queue, copies.bytes))
        {
            if copies.target.is_ok() {
                *copies.target = Err(Failure::BacklogFull);
            }
            return Ok(());
        }
        let full = copies.target.as_ref().ok().or(copies.dead_letter.as_ref());
        let Some(Receiver { tenant, .. }) = full.and_then(|target| self.receiver(target)) else {
            // It fails anyway, and has no dead-letter queue.
            return Ok(());
        };
        self.delivery
            .node
            .limit_rejections()
            .count(tenant, Limit::StoredBytes);
        if copies.overflow.may_skip {
            self.skipped
                .extend(copies.target.iter().map(|target| target.destination.queue));
            (*copies.target, *copies.dead_letter) = (Err(Failure::BacklogFull), None);
            return Ok(());
        }
        self.cancel();
        Err(FullSubscriber {
            id: copies.id,
            tenant: Some(tenant),
        })
    }

    /// Reserves bytes with the owner of a queue, if they fit.
    fn take(&mut self, target: &Target, bytes: u64) -> bool {
        self.receiver(target).is_none_or(|receiver| {
            self.reservation
                .add(receiver.tenant, bytes * receiver.factor, receiver.limit)
        })
    }

    /// The same for a replay, which can wait, and so leaves half of the allowance to live copies.
    pub(crate) fn take_for_replay(&mut self, target: &Target, bytes: u64) -> bool {
        self.receiver(target)
            .is_none_or(|Receiver { tenant, limit, .. }| {
                self.reservation.fits(tenant, bytes + limit / 2, limit)
                    && self.reservation.add(tenant, bytes, limit)
            })
    }

    /// The same if that tenant has nothing to consume, whatever else it stores.
    pub(crate) fn take_if_idle(&self, target: &Target, bytes: u64) -> bool {
        let is_idle =
            |charge: StorageCharge| charge.messages + charge.backlog == charge.definitions;
        let stored = self.delivery.node.stored_bytes();
        self.receiver(target)
            .is_none_or(|receiver| stored.admit_if(receiver.tenant, bytes, is_idle).is_ok())
    }

    fn receiver(&self, target: &Target) -> Option<Receiver> {
        self.limited.get(&target.destination.queue).copied()
    }

    /// Frees the room of the messages that turned out to be duplicates, by their part of all these sizes.
    pub fn release_duplicates(&mut self, sent: &[Sent], sizes: &[usize]) {
        let new = sent.iter().zip(sizes).filter(|(sent, _)| !sent.duplicate);
        self.reservation
            .keep_part(new.map(|(_, size)| size).sum(), sizes.iter().sum());
    }

    /// Frees the room again, because nothing was stored.
    pub fn cancel(&mut self) {
        self.reservation.cancel();
        self.skipped.clear();
    }

    /// The same after a failed command, unless that may have had an effect.
    pub fn cancel_unless_stored(&mut self, error: &PublishError) {
        if *error != PublishError::Call(CallError::Unavailable { no_effect: false }) {
            self.cancel();
        }
    }
}

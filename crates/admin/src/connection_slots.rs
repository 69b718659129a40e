//! Bounds the connections of the admin port so that unauthenticated ones cannot lock operators out.
//!
//! Every connection is accepted, on probation. When too many are on probation, the oldest from the address that has the
//! most is evicted. An authenticated request ends the probation, as long as a protected slot is free.
//! A one-tenant token never does, so that a tenant cannot take the operators' slots.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tonic::Extensions;

use crate::caller::Caller;

/// Connections on probation at one time.
pub(crate) const PROBATION_MAX: usize = 128;

/// Authenticated connections that are never evicted. Operators are few.
const PROTECTED_MAX: usize = 64;

/// How long a connection may stay open without an authenticated request: enough to load the console's files.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(30);

/// The slots of one port.
pub(crate) struct ConnectionSlots {
    /// Oldest first.
    on_probation: Vec<(IpAddr, Weak<Slot>)>,
    protected: Arc<Semaphore>,
}

/// The slot of one connection. Its requests carry it as an extension.
pub(crate) struct Slot {
    address: IpAddr,
    protected: Arc<Semaphore>,
    protection: OnceLock<OwnedSemaphorePermit>,
    is_authenticated: AtomicBool,
    evicted: Notify,
}

impl ConnectionSlots {
    pub(crate) fn new() -> Self {
        Self {
            on_probation: Vec::new(),
            protected: Arc::new(Semaphore::new(PROTECTED_MAX)),
        }
    }

    /// Gives a new connection a slot, evicting another one if necessary.
    pub(crate) fn admit(&mut self, address: IpAddr) -> Arc<Slot> {
        let is_unprotected = |slot: Arc<Slot>| slot.protection.get().is_none();
        self.on_probation
            .retain(|(_, slot)| slot.upgrade().is_some_and(is_unprotected));
        if self.on_probation.len() >= PROBATION_MAX
            && let Some(victim) = self.take_victim()
        {
            victim.evicted.notify_one();
        }
        let slot = Arc::new(Slot {
            address,
            protected: Arc::clone(&self.protected),
            protection: OnceLock::new(),
            is_authenticated: AtomicBool::new(false),
            evicted: Notify::new(),
        });
        self.on_probation.push((address, Arc::downgrade(&slot)));
        slot
    }

    fn take_victim(&mut self) -> Option<Arc<Slot>> {
        let mut counts = BTreeMap::<IpAddr, usize>::new();
        for (address, _) in &self.on_probation {
            *counts.entry(*address).or_default() += 1;
        }
        let most = *counts.values().max()?;
        let mut oldest_first = self.on_probation.iter();
        let oldest = oldest_first.position(|(address, _)| counts[address] == most)?;
        self.on_probation.remove(oldest).1.upgrade()
    }
}

impl Slot {
    /// Completes when the connection has to close.
    pub(crate) async fn revoked(self: Arc<Self>) {
        let evicted = tokio::time::timeout(AUTHENTICATION_TIMEOUT, self.evicted.notified());
        if evicted.await.is_err() && self.is_authenticated.load(Ordering::Relaxed) {
            self.evicted.notified().await;
        }
    }
}

/// The client's address of the request with these extensions.
pub(crate) fn source_of(extensions: &Extensions) -> Option<IpAddr> {
    Some(extensions.get::<Arc<Slot>>()?.address.to_canonical())
}

/// Records that the request with these extensions was authenticated.
pub(crate) fn mark_authenticated(extensions: &Extensions, caller: &Caller) {
    let Some(slot) = extensions.get::<Arc<Slot>>() else {
        return;
    };
    slot.is_authenticated.store(true, Ordering::Relaxed);
    if caller.scope.is_none()
        && let Ok(permit) = Arc::clone(&slot.protected).try_acquire_owned()
    {
        slot.protection.get_or_init(|| permit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use hikyaku_admin_api::Role;
    use hikyaku_metadata::TenantId;

    #[tokio::test(crate = "seeded")]
    async fn a_tenant_cannot_take_the_protected_slots() {
        let mut slots = ConnectionSlots::new();
        let mut connect = |caller: &Caller| {
            let slot = slots.admit([127, 0, 0, 1].into());
            let mut extensions = Extensions::new();
            extensions.insert(Arc::clone(&slot));
            mark_authenticated(&extensions, caller);
            slot
        };
        let tenant = Caller {
            scope: Some(TenantId::DEFAULT),
            ..Caller::configured(Role::Tenant)
        };
        let _before: Vec<_> = (0..PROTECTED_MAX).map(|_| connect(&tenant)).collect();
        let operator = connect(&Caller::configured(Role::Admin));
        let _after: Vec<_> = (0..2 * PROBATION_MAX).map(|_| connect(&tenant)).collect();
        assert!(operator.revoked().now_or_never().is_none());
    }

    #[tokio::test(crate = "seeded")]
    async fn a_flood_from_one_address_evicts_only_its_own_connections() {
        let mut slots = ConnectionSlots::new();
        let is_revoked = |slot: &Arc<Slot>| Arc::clone(slot).revoked().now_or_never().is_some();
        let operator = slots.admit([127, 0, 0, 1].into());
        let flood = (0..PROBATION_MAX).map(|_| slots.admit([127, 0, 0, 2].into()));
        let flood: Vec<_> = flood.collect();
        assert!(!is_revoked(&operator));
        assert!(is_revoked(&flood[0]) && !is_revoked(&flood[1]));
    }
}

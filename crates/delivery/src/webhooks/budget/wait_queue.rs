//! The claims of one tenant and class that wait for a slot: round robin among servers, and in order for each server.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use tokio::sync::oneshot;

use crate::webhooks::claim::Claim;
use crate::webhooks::endpoint::Origin;

#[derive(Default)]
pub(super) struct WaitQueue {
    /// The waiters by ticket. No inner map is empty.
    by_origin: BTreeMap<Origin, BTreeMap<u64, Waiter>>,
    last_served: Origin,
}

pub(super) struct Waiter {
    pub(super) claim: Claim,
    pub(super) bytes: usize,
    pub(super) notify: oneshot::Sender<()>,
}

impl WaitQueue {
    pub(super) fn len(&self) -> usize {
        self.by_origin.values().map(BTreeMap::len).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_origin.is_empty()
    }

    pub(super) fn push(&mut self, ticket: u64, waiter: Waiter) {
        let waiters = self.by_origin.entry(waiter.claim.origin.clone());
        waiters.or_default().insert(ticket, waiter);
    }

    /// The oldest waiter of each server with its ticket, starting with the server whose turn it is.
    pub(super) fn heads(&self) -> impl Iterator<Item = (u64, &Claim)> {
        let later = self
            .by_origin
            .range::<Origin, _>((Excluded(&self.last_served), Unbounded));
        let earlier = self
            .by_origin
            .range::<Origin, _>((Unbounded, Included(&self.last_served)));
        let heads = later
            .chain(earlier)
            .filter_map(|(_, waiters)| waiters.first_key_value());
        heads.map(|(ticket, waiter)| (*ticket, &waiter.claim))
    }

    /// Removes one of [`Self::heads`], and ends its server's turn.
    pub(super) fn serve(&mut self, origin: &Origin, ticket: u64) -> Waiter {
        self.last_served.clone_from(origin);
        self.remove(origin, ticket).expect("a head is waiting")
    }

    pub(super) fn remove(&mut self, origin: &Origin, ticket: u64) -> Option<Waiter> {
        let waiters = self.by_origin.get_mut(origin)?;
        let waiter = waiters.remove(&ticket);
        if waiters.is_empty() {
            self.by_origin.remove(origin);
        }
        waiter
    }
}

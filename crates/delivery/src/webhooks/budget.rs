//! Shares a limited number of requests, and the bytes of their bodies, among tenants.
//!
//! A slot cannot be taken back from an endpoint that hangs, so every level leaves room for those that come later:
//!
//! - A tenant's share is a fraction of what the other tenants leave. One that holds nothing needs no share.
//! - The last quarter of a share is for servers to which the tenant has no request in progress.
//! - Slow endpoints, and the additional requests of subscriptions, are confined to parts of the share.
//!
//! A limit is checked before a slot is added, so bytes can exceed it by one message, and no message is too large.
//!
//! Invariant: outside the lock, no claim waits that could be admitted.

#[cfg(test)]
mod tests;
mod wait_queue;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::sync::oneshot;

use self::wait_queue::{WaitQueue, Waiter};
use super::claim::{Claim, Class};
use super::endpoint::Origin;

/// The slots of one process. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Budget(Arc<Mutex<State>>);

/// The right to have one request in progress, until it is dropped.
pub(super) struct Slot {
    budget: Budget,
    pub(super) claim: Claim,
    bytes: usize,
    /// Identifies its [`Waiter`], if it had to wait.
    ticket: Option<u64>,
}

/// What the HTTP subscriptions of one tenant hold in this process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WebhookUsage {
    /// Requests in progress.
    pub requests: usize,
    /// The memory of their bodies, or reserved for them, in bytes.
    pub body_bytes: usize,
    /// Subscriptions with a message that waits for the budget.
    pub waiting: usize,
}

#[derive(Default)]
struct State {
    limit: Amount,
    used: Amount,
    /// The tenants that hold a slot or wait for one.
    accounts: BTreeMap<TenantId, Account>,
    waiting_tenants: BTreeSet<TenantId>,
    last_ticket: u64,
}

#[derive(Default)]
struct Account {
    weight: u32,
    held: Amount,
    held_by_class: [Amount; Class::ALL.len()],
    slots_by_origin: BTreeMap<Origin, usize>,
    waiting: [WaitQueue; Class::ALL.len()],
}

#[derive(Clone, Copy, Default)]
struct Amount {
    slots: usize,
    bytes: usize,
}

/// To which servers a tenant may start a request of some class.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Room {
    None,
    UnusedOrigins,
    AllOrigins,
}

impl Budget {
    pub(crate) fn new(slots: usize, bytes: usize) -> Self {
        Self(Arc::new(Mutex::new(State {
            limit: Amount { slots, bytes },
            ..State::default()
        })))
    }

    /// Takes a slot, if there is room now.
    pub(super) fn try_acquire(&self, claim: Claim, bytes: usize) -> Option<Slot> {
        let is_admitted = self.state().try_admit(&claim, bytes);
        is_admitted.then(|| self.slot(claim, bytes, None))
    }

    /// Waits for a slot. It may be cancelled.
    pub(super) async fn acquire(&self, claim: Claim, bytes: usize) -> Slot {
        let (ticket, admitted) = {
            let mut state = self.state();
            if state.try_admit(&claim, bytes) {
                return self.slot(claim, bytes, None);
            }
            state.enqueue(&claim, bytes)
        };
        let slot = self.slot(claim, bytes, Some(ticket));
        admitted.await.expect("only its slot withdraws a waiter");
        slot
    }

    pub(crate) fn usage(&self) -> BTreeMap<TenantId, WebhookUsage> {
        let usage_of = |account: &Account| WebhookUsage {
            requests: account.held.slots,
            body_bytes: account.held.bytes,
            waiting: account.waiting.iter().map(WaitQueue::len).sum(),
        };
        let state = self.state();
        let accounts = state.accounts.iter();
        accounts
            .map(|(tenant, account)| (*tenant, usage_of(account)))
            .collect()
    }

    fn slot(&self, claim: Claim, bytes: usize, ticket: Option<u64>) -> Slot {
        Slot {
            budget: self.clone(),
            claim,
            bytes,
            ticket,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl Slot {
    /// Replaces the reserved bytes with the size of the body.
    pub(super) fn resize(&mut self, bytes: usize) {
        let mut state = self.budget.state();
        state.add(&self.claim, bytes);
        state.remove(&self.claim, std::mem::replace(&mut self.bytes, bytes));
        state.admit_waiters();
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let (mut state, claim) = (self.budget.state(), &self.claim);
        let queue = &mut state.account(claim.tenant).waiting[claim.class as usize];
        let withdrawn = self
            .ticket
            .and_then(|ticket| queue.remove(&claim.origin, ticket));
        if withdrawn.is_none() {
            state.remove(claim, self.bytes);
        }
        state.prune(claim.tenant);
        state.admit_waiters();
    }
}

impl State {
    fn account(&mut self, tenant: TenantId) -> &mut Account {
        self.accounts.entry(tenant).or_default()
    }

    fn try_admit(&mut self, claim: &Claim, bytes: usize) -> bool {
        let is_admitted = match self.accounts.get(&claim.tenant) {
            Some(account) => account.admits(self.room(account, claim.class), &claim.origin),
            None => self.used.is_below(self.limit),
        };
        if is_admitted {
            self.add(claim, bytes);
        }
        is_admitted
    }

    fn enqueue(&mut self, claim: &Claim, bytes: usize) -> (u64, oneshot::Receiver<()>) {
        self.last_ticket += 1;
        let (ticket, (notify, admitted)) = (self.last_ticket, oneshot::channel());
        let waiter = Waiter {
            claim: claim.clone(),
            bytes,
            notify,
        };
        self.account(claim.tenant).waiting[claim.class as usize].push(ticket, waiter);
        self.waiting_tenants.insert(claim.tenant);
        (ticket, admitted)
    }

    fn room(&self, account: &Account, class: Class) -> Room {
        let (limit, used, held) = (self.limit, self.used, account.held);
        let share = Amount {
            slots: share(limit.slots, used.slots - held.slots, account.weight),
            bytes: share(limit.bytes, used.bytes - held.bytes, account.weight),
        };
        let of_class = account.held_by_class[class as usize];
        let has_room = used.is_below(limit)
            && held.is_below(share)
            && of_class.is_below(share.eighths(class.eighths()));
        match (has_room, held.is_below(share.eighths(6))) {
            (false, _) => Room::None,
            (true, false) => Room::UnusedOrigins,
            (true, true) => Room::AllOrigins,
        }
    }

    fn admit_waiters(&mut self) {
        while let Some((ticket, claim)) = self.next_waiter() {
            let queue = &mut self.account(claim.tenant).waiting[claim.class as usize];
            let waiter = queue.serve(&claim.origin, ticket);
            self.add(&claim, waiter.bytes);
            self.prune(claim.tenant);
            // If the wait has just been cancelled, its slot releases this again.
            waiter.notify.send(()).ok();
        }
    }

    /// The tenant that holds least comes first, and then the longest wait.
    fn next_waiter(&self) -> Option<(u64, Claim)> {
        let accounts = self
            .waiting_tenants
            .iter()
            .map(|tenant| &self.accounts[tenant]);
        let queues = accounts.flat_map(|account| Class::ALL.map(|class| (account, class)));
        let candidates = queues.filter_map(|(account, class)| {
            let room = Some(self.room(account, class)).filter(|room| *room != Room::None)?;
            let mut heads = account.waiting[class as usize].heads();
            let (ticket, claim) = heads.find(|(_, claim)| account.admits(room, &claim.origin))?;
            Some((account.held.slots, ticket, claim))
        });
        let (_, ticket, claim) = candidates.min_by_key(|(held, ticket, _)| (*held, *ticket))?;
        Some((ticket, claim.clone()))
    }

    fn add(&mut self, claim: &Claim, bytes: usize) {
        self.used.add_slot(bytes);
        let account = self.account(claim.tenant);
        account.weight = claim.weight;
        account.held.add_slot(bytes);
        account.held_by_class[claim.class as usize].add_slot(bytes);
        *account
            .slots_by_origin
            .entry(claim.origin.clone())
            .or_default() += 1;
    }

    fn remove(&mut self, claim: &Claim, bytes: usize) {
        self.used.remove_slot(bytes);
        let account = self.account(claim.tenant);
        account.held.remove_slot(bytes);
        account.held_by_class[claim.class as usize].remove_slot(bytes);
        let slots = account.slots_by_origin.get_mut(&claim.origin);
        let slots = slots.expect("the origin of a slot is counted");
        *slots -= 1;
        if *slots == 0 {
            account.slots_by_origin.remove(&claim.origin);
        }
    }

    /// Removes the entries that a tenant no longer needs.
    fn prune(&mut self, tenant: TenantId) {
        let account = &self.accounts[&tenant];
        if account.waiting.iter().all(WaitQueue::is_empty) {
            self.waiting_tenants.remove(&tenant);
            if account.held.slots == 0 {
                self.accounts.remove(&tenant);
            }
        }
    }
}

impl Account {
    fn admits(&self, room: Room, origin: &Origin) -> bool {
        match room {
            Room::None => false,
            Room::UnusedOrigins => !self.slots_by_origin.contains_key(origin),
            Room::AllOrigins => true,
        }
    }
}

impl Amount {
    /// An empty amount is below every limit, so that a share that is rounded to zero still makes progress.
    const fn is_below(self, limit: Self) -> bool {
        self.slots == 0 || (self.slots < limit.slots && self.bytes < limit.bytes)
    }

    const fn eighths(self, eighths: usize) -> Self {
        Self {
            slots: self.slots * eighths / 8,
            bytes: self.bytes / 8 * eighths,
        }
    }

    const fn add_slot(&mut self, bytes: usize) {
        self.slots += 1;
        self.bytes += bytes;
    }

    const fn remove_slot(&mut self, bytes: usize) {
        self.slots -= 1;
        self.bytes -= bytes;
    }
}

/// A tenant's share of one resource.
///
/// Busy tenants converge on three quarters of the limit in proportion to their weights, and leave free what a weight of 2
/// would get. Small shares of another eighth keep some concurrency for a tenant that arrives after many busy ones.
fn share(limit: usize, held_by_others: usize, weight: u32) -> usize {
    let left_without = |reserve: usize| (limit - reserve).saturating_sub(held_by_others);
    let weight = weight as usize;
    let weighted = left_without(limit / 4).saturating_mul(weight) / (weight + 2);
    weighted.max(left_without(limit / 8) / 16)
}

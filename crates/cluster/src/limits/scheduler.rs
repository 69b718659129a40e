//! Weighted fair scheduling of requests among tenants, by start-time fair queuing. It has no clock and does no I/O.
//!
//! A request in progress occupies slots of a window, which keeps the queues behind the gateway short. It also
//! advances its tenant's virtual time by its cost divided by the tenant's weight. The waiting tenant with the earliest
//! virtual time goes next; a tenant's own requests start in the order of their arrival.
//!
//! Invariants: the used slots are those of the grants that were not released, and at most twice the largest window. A tenant
//! is in `ready` exactly if its first waiting request lacks nothing but slots.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::TenantId;

/// The bytes of a request or response that take about as much CPU time as a small request, whose cost is 1.
pub const BYTES_PER_COST: usize = 8 << 10;

/// The cost of a metadata write, which every node and router applies.
const METADATA_WRITE_COST: u64 = 32;

/// Slots are counted in so many parts, because a job of a tenant with a large share occupies less than a slot.
pub const SLOT: u64 = 256;

/// The slots of a metadata write, which mostly waits.
const METADATA_WRITE_SLOTS: u64 = 2 * SLOT;

/// The most slots that one request occupies. The smallest window holds one such request, and small ones beside it.
pub const REQUEST_SLOTS_MAX: u64 = 16;

/// Beside nearly idle tenants, so many requests share a slot. Entries and writes are then as large as without a window.
/// The smallest window then admits about 200 small requests per runtime thread, and it grows while they cause no queue.
pub const WIDE_FACTOR: u32 = 16;

/// The most slots that one request occupies beside nearly idle tenants.
const WIDE_REQUEST_SLOTS_MAX: u64 = 4;

/// The smallest window for each runtime thread, in slots: a few milliseconds of work.
const SLOTS_PER_THREAD: u64 = 12 * SLOT;

/// A tenant within its share may occupy this many slots even if the window is full.
const QUIET_SLOTS: u64 = 4 * SLOT;

/// How far a tenant may be ahead of its share, as a cost, and still overtake a busy tenant. A tenant is always ahead just after
/// it has run alone, and would otherwise wait until a burst of another tenant has spent its credit.
const QUIET_LEAD: u64 = 32;

/// The unused share that a tenant keeps, as a cost. It covers the time between a response and the next request.
const CREDIT_MAX: u64 = 64;

/// The virtual time of a cost of 1 at a weight of 1; large enough to divide by any weight.
const TIME_PER_COST: u128 = 1 << 20;

/// The number of tenants below which idle ones are not removed.
const SWEEP_MIN: usize = 1_024;

/// The kinds of request that are scheduled differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Its response may be large; the tenant's recent ones serve as an estimate.
    Receive,
    /// It changes the metadata. A tenant has one in progress at a time.
    MetadataWrite,
    /// Background work.
    Job {
        /// About how much it processes.
        bytes: usize,
        /// The parts of a slot that each unit of its cost occupies.
        slot_parts: u64,
    },
    /// Any other request.
    Other {
        /// The size of its body.
        bytes: usize,
    },
}

/// What a tenant is entitled to.
#[derive(Clone, Copy)]
pub struct Entitlement {
    pub weight: u32,
    /// Whether all other tenants are nearly idle, so that the tenant's requests occupy fewer slots.
    pub is_wide: bool,
}

/// The slots of a request in progress, to be passed to [`Scheduler::release`].
#[derive(Debug)]
pub struct Grant {
    pub tenant: TenantId,
    pub work: Work,
    /// The expected cost, including that of the response.
    pub cost: u64,
    /// Whether it occupies the fewer slots of a wide entitlement.
    pub is_wide: bool,
    slots: u64,
}

/// The requests that wait or are in progress. `W` identifies a waiting request to the caller.
pub struct Scheduler<W> {
    window_min: u64,
    window: u64,
    used_slots: u64,
    /// The latest virtual time at which a request started in its turn, without overtaking.
    now: u128,
    flows: BTreeMap<TenantId, Flow<W>>,
    /// By virtual time.
    ready: BTreeSet<(u128, TenantId)>,
    next_ticket: u64,
    sweep_at: usize,
}

/// The requests of one tenant.
struct Flow<W> {
    entitlement: Entitlement,
    /// The virtual time at which its next request starts.
    time: u128,
    used_slots: u64,
    is_writing_metadata: bool,
    /// The expected cost of the response to a receive.
    response_cost: u64,
    /// By ticket.
    waiting: BTreeMap<u64, (Work, W)>,
}

fn cost_of_bytes(bytes: usize) -> u64 {
    (bytes / BYTES_PER_COST) as u64
}

impl<W> Flow<W> {
    fn time_of(&self, cost: u64) -> u128 {
        u128::from(cost) * TIME_PER_COST / u128::from(self.entitlement.weight)
    }

    fn may_start(&self, work: Work) -> bool {
        !(self.is_writing_metadata && work == Work::MetadataWrite)
    }

    fn next_work(&self) -> Option<Work> {
        let (_, (work, _)) = self.waiting.first_key_value()?;
        Some(*work).filter(|work| self.may_start(*work))
    }

    fn expected_cost(&self, work: Work) -> u64 {
        match work {
            Work::Receive => 1 + self.response_cost,
            Work::MetadataWrite => METADATA_WRITE_COST,
            Work::Other { bytes } | Work::Job { bytes, .. } => 1 + cost_of_bytes(bytes),
        }
    }

    fn slots(&self, work: Work) -> u64 {
        match work {
            Work::MetadataWrite => METADATA_WRITE_SLOTS,
            Work::Receive | Work::Other { .. } if self.entitlement.is_wide => {
                let slots = self.expected_cost(work) * SLOT / u64::from(WIDE_FACTOR);
                slots.min(WIDE_REQUEST_SLOTS_MAX * SLOT)
            }
            Work::Receive | Work::Other { .. } => {
                self.expected_cost(work).min(REQUEST_SLOTS_MAX) * SLOT
            }
            Work::Job { slot_parts, .. } => {
                self.expected_cost(work).min(REQUEST_SLOTS_MAX) * slot_parts
            }
        }
    }
}

impl<W> Scheduler<W> {
    /// A scheduler for a process with this many runtime threads.
    pub fn new(threads: usize) -> Self {
        let window_min = SLOTS_PER_THREAD * threads.max(2) as u64;
        Self {
            window_min,
            window: window_min,
            used_slots: 0,
            now: u128::from(CREDIT_MAX) * TIME_PER_COST,
            flows: BTreeMap::new(),
            ready: BTreeSet::new(),
            next_ticket: 0,
            sweep_at: SWEEP_MIN,
        }
    }

    /// The slots that are in use, and the most that can be.
    pub fn slots(&self) -> (u64, u64) {
        (self.used_slots.div_ceil(SLOT), 2 * self.window / SLOT)
    }

    /// Sets the window to so many slots above its minimum.
    pub fn resize_window(&mut self, extra_slots: u64) {
        self.window = self.window_min + extra_slots * SLOT;
    }

    /// How many times the smallest window fits into the current one.
    pub fn window_factor(&self) -> u32 {
        (self.window / self.window_min) as u32
    }

    /// Whether a request waits only for slots.
    pub fn lacks_slots(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Whether requests wait for slots, and none of them belongs to this tenant.
    pub fn only_others_lack_slots(&self, tenant: TenantId) -> bool {
        let flow = self.flows.get(&tenant);
        self.lacks_slots() && flow.is_none_or(|flow| flow.waiting.is_empty())
    }

    /// Whether requests wait for slots, and all of them belong to this tenant.
    pub fn is_only_waiting_tenant(&self, tenant: TenantId) -> bool {
        self.lacks_slots() && self.ready.iter().all(|(_, waiting)| *waiting == tenant)
    }

    /// Starts a request that need not wait. Otherwise the caller passes it to [`Self::enqueue`].
    pub fn try_start(
        &mut self,
        tenant: TenantId,
        entitlement: Entitlement,
        work: Work,
    ) -> Option<Grant> {
        self.sweep();
        let flow = self.flows.entry(tenant).or_insert_with(|| Flow {
            entitlement,
            time: 0,
            used_slots: 0,
            is_writing_metadata: false,
            response_cost: 0,
            waiting: BTreeMap::new(),
        });
        flow.entitlement = entitlement;
        if !flow.waiting.is_empty() {
            return None;
        }
        flow.time = flow.time.max(self.now - flow.time_of(CREDIT_MAX));
        if !flow.may_start(work) {
            return None;
        }
        let slots = flow.slots(work);
        if self.ready.is_empty() && self.used_slots + slots <= self.window {
            return Some(self.start_in_turn(tenant, work));
        }
        self.may_overtake(tenant, slots)
            .then(|| self.start(tenant, work))
    }

    /// Whether a tenant is quiet, and may use so many more slots although the window is full.
    ///
    /// Overtaking leaves `now` unchanged, so a tenant can spend its lead only once.
    fn may_overtake(&self, tenant: TenantId, slots: u64) -> bool {
        let flow = &self.flows[&tenant];
        let is_next_busy = self
            .ready
            .first()
            .is_some_and(|(_, next)| self.flows[next].used_slots > QUIET_SLOTS);
        let lead = if is_next_busy { QUIET_LEAD } else { 0 };
        flow.time <= self.now + flow.time_of(lead)
            && flow.used_slots + slots <= QUIET_SLOTS
            && self.used_slots + slots <= 2 * self.window
    }

    /// Adds a request that [`Self::try_start`] has just declined. Returns a ticket for [`Self::cancel`].
    pub fn enqueue(&mut self, tenant: TenantId, work: Work, waiter: W) -> u64 {
        self.next_ticket += 1;
        let ticket = self.next_ticket;
        self.update(tenant, |flow| flow.waiting.insert(ticket, (work, waiter)));
        ticket
    }

    /// Removes a request, if it still waits.
    pub fn cancel(&mut self, tenant: TenantId, ticket: u64) {
        self.update(tenant, |flow| flow.waiting.remove(&ticket));
    }

    /// Applies a reduced share to a tenant's waiting jobs: each unit of their cost occupies at least `parts` of a slot.
    pub fn enlarge_waiting_jobs(&mut self, tenant: TenantId, parts: u64) {
        self.update(tenant, |flow| {
            for (work, _) in flow.waiting.values_mut() {
                if let Work::Job { slot_parts, .. } = work {
                    *slot_parts = parts.max(*slot_parts);
                }
            }
        });
    }

    /// Starts the next waiting request, if there is room for it. Smaller ones do not overtake it, or it could starve.
    pub fn start_next(&mut self) -> Option<(W, Grant)> {
        let (_, tenant) = *self.ready.first()?;
        let flow = &self.flows[&tenant];
        if self.used_slots + flow.slots(flow.next_work()?) > self.window {
            return None;
        }
        let (_, (work, waiter)) = self.update(tenant, |flow| flow.waiting.pop_first())??;
        Some((waiter, self.start_in_turn(tenant, work)))
    }

    /// Frees the slots of a request.
    pub fn release(&mut self, grant: Grant) {
        self.used_slots -= grant.slots;
        self.update(grant.tenant, |flow| {
            flow.used_slots -= grant.slots;
            match grant.work {
                Work::MetadataWrite => flow.is_writing_metadata = false,
                Work::Receive => flow.response_cost /= 2,
                Work::Other { .. } | Work::Job { .. } => {}
            }
        });
    }

    /// Charges a tenant for a response, after its request was released.
    pub fn charge_response(&mut self, tenant: TenantId, work: Work, bytes: usize) {
        let cost = cost_of_bytes(bytes);
        if cost == 0 {
            return;
        }
        self.update(tenant, |flow| {
            flow.time += flow.time_of(cost);
            if work == Work::Receive {
                flow.response_cost = flow.response_cost.max(cost);
            }
        });
    }

    fn start_in_turn(&mut self, tenant: TenantId, work: Work) -> Grant {
        self.now = self.now.max(self.flows[&tenant].time);
        self.start(tenant, work)
    }

    fn start(&mut self, tenant: TenantId, work: Work) -> Grant {
        let started = self.update(tenant, |flow| {
            let (cost, slots) = (flow.expected_cost(work), flow.slots(work));
            // A response is charged when its size is known.
            flow.time += flow.time_of(if work == Work::Receive { 1 } else { cost });
            flow.used_slots += slots;
            flow.is_writing_metadata |= work == Work::MetadataWrite;
            Grant {
                tenant,
                work,
                cost,
                is_wide: flow.entitlement.is_wide && work != Work::MetadataWrite,
                slots,
            }
        });
        let grant = started.expect("a tenant with a request has a flow");
        self.used_slots += grant.slots;
        grant
    }

    /// Changes a flow, and its place in `ready` with it.
    fn update<T>(&mut self, tenant: TenantId, change: impl FnOnce(&mut Flow<W>) -> T) -> Option<T> {
        let flow = self.flows.get_mut(&tenant)?;
        self.ready.remove(&(flow.time, tenant));
        let changed = change(flow);
        if flow.next_work().is_some() {
            self.ready.insert((flow.time, tenant));
        }
        Some(changed)
    }

    /// Removes idle tenants whenever the number of tenants has doubled.
    fn sweep(&mut self) {
        if self.flows.len() >= self.sweep_at {
            let is_active = |flow: &Flow<W>| flow.used_slots > 0 || !flow.waiting.is_empty();
            self.flows.retain(|_, flow| is_active(flow));
            self.sweep_at = SWEEP_MIN.max(2 * self.flows.len());
        }
    }
}

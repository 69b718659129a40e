//! Memory for message bodies that pass through this node, in both directions.
//!
//! One budget counts the bodies of requests until they are answered, and those of answers until the client
//! has taken them. So a thousand slow consumers take no more than the budget. What does not fit waits or is
//! refused. A part of the budget is only for small requests and answers, which go on while large ones fill
//! the rest.
//!
//! Once three quarters of a part are in use, only a tenant below its weighted share gets more of it. The shares leave a
//! reserve for tenants that hold little.
//!
//! A response from another node that finds no room waits briefly without being counted; see `router/attempt.rs`.
//!
//! Invariant: the bytes counted are those of the permits that exist.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard};

use hikyaku_metadata::TenantId;
use hikyaku_raft::SHARED_BODY_BYTES;
use hikyaku_tasks::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// The largest body that counts as small, in bytes: ten messages of usual size.
pub(crate) const SMALL_BYTES: usize = 64 << 10;

/// The part of the budget for small bodies only: one in so many.
const SMALL_PART: usize = 8;

/// Memory is reserved for messages that may not come only while at most one in so many bytes is in use.
const SPARE_PART: usize = 8;

/// The reserve of each part: one in so many.
const RESERVE_PART: usize = 16;

/// The reserve has room for at least so many holders.
const RESERVE_HOLDERS: usize = 4;

/// The budget of a node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct BodyMemory {
    budget: Arc<Budget>,
    /// Whose share the permits count towards.
    holder: Option<BodyHolder>,
    /// The most bytes of bodies in one response of a partition.
    response_bytes_max: usize,
    /// Whether a response may exceed that limit if its sizes were underestimated.
    is_limit_soft: bool,
}

/// A tenant as the holder of a share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BodyHolder {
    /// The tenant.
    pub tenant: TenantId,
    /// Its weight, at least 1.
    pub weight: u32,
    /// Requests that only claim to be the tenant's have a separate share, so that forged ones cannot use up its own.
    pub is_verified: bool,
}

#[derive(Debug)]
struct Budget {
    small: Part,
    /// For all bodies. Small ones use it when their own part is full.
    large: Part,
    freed: Notify,
}

#[derive(Debug)]
struct Part {
    limit_bytes: usize,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    bytes: usize,
    /// The bytes and the weight of each holder that has any bytes.
    by_holder: BTreeMap<(TenantId, bool), (usize, u32)>,
    /// The sum of those weights.
    weights: u64,
}

/// Bytes of the budget. They are free again when the last clone is dropped, and any permit that it shares a count with.
#[derive(Clone, Debug)]
pub struct BodyPermit {
    counted: Arc<Counted>,
    bytes: usize,
}

/// Bytes that are counted in each part.
#[derive(Debug)]
struct Counted {
    memory: BodyMemory,
    in_small: AtomicUsize,
    in_large: AtomicUsize,
}

/// Gives out the permits of one receive. Its bodies below [`SHARED_BODY_BYTES`] share an allocation, and so a count.
pub(crate) struct ReceivePermits(Arc<Counted>);

impl BodyHolder {
    fn key(self) -> (TenantId, bool) {
        (self.tenant, self.is_verified)
    }
}

impl Part {
    fn new(limit_bytes: usize) -> Self {
        Self {
            limit_bytes,
            usage: Mutex::default(),
        }
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock()
    }

    /// The free bytes, and how many more bytes are within the holder's share.
    fn room(&self, usage: &Usage, holder: Option<BodyHolder>) -> (usize, usize) {
        let free = self.limit_bytes.saturating_sub(usage.bytes);
        let Some(holder) = holder else {
            return (free, usize::MAX);
        };
        let (held, counted_weight) = usage
            .by_holder
            .get(&holder.key())
            .copied()
            .unwrap_or_default();
        let weights = usage.weights - u64::from(counted_weight) + u64::from(holder.weight);
        let reserve = self.limit_bytes / RESERVE_PART;
        let share = (self.limit_bytes - reserve) / weights as usize * holder.weight as usize;
        let while_plentiful = free.saturating_sub(self.limit_bytes / 4);
        let of_share = share.saturating_sub(held).min(free.saturating_sub(reserve));
        let of_reserve = share.min(reserve / RESERVE_HOLDERS).saturating_sub(held);
        (free, while_plentiful.max(of_share).max(of_reserve))
    }

    /// Counts a body if it fits and its holder is below its share, which the body may then exceed.
    fn take(&self, holder: Option<BodyHolder>, bytes: usize) -> bool {
        let mut usage = self.usage();
        let (free, allowed) = self.room(&usage, holder);
        let has_room = bytes == 0 || (bytes <= free && allowed > 0);
        if has_room {
            usage.add(holder, bytes);
        }
        has_room
    }
}

impl Usage {
    fn add(&mut self, holder: Option<BodyHolder>, bytes: usize) {
        self.bytes += bytes;
        if let Some(holder) = holder.filter(|_| bytes > 0) {
            let (held, weight) = self.by_holder.entry(holder.key()).or_default();
            self.weights = self.weights - u64::from(*weight) + u64::from(holder.weight);
            (*held, *weight) = (*held + bytes, holder.weight);
        }
    }

    fn remove(&mut self, holder: Option<BodyHolder>, bytes: usize) {
        self.bytes -= bytes;
        if let Some(holder) = holder.filter(|_| bytes > 0) {
            let counted = self.by_holder.get_mut(&holder.key());
            let (held, weight) = counted.expect("the holder of a permit is counted");
            *held -= bytes;
            if *held == 0 {
                self.weights -= u64::from(*weight);
                self.by_holder.remove(&holder.key());
            }
        }
    }
}

impl BodyMemory {
    /// `limit_bytes` is the whole budget. `largest_bytes` is what a single request may need; it gets that
    /// much when nothing else is here.
    pub fn new(limit_bytes: usize, largest_bytes: usize) -> Self {
        let small = limit_bytes / SMALL_PART;
        let small = small.min(limit_bytes.saturating_sub(largest_bytes));
        let budget = Arc::new(Budget {
            small: Part::new(small),
            large: Part::new(limit_bytes - small),
            freed: Notify::new(),
        });
        Self {
            budget,
            holder: None,
            response_bytes_max: usize::MAX,
            is_limit_soft: false,
        }
    }

    /// The same budget, for the bodies of one tenant.
    #[must_use]
    pub fn of(&self, holder: BodyHolder) -> Self {
        Self {
            holder: Some(holder),
            ..self.clone()
        }
    }

    /// The same budget, for a receive that takes at most so many bytes from a partition.
    pub(crate) fn at_most(self, response_bytes_max: usize) -> Self {
        Self {
            response_bytes_max,
            ..self
        }
    }

    /// Whose share the permits count towards.
    pub(crate) fn tenant(&self) -> Option<TenantId> {
        self.holder.map(|holder| holder.tenant)
    }

    pub(crate) const fn response_bytes_max(&self) -> usize {
        self.response_bytes_max
    }

    /// The same budget, with a limit that applies only to the estimated size of a response.
    pub(crate) fn with_soft_limit(self, bytes: usize) -> Self {
        Self {
            is_limit_soft: true,
            ..self.at_most(bytes)
        }
    }

    /// The size at which a leader ends a response, and returns the remaining messages.
    pub(crate) const fn hard_limit_bytes(&self) -> usize {
        if self.is_limit_soft {
            usize::MAX
        } else {
            self.response_bytes_max
        }
    }

    /// For a node that serves no clients.
    pub(crate) fn unlimited() -> Self {
        Self::new(usize::MAX, usize::MAX)
    }

    /// Bytes of bodies that are here now.
    pub fn used_bytes(&self) -> usize {
        let small = self.budget.small.usage().bytes;
        small + self.budget.large.usage().bytes
    }

    /// Counts a body, if there is room for it.
    pub fn take(&self, bytes: usize) -> Option<BodyPermit> {
        self.nothing_counted().take(bytes)
    }

    /// Counts bytes that have arrived already, even without room. Others wait for them.
    pub fn count(&self, bytes: usize) -> BodyPermit {
        self.nothing_counted().count(bytes)
    }

    /// How much of `wanted_bytes` is free and within the holder's share.
    pub(crate) fn room(&self, wanted_bytes: usize) -> usize {
        let room_in = |part: &Part| {
            let (free, allowed) = part.room(&part.usage(), self.holder);
            free.min(allowed).min(wanted_bytes)
        };
        let small = room_in(&self.budget.small).min(SMALL_BYTES);
        if small == wanted_bytes {
            return small;
        }
        small.max(room_in(&self.budget.large))
    }

    /// Reserves as much of `wanted_bytes` as there is room for, and at least `least_bytes`.
    pub(crate) fn reserve(&self, least_bytes: usize, wanted_bytes: usize) -> Option<BodyPermit> {
        let bytes = self.room(wanted_bytes).max(least_bytes);
        self.take(bytes).or_else(|| self.take(least_bytes))
    }

    /// Reserves memory for messages that may not come, if the budget is nearly unused.
    pub(crate) fn reserve_spare(&self, bytes: usize) -> Option<BodyPermit> {
        if self.used_bytes() + bytes > self.budget.large.limit_bytes / SPARE_PART {
            return None;
        }
        self.take(bytes)
    }

    /// Whether a holder may keep a response that has arrived: it fits into its share, or is its only large one.
    pub(crate) fn may_keep(&self, bytes: usize) -> bool {
        let fits = |part: &Part| {
            let (free, allowed) = part.room(&part.usage(), self.holder);
            bytes <= free.min(allowed)
        };
        let Budget { small, large, .. } = &*self.budget;
        let has_others = |holder: BodyHolder| large.usage().by_holder.contains_key(&holder.key());
        (bytes <= SMALL_BYTES && fits(small)) || fits(large) || !self.holder.is_some_and(has_others)
    }

    /// Like [`Self::count`] for each body of a receive. Those below [`SHARED_BODY_BYTES`] share a count.
    pub(crate) fn count_each(
        &self,
        sizes: impl Iterator<Item = usize> + Clone,
    ) -> impl Iterator<Item = BodyPermit> {
        let is_shared = |bytes: &usize| *bytes < SHARED_BODY_BYTES;
        let shared = self.count(sizes.clone().filter(is_shared).sum());
        sizes.map(move |bytes| match is_shared(&bytes) {
            true => BodyPermit {
                bytes,
                ..shared.clone()
            },
            false => self.count(bytes),
        })
    }

    /// For a receive that reads one body after the other.
    pub(crate) fn receive_permits(&self) -> ReceivePermits {
        ReceivePermits(self.nothing_counted())
    }

    /// Waits until [`Self::reserve`] succeeds.
    pub(crate) async fn wait_for(
        &self,
        least_bytes: usize,
        wanted_bytes: usize,
        until: Instant,
    ) -> Option<BodyPermit> {
        loop {
            let freed = self.budget.freed.notified();
            if let Some(permit) = self.reserve(least_bytes, wanted_bytes) {
                return Some(permit);
            }
            timeout_at(until, freed).await.ok()?;
        }
    }

    /// Waits until [`Self::may_keep`] holds. `false` if the time is over first.
    pub(crate) async fn wait_to_keep(&self, bytes: usize, until: Instant) -> bool {
        loop {
            let freed = self.budget.freed.notified();
            if self.may_keep(bytes) {
                return true;
            }
            if timeout_at(until, freed).await.is_err() {
                return false;
            }
        }
    }

    fn nothing_counted(&self) -> Arc<Counted> {
        Arc::new(Counted {
            memory: self.clone(),
            in_small: AtomicUsize::new(0),
            in_large: AtomicUsize::new(0),
        })
    }
}

impl Counted {
    /// Counts one more body, if there is room for it.
    fn add(&self, bytes: usize) -> bool {
        let BodyMemory { budget, holder, .. } = &self.memory;
        let counter = if bytes <= SMALL_BYTES && budget.small.take(*holder, bytes) {
            &self.in_small
        } else if budget.large.take(*holder, bytes) {
            &self.in_large
        } else {
            return false;
        };
        counter.fetch_add(bytes, Ordering::Relaxed);
        true
    }

    fn count(self: Arc<Self>, bytes: usize) -> BodyPermit {
        if !self.add(bytes) {
            self.memory
                .budget
                .large
                .usage()
                .add(self.memory.holder, bytes);
            self.in_large.fetch_add(bytes, Ordering::Relaxed);
        }
        BodyPermit {
            counted: self,
            bytes,
        }
    }

    fn take(self: Arc<Self>, bytes: usize) -> Option<BodyPermit> {
        self.add(bytes).then_some(BodyPermit {
            counted: self,
            bytes,
        })
    }
}

impl ReceivePermits {
    /// See [`BodyMemory::count`].
    pub(crate) fn count(&self, bytes: usize) -> BodyPermit {
        if bytes < SHARED_BODY_BYTES {
            Arc::clone(&self.0).count(bytes)
        } else {
            self.0.memory.count(bytes)
        }
    }

    /// See [`BodyMemory::take`].
    pub(crate) fn take(&self, bytes: usize) -> Option<BodyPermit> {
        match bytes < SHARED_BODY_BYTES {
            true => Arc::clone(&self.0).take(bytes),
            false => self.0.memory.take(bytes),
        }
    }
}

impl BodyPermit {
    /// How many bytes it counts.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Frees up to `bytes` of a reservation, for a body that is counted next. It wakes no waiting task, and
    /// [`Self::bytes`] stays the same.
    pub(crate) fn spend(&self, bytes: usize) {
        let Counted {
            memory,
            in_small,
            in_large,
        } = &*self.counted;
        // A reservation is in one part.
        let (part, counter) = match in_small.load(Ordering::Relaxed) {
            0 => (&memory.budget.large, in_large),
            _ => (&memory.budget.small, in_small),
        };
        let mut usage = part.usage();
        let spent = bytes.min(counter.load(Ordering::Relaxed));
        counter.fetch_sub(spent, Ordering::Relaxed);
        usage.remove(memory.holder, spent);
    }

    /// The budget that it counts in, for the same holder.
    pub fn memory(&self) -> BodyMemory {
        self.counted.memory.clone()
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let BodyMemory { budget, holder, .. } = &self.memory;
        for (part, counter) in [
            (&budget.small, &mut self.in_small),
            (&budget.large, &mut self.in_large),
        ] {
            if let bytes @ 1.. = *counter.get_mut() {
                part.usage().remove(*holder, bytes);
                budget.freed.notify_waiters();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const MEBIBYTE: usize = 1 << 20;

    #[test]
    fn large_ones_leave_room_for_small_ones() {
        let memory = BodyMemory::new(8 * MEBIBYTE, MEBIBYTE);
        let held: Vec<_> = (0..9).filter_map(|_| memory.take(MEBIBYTE)).collect();
        assert_eq!(held.len(), 7);
        let small: Vec<_> = (0..99).filter_map(|_| memory.take(SMALL_BYTES)).collect();
        assert_eq!(small.len(), MEBIBYTE / SMALL_BYTES);
        assert!(memory.take(1).is_none());
        drop(small);
        let more = memory.count(9 * MEBIBYTE);
        assert!(memory.take(SMALL_BYTES).is_some());
        drop((held, more));
        assert_eq!(memory.used_bytes(), 0);
    }

    fn of(memory: &BodyMemory, number: u8, weight: u32) -> BodyMemory {
        memory.of(BodyHolder {
            tenant: TenantId::parse(&format!("{number:012}")).unwrap(),
            weight,
            is_verified: true,
        })
    }

    fn fill(memory: &BodyMemory) -> Vec<BodyPermit> {
        std::iter::from_fn(|| memory.take(MEBIBYTE)).collect()
    }

    #[test]
    fn a_tenant_alone_gets_all_but_a_reserve_that_no_other_can_use_up() {
        let memory = BodyMemory::new(256 * MEBIBYTE, 256 * MEBIBYTE);
        let held = [1, 2, 3].map(|number| fill(&of(&memory, number, 1)));
        assert_eq!(held.each_ref().map(Vec::len), [240, 4, 4]);
        assert_eq!(of(&memory, 1, 1).room(MEBIBYTE), 0);
        drop(held);
        let usage = memory.budget.large.usage();
        assert_eq!(
            (usage.bytes, usage.weights, usage.by_holder.len()),
            (0, 0, 0)
        );
    }

    #[test]
    fn scarce_memory_goes_to_tenants_by_weight() {
        let memory = BodyMemory::new(256 * MEBIBYTE, 256 * MEBIBYTE);
        let (light, heavy) = (of(&memory, 1, 1), of(&memory, 2, 3));
        let (mut of_light, mut of_heavy) = (fill(&light), fill(&heavy));
        for _ in 0..500 {
            of_light.pop();
            of_light.extend(fill(&light));
            of_heavy.extend(fill(&heavy));
        }
        assert_eq!((of_light.len(), of_heavy.len()), (60, 180));
    }

    #[test]
    fn the_small_bodies_of_a_receive_are_counted_until_the_last_is_gone() {
        let memory = of(&BodyMemory::new(8 * MEBIBYTE, MEBIBYTE), 1, 1);
        let sizes = [100, SHARED_BODY_BYTES, 200, 300];
        let read = || {
            let permits = memory.receive_permits();
            Vec::from_iter(sizes.map(|bytes| permits.take(bytes).unwrap()))
        };
        let arrive = || Vec::from_iter(memory.count_each(sizes.into_iter()));
        for receive in [&read as &dyn Fn() -> Vec<BodyPermit>, &arrive] {
            let mut permits = receive();
            assert!(permits.iter().map(BodyPermit::bytes).eq(sizes));
            assert_eq!(memory.used_bytes(), SHARED_BODY_BYTES + 600);
            permits.truncate(1);
            assert_eq!(memory.used_bytes(), 600);
            permits.clear();
            assert_eq!(memory.used_bytes(), 0);
        }
    }

    #[test]
    fn small_bodies_fill_both_parts_and_no_more() {
        let memory = BodyMemory::new(64 << 10, 1 << 10);
        let permits = memory.receive_permits();
        assert_eq!(std::iter::from_fn(|| permits.take(1 << 10)).count(), 64);
        drop(permits);
        assert_eq!(memory.used_bytes(), 0);
    }

    #[test]
    fn the_largest_request_finds_room_in_the_smallest_budget() {
        let memory = BodyMemory::new(4 * MEBIBYTE, 4 * MEBIBYTE);
        assert!(memory.take(4 * MEBIBYTE).is_some());
    }

    #[test]
    fn a_reservation_takes_what_is_free_and_passes_it_to_bodies() {
        let memory = BodyMemory::new(8 * MEBIBYTE, MEBIBYTE);
        let reserved = memory.reserve(MEBIBYTE, 10 * MEBIBYTE).unwrap();
        assert_eq!(reserved.bytes(), 7 * MEBIBYTE);
        assert!(memory.reserve(MEBIBYTE, MEBIBYTE).is_none());
        assert!(memory.reserve_spare(1).is_none());
        reserved.spend(MEBIBYTE);
        let _body = memory.count(MEBIBYTE);
        assert_eq!(memory.used_bytes(), 7 * MEBIBYTE);
        drop(reserved);
        assert_eq!(memory.used_bytes(), MEBIBYTE);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn who_waits_gets_what_is_given_back() {
        let memory = BodyMemory::new(MEBIBYTE, MEBIBYTE);
        let held = memory.take(MEBIBYTE).unwrap();
        let soon = Instant::now() + Duration::from_secs(1);
        assert!(memory.wait_for(1, 1, soon).await.is_none());
        let waiting = memory.wait_for(1, MEBIBYTE, soon + Duration::from_secs(1));
        let (got, ()) = tokio::join!(waiting, async { drop(held) });
        assert!(got.is_some());
    }
}

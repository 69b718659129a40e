//! Caches the parsed subscriptions of topics, or rules of buses, until the topic's or bus's record changes. Each change of
//! a subscription or rule changes that record too.

use std::collections::{BinaryHeap, HashMap};
use std::sync::{Arc, MutexGuard};

use hikyaku_cluster::Catalogue;
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_queue::QueueId;
use hikyaku_tasks::Mutex;

/// The estimated memory of all plans of a cache, in bytes. Beyond it plans are evicted.
const CACHED_BYTES_MAX: usize = 64 << 20;

/// What an eviction leaves. It visits every plan, so it makes room for many.
const RETAINED_BYTES_MAX: usize = CACHED_BYTES_MAX / 8 * 7;

/// Plans of deleted topics and buses are dropped whenever the cache has doubled, from this size on.
const FIRST_EVICTION_BYTES: usize = 256 << 10;

/// A plan: a topic or a bus in parsed form.
pub trait Cacheable: Sized {
    /// Parses it; `None` if it is deleted.
    fn build(catalogue: &Catalogue, id: QueueId) -> Option<Self>;

    /// The record that it was made from.
    fn record(&self) -> &Arc<QueueRecord>;

    /// Its estimated memory.
    fn bytes(&self) -> usize;
}

/// The cache.
pub struct PlanCache<P>(Mutex<Cached<P>>);

struct Cached<P> {
    plans: HashMap<QueueId, Arc<P>>,
    bytes: usize,
    next_eviction_bytes: usize,
}

impl<P> Default for PlanCache<P> {
    fn default() -> Self {
        Self(Mutex::new(Cached {
            plans: HashMap::new(),
            bytes: 0,
            next_eviction_bytes: FIRST_EVICTION_BYTES,
        }))
    }
}

impl<P: Cacheable> PlanCache<P> {
    /// A plan as of this node's copy of the catalogue; `None` if its record is deleted.
    pub fn of(&self, catalogue: &Catalogue, id: QueueId) -> Option<Arc<P>> {
        if let Some(plan) = self.cached(catalogue, id) {
            return Some(plan);
        }
        let plan = Arc::new(P::build(catalogue, id)?);
        let mut cached = self.lock();
        if cached.bytes > cached.next_eviction_bytes {
            cached.evict(catalogue);
        }
        cached.bytes += plan.bytes();
        if let Some(replaced) = cached.plans.insert(id, Arc::clone(&plan)) {
            cached.bytes -= replaced.bytes();
        }
        Some(plan)
    }

    /// The same, unless it would have to be parsed.
    pub fn cached(&self, catalogue: &Catalogue, id: QueueId) -> Option<Arc<P>> {
        let current = catalogue.get(id)?;
        let cached = self.lock().plans.get(&id).cloned();
        cached.filter(|plan| Arc::ptr_eq(plan.record(), &current))
    }

    fn lock(&self) -> MutexGuard<'_, Cached<P>> {
        self.0.lock_ignoring_poison()
    }
}

impl<P: Cacheable> Cached<P> {
    /// Drops outdated plans, and then those of the tenants that hold most.
    fn evict(&mut self, catalogue: &Catalogue) {
        self.plans.retain(|id, plan| {
            catalogue
                .get(*id)
                .is_some_and(|current| Arc::ptr_eq(plan.record(), &current))
        });
        let sizes = self
            .plans
            .iter()
            .map(|(id, plan)| (plan.record().tenant, *id, plan.bytes()));
        for id in select_evictions(sizes, RETAINED_BYTES_MAX) {
            self.plans.remove(&id);
        }
        self.bytes = self.plans.values().map(|plan| plan.bytes()).sum();
        self.next_eviction_bytes = (2 * self.bytes).clamp(FIRST_EVICTION_BYTES, CACHED_BYTES_MAX);
    }
}

/// Takes the largest plan of the tenant that holds most, until the rest fits in `bytes_max`.
fn select_evictions(
    sizes: impl IntoIterator<Item = (TenantId, QueueId, usize)>,
    bytes_max: usize,
) -> Vec<QueueId> {
    let mut sizes = Vec::from_iter(sizes);
    sizes.sort_unstable_by_key(|&(_, id, bytes)| (bytes, id));
    // A plan's rank is what its tenant holds once all its larger plans are gone.
    let mut held = HashMap::<TenantId, usize>::new();
    let mut ranked = BinaryHeap::new();
    for (tenant, id, bytes) in sizes {
        let rank = held.entry(tenant).or_default();
        *rank += bytes;
        ranked.push((*rank, id, bytes));
    }
    let mut total: usize = held.values().sum();
    let mut evicted = Vec::new();
    while total > bytes_max
        && let Some((_, id, bytes)) = ranked.pop()
    {
        total -= bytes;
        evicted.push(id);
    }
    evicted
}

#[cfg(test)]
mod tests {
    use hikyaku_cluster::MemoryCopy;
    use hikyaku_metadata::Settings;
    use hikyaku_queue::Descriptor;

    use super::*;

    /// A plan whose topic is deleted as soon as it is parsed: the catalogue never has its record.
    struct DeletedPlan(Arc<QueueRecord>);

    impl Cacheable for DeletedPlan {
        fn build(_: &Catalogue, id: QueueId) -> Option<Self> {
            Some(Self(Arc::new(QueueRecord {
                tenant: TenantId::DEFAULT,
                name: String::new(),
                descriptor: Descriptor::of_a_gone_queue(id),
                settings: Settings::default(),
                tags: Default::default(),
                created_at_ms: 0,
                modified_at_ms: 0,
                purged_at_ms: None,
                revision: 0,
                moves: Vec::new(),
            })))
        }

        fn record(&self) -> &Arc<QueueRecord> {
            &self.0
        }

        fn bytes(&self) -> usize {
            FIRST_EVICTION_BYTES / 4
        }
    }

    #[test]
    fn deleted_plans_are_dropped_long_before_the_cache_is_full() {
        let catalogue = Catalogue::open(Arc::new(MemoryCopy::default()));
        let cache = PlanCache::<DeletedPlan>::default();
        for id in (1..=20).map(QueueId) {
            cache.of(&catalogue, id).expect("parsed");
            assert!(cache.lock().plans.len() <= 5, "after {id:?}");
        }
    }

    #[test]
    fn plans_are_evicted_from_the_tenant_that_holds_most() {
        let (noisy, quiet) = (TenantId::DEFAULT, TenantId::from_random(1));
        let sizes = [
            (quiet, QueueId(1), 45),
            (noisy, QueueId(2), 30),
            (noisy, QueueId(3), 40),
            (noisy, QueueId(4), 20),
        ];
        assert!(select_evictions(sizes, 135).is_empty());
        assert_eq!(select_evictions(sizes, 65), [3, 2].map(QueueId));
        assert_eq!(select_evictions(sizes, 64), [3, 2, 1].map(QueueId));
    }
}

//! Caches the parsed subscriptions of topics, or rules of buses, until the topic's or bus's record changes. Each change of
//! a subscription or rule changes that record too.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hikyaku_cluster::Catalogue;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::QueueId;

/// The estimated memory of all plans of a cache, in bytes. Beyond it the cache starts again.
const CACHED_BYTES_MAX: usize = 64 << 20;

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
}

impl<P> Default for PlanCache<P> {
    fn default() -> Self {
        Self(Mutex::new(Cached {
            plans: HashMap::new(),
            bytes: 0,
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
        if cached.bytes > CACHED_BYTES_MAX {
            (cached.plans, cached.bytes) = (HashMap::new(), 0);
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
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

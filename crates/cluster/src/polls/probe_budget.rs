//! Divides the probes of this process among tenants.
//!
//! A tenant may hold as many probes as remain free. One tenant therefore gets half of the budget, two get a third each,
//! and a new tenant finds room.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;

/// The least time between two repeated counts of one tenant's queues that have no probes.
const COUNT_SPACING: Duration = Duration::from_millis(10);

/// The probes of all tenants.
pub struct ProbeBudget(Mutex<State>);

struct State {
    free: usize,
    tenants: BTreeMap<TenantId, Usage>,
}

#[derive(Default)]
struct Usage {
    probes: usize,
    /// Each queue that waits for a count has a clone.
    pacer: Arc<tokio::sync::Mutex<()>>,
}

/// The probes of one queue. Dropping the reservation frees them.
pub struct Reservation<'a> {
    budget: &'a ProbeBudget,
    tenant: TenantId,
    probes: usize,
}

impl ProbeBudget {
    /// A budget of so many probes.
    pub fn new(probes: usize) -> Self {
        Self(Mutex::new(State {
            free: probes,
            tenants: BTreeMap::new(),
        }))
    }

    /// Reserves probes, if they fit into the tenant's share.
    pub fn reserve(&self, tenant: TenantId, probes: usize) -> Option<Reservation<'_>> {
        let state = &mut *self.0.lock();
        let free = state.free.checked_sub(probes)?;
        let usage = state.tenants.entry(tenant).or_default();
        if usage.probes + probes > free {
            return None;
        }
        usage.probes += probes;
        state.free = free;
        Some(Reservation {
            budget: self,
            tenant,
            probes,
        })
    }

    /// Waits until the tenant may count the messages of another queue. Queues are served in the order of arrival.
    pub async fn pace_count(&self, tenant: TenantId) {
        let pacer = Arc::clone(&self.0.lock().tenants.entry(tenant).or_default().pacer);
        let _guard = pacer.lock().await;
        tokio::time::sleep(COUNT_SPACING).await;
    }

    /// Removes the tenants that have no probe and wait for no count.
    pub fn remove_idle_tenants(&self) {
        let mut state = self.0.lock();
        state
            .tenants
            .retain(|_, usage| usage.probes > 0 || Arc::strong_count(&usage.pacer) > 1);
    }
}

impl Reservation<'_> {
    /// Whether the tenant is still within its share, which shrinks when other tenants reserve probes.
    pub fn is_within_share(&self) -> bool {
        let state = self.budget.0.lock();
        state.tenants[&self.tenant].probes <= state.free
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let mut state = self.budget.0.lock();
        state.free += self.probes;
        state.tenants.entry(self.tenant).or_default().probes -= self.probes;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::Instant;

    use super::*;

    const GREEDY: TenantId = TenantId::DEFAULT;
    const OTHER: TenantId = TenantId::SYSTEM;

    #[test]
    fn a_tenant_leaves_room_and_yields_to_another() {
        let budget = ProbeBudget::new(12);
        let mut held: Vec<_> = std::iter::from_fn(|| budget.reserve(GREEDY, 2)).collect();
        assert_eq!(held.len(), 3);
        let other = budget.reserve(OTHER, 2).unwrap();
        budget.remove_idle_tenants();
        assert!(other.is_within_share());
        assert!(!held[0].is_within_share());
        held.pop();
        assert!(held[0].is_within_share());
        assert!(budget.reserve(GREEDY, 2).is_none());
        assert!(budget.reserve(OTHER, 2).is_some());
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn counts_wait_only_for_those_of_the_same_tenant() {
        let budget = &ProbeBudget::new(0);
        let started = Instant::now();
        let counts = [GREEDY, GREEDY, GREEDY, OTHER].map(|tenant| async move {
            budget.pace_count(tenant).await;
            started.elapsed()
        });
        let delays = join_all(counts).await;
        assert!(delays[2] >= 3 * COUNT_SPACING, "{delays:?}");
        assert!(delays[3] < 2 * COUNT_SPACING, "{delays:?}");
    }
}

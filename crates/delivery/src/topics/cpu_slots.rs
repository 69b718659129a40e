//! Shares the processor between long computations of one kind: signatures, or filters.
//!
//! A job runs in time slices, each in a slot and on a thread outside the runtime. Between two slices its task runs, so
//! timers fire and the job can be cancelled. No tenant has more jobs in line than there are slots, so tenants take turns.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::cpu_bound;

/// A slice ends with the first step that completes after this time.
/// It is short because timers, cancellation and the jobs of other tenants wait for the end of a slice.
const SLICE: Duration = Duration::from_millis(3);

/// From this share of background work on, a tenant gets all slots and does not pause.
const FULL_SHARE: f64 = 2.0;

/// Below the full share, a job pauses between slices for this part of the last one's time. Threads that wake
/// on a busy core would otherwise wait for the kernel to preempt the job.
const PAUSE_RATIO: f64 = 0.5;

/// One slot for each thread of the runtime. Below the full share, a tenant gets half of them.
#[derive(Default)]
pub struct CpuSlots {
    shared: OnceLock<Semaphore>,
    tenants: TenantSlots,
}

/// One slot for each thread of the runtime, for every tenant that has a job in line or had one lately.
#[derive(Default)]
pub(super) struct TenantSlots(Mutex<HashMap<TenantId, Arc<Semaphore>>>);

impl TenantSlots {
    pub fn of(&self, tenant: TenantId) -> Arc<Semaphore> {
        let mut tenants = self.0.lock();
        if !tenants.contains_key(&tenant) {
            tenants.retain(|_, own| Arc::strong_count(own) > 1);
        }
        let new = || Arc::new(Semaphore::new(Handle::current().metrics().num_workers()));
        Arc::clone(tenants.entry(tenant).or_insert_with(new))
    }
}

impl CpuSlots {
    /// Calls `step` with each index below `steps`, and returns the results.
    pub async fn run<T>(
        &self,
        node: &Node,
        tenant: TenantId,
        steps: usize,
        step: impl FnMut(usize) -> T,
    ) -> Vec<T> {
        let share = node.background().share(tenant);
        let is_contended = share.is_some_and(|share| share < FULL_SHARE);
        if is_contended {
            node.background().note_limited(tenant);
        }
        self.run_in_slices(tenant, is_contended, SLICE, steps, step)
            .await
    }

    /// Runs a job that cannot be divided.
    pub async fn run_once<T>(
        &self,
        node: &Node,
        tenant: TenantId,
        mut job: impl FnMut() -> T,
    ) -> T {
        let mut results = self.run(node, tenant, 1, |_| job()).await;
        results.pop().expect("a step has a result")
    }

    async fn run_in_slices<T>(
        &self,
        tenant: TenantId,
        is_contended: bool,
        slice: Duration,
        steps: usize,
        mut step: impl FnMut(usize) -> T,
    ) -> Vec<T> {
        let slots = Handle::current().metrics().num_workers();
        let shared = self.shared.get_or_init(|| Semaphore::new(slots));
        let own = self.tenants.of(tenant);
        let permits = if is_contended && slots > 1 { 2 } else { 1 };
        // Held throughout, which bounds the memory of the jobs that have begun.
        let _own = own.acquire_many(permits).await;
        let mut results = Vec::with_capacity(steps);
        loop {
            let slot = shared.acquire().await;
            let started = Instant::now();
            cpu_bound::run(usize::MAX, || {
                for index in results.len()..steps {
                    results.push(step(index));
                    if started.elapsed() >= slice {
                        break;
                    }
                }
            });
            drop(slot);
            if results.len() == steps {
                return results;
            }
            match is_contended {
                true => sleep(started.elapsed().mul_f64(PAUSE_RATIO)).await,
                false => yield_now().await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    /// The jobs by the order of their steps. Each has two steps, in a slice each.
    async fn order_of(tenants: &[TenantId], is_contended: bool) -> Vec<usize> {
        let (slots, order) = (CpuSlots::default(), &Mutex::new(Vec::new()));
        let jobs = tenants.iter().enumerate().map(|(job, tenant)| {
            let step = move |_| order.lock().push(job);
            slots.run_in_slices(*tenant, is_contended, Duration::ZERO, 2, step)
        });
        join_all(jobs).await;
        order.lock().clone()
    }

    #[tokio::test(crate = "seeded")]
    async fn a_tenant_waits_for_one_slice_of_another_and_not_for_its_jobs() {
        let (busy, quiet) = (TenantId::DEFAULT, TenantId::from_random(1));
        let order = order_of(&[busy, busy, busy, quiet], false).await;
        assert_eq!(order, [0, 3, 0, 1, 3, 1, 2, 2]);
    }

    #[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
    async fn a_tenant_gets_all_slots_only_without_contention() {
        let jobs = [TenantId::DEFAULT; 2];
        assert_eq!(order_of(&jobs, false).await, [0, 1, 0, 1]);
        assert_eq!(order_of(&jobs, true).await, [0, 0, 1, 1]);
    }
}

//! What a node knows of delivery turns: the requests for the jobs that pass them, and who has delivered last.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, Weak};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{PartitionId, QueueId, TURN_MS};
use hikyaku_tasks::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

const HOLDERS_MAX: u64 = 4_096;

/// The requests for handovers that this node has received.
#[derive(Default)]
pub struct TurnRequests {
    state: Mutex<Requests>,
    has_new_jobs: Notify,
}

#[derive(Default)]
struct Requests {
    /// How to wake the job of each queue.
    wakers: BTreeMap<QueueId, Weak<Notify>>,
    new_jobs: Vec<(QueueId, PartitionId, Arc<Notify>)>,
    /// The earliest time of each tenant's next preemption.
    preemptions: BTreeMap<TenantId, Instant>,
    /// The partition that last delivered for a queue, by the queue's id modulo [`HOLDERS_MAX`].
    holders: BTreeMap<u64, PartitionId>,
}

impl TurnRequests {
    /// Wakes the job of a queue whose first partition, `home`, is led here, or starts one.
    pub fn add(&self, queue: QueueId, home: PartitionId) {
        let mut state = self.state();
        if let Some(requested) = state.wakers.get(&queue).and_then(Weak::upgrade) {
            return requested.notify_one();
        }
        let requested = Arc::new(Notify::new());
        state.wakers.insert(queue, Arc::downgrade(&requested));
        state.new_jobs.push((queue, home, requested));
        self.has_new_jobs.notify_one();
    }

    /// Waits for queues that need a job, and returns each with its first partition and what wakes the job.
    pub async fn new_jobs(&self) -> Vec<(QueueId, PartitionId, Arc<Notify>)> {
        self.has_new_jobs.notified().await;
        let mut state = self.state();
        state.wakers.retain(|_, waker| waker.strong_count() > 0);
        std::mem::take(&mut state.new_jobs)
    }

    /// Reserves a time to take the turn from a partition that still has messages. A handover writes to every partition of its queue,
    /// so all queues of a tenant together get as many as one queue would, divided by `cost`.
    pub fn reserve_preemption(&self, tenant: TenantId, cost: u32) -> Instant {
        let (mut state, now) = (self.state(), Instant::now());
        if !state.preemptions.contains_key(&tenant) {
            state.preemptions.retain(|_, next| *next > now);
        }
        let next = state.preemptions.entry(tenant).or_insert(now);
        let reserved = now.max(*next);
        *next = reserved + Duration::from_millis(TURN_MS) * cost;
        reserved
    }

    /// The partition that probably has the turn of a queue. It may be one of another queue.
    pub fn likely_holder(&self, queue: QueueId) -> Option<PartitionId> {
        self.state().holders.get(&(queue.0 % HOLDERS_MAX)).copied()
    }

    /// Notes a delivery.
    pub fn note_holder(&self, queue: QueueId, holder: PartitionId) {
        self.state().holders.insert(queue.0 % HOLDERS_MAX, holder);
    }

    fn state(&self) -> MutexGuard<'_, Requests> {
        self.state.lock()
    }
}

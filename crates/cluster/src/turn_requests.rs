//! Carries requests for the delivery turn from a partition's leader to the jobs that pass it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use hikyaku_queue::{PartitionId, QueueId};
use tokio::sync::Notify;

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

    fn state(&self) -> MutexGuard<'_, Requests> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

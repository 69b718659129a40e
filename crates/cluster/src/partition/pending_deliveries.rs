//! Tracks deliveries that may still return to their queue for lack of memory.
//!
//! A receive without a reservation hides its messages first, and returns them if their bodies find no memory. In
//! between, the queue looks empty to other receives. These wait for the outcome, and are throttled if messages return.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hikyaku_queue::{QueueId, RequestId};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// How long an empty receive waits for the outcome. Shorter than a router's attempt.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a delivery is tracked at most, since its return can be lost.
const TRACKING_TIMEOUT: Duration = Duration::from_secs(20);

/// The pending deliveries of a partition's leader.
#[derive(Default)]
pub struct PendingDeliveries(BTreeMap<QueueId, Vec<Pending>>);

struct Pending {
    receive: RequestId,
    since: Instant,
    /// The log time at which the visibility timeout ends.
    visible_at_ms: u64,
    /// Closed when the bodies have been read.
    lacks_memory: watch::Receiver<bool>,
}

/// Held while the bodies of a delivery are read.
pub struct DeliveryGuard(watch::Sender<bool>);

/// The deliveries that were pending when a receive found its queue empty.
#[derive(Default)]
pub struct Contention(Vec<watch::Receiver<bool>>);

impl PendingDeliveries {
    /// Tracks the delivery of a receive that has been applied.
    pub fn track(
        &mut self,
        queue: QueueId,
        receive: RequestId,
        visible_at_ms: u64,
    ) -> DeliveryGuard {
        let (guard, lacks_memory) = watch::channel(false);
        let pending = self.0.entry(queue).or_default();
        // Pruning only before the vector grows keeps the cost of a receive constant.
        if pending.len() == pending.capacity() {
            pending.retain(Pending::may_return);
        }
        pending.push(Pending {
            receive,
            since: Instant::now(),
            visible_at_ms,
            lacks_memory,
        });
        DeliveryGuard(guard)
    }

    /// The unread messages of a receive are visible again.
    pub fn returned(&mut self, queue: QueueId, receive: RequestId) {
        if let Some(pending) = self.0.get_mut(&queue) {
            pending.retain(|it| it.receive != receive);
        }
    }

    /// The deliveries of a queue that are pending now.
    pub fn contention(&self, queue: QueueId) -> Contention {
        let pending = self.0.get(&queue).into_iter().flatten();
        let pending = pending.filter(|it| it.may_return());
        Contention(pending.map(|it| it.lacks_memory.clone()).collect())
    }

    /// Whether a queue has a pending delivery whose visibility timeout has ended by the log time `at_ms`.
    pub fn has_overdue(&self, queue: QueueId, at_ms: u64) -> bool {
        let mut deliveries = self.0.get(&queue).into_iter().flatten();
        deliveries.any(|pending| pending.visible_at_ms <= at_ms && pending.may_return())
    }

    /// Forgets completed and expired deliveries.
    pub fn prune(&mut self, now: Instant) {
        self.0.retain(|_, pending| {
            pending.retain(|it| it.may_return() && now < it.since + TRACKING_TIMEOUT);
            !pending.is_empty()
        });
    }
}

impl Pending {
    fn may_return(&self) -> bool {
        let is_being_read = self.lacks_memory.has_changed().is_ok();
        is_being_read || *self.lacks_memory.borrow()
    }
}

impl DeliveryGuard {
    /// Reports that some of the messages return for lack of memory.
    pub fn report_lack_of_memory(&self) {
        self.0.send_replace(true);
    }
}

impl Contention {
    /// Whether the queue only looked empty. An outcome that is still unknown after the timeout counts as yes.
    pub async fn hides_messages(self) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let outcomes = self.0.into_iter().map(lacks_memory);
        let outcomes: FuturesUnordered<_> = outcomes.collect();
        let any = outcomes.any(std::future::ready);
        timeout(OUTCOME_TIMEOUT, any).await.unwrap_or(true)
    }
}

async fn lacks_memory(mut outcome: watch::Receiver<bool>) -> bool {
    outcome.wait_for(|lacks| *lacks).await.is_ok()
}

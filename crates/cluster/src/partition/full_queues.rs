//! The queues that have rejected copies for their length limit. The relays tell the leaders of the copies' partitions.

use std::collections::BTreeSet;

use hikyaku_queue::{Destination, PartitionId, QueueId};
use hikyaku_tasks::Mutex;

/// The outboxes that wait for a full queue, each with its own partition. A new leader finds them with its first deliveries.
#[derive(Default)]
pub struct FullQueues(Mutex<BTreeSet<(PartitionId, Destination)>>);

/// Keeps an outbox among the [`FullQueues`] until it is dropped.
pub struct FullQueueMark<'a> {
    queues: &'a FullQueues,
    outbox: (PartitionId, Destination),
}

impl FullQueues {
    /// Notes that an outbox of the partition `source` waits for room in its queue.
    pub fn mark(&self, source: PartitionId, destination: Destination) -> FullQueueMark<'_> {
        let outbox = (source, destination);
        self.0.lock().insert(outbox);
        FullQueueMark {
            queues: self,
            outbox,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Whether an outbox of the partition `source` waits for any partition of the queue.
    pub(crate) fn contains(&self, source: PartitionId, queue: QueueId) -> bool {
        let outbox = |partition| {
            let partition = PartitionId(partition);
            (source, Destination { queue, partition })
        };
        self.0
            .lock()
            .range(outbox(0)..=outbox(u32::MAX))
            .next()
            .is_some()
    }
}

impl Drop for FullQueueMark<'_> {
    fn drop(&mut self) {
        self.queues.0.lock().remove(&self.outbox);
    }
}

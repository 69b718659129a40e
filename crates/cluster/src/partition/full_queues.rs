//! The queues that have rejected copies for their length limit. The relays tell the leaders of the copies' partitions.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_queue::{Destination, Flow, PartitionId, QueueId, SubscriptionId};
use hikyaku_tasks::Mutex;

/// The outboxes that wait for a full queue, each with its own partition. A new leader finds them with its first deliveries.
#[derive(Default)]
pub struct FullQueues(Mutex<BTreeMap<(PartitionId, Destination), WaitingOutbox>>);

/// What the relay knows of an outbox that waits for a full queue.
pub struct WaitingOutbox {
    /// The highest number that the queue has taken.
    pub taken: u64,
    /// The topics, buses and schedule groups whose copies wait. The copies of others pass the limit.
    pub sources: BTreeSet<QueueId>,
}

/// Removes an outbox from the [`FullQueues`] when it is dropped.
pub struct FullQueueMark<'a> {
    queues: &'a FullQueues,
    outbox: (PartitionId, Destination),
}

impl FullQueues {
    /// The mark of an outbox in a partition. It has no effect until it is set.
    pub fn mark(&self, partition: PartitionId, destination: Destination) -> FullQueueMark<'_> {
        FullQueueMark {
            queues: self,
            outbox: (partition, destination),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// The flows of one subscription in a partition that wait for a queue, each with the highest number that the queue has taken.
    pub(crate) fn waiting_flows(
        &self,
        partition: PartitionId,
        (source, subscription): (QueueId, SubscriptionId),
        queue: QueueId,
    ) -> Vec<(Flow, u64)> {
        let outbox = |number| {
            let destination = Destination {
                queue,
                partition: PartitionId(number),
            };
            (partition, destination)
        };
        let outboxes = self.0.lock();
        outboxes
            .range(outbox(0)..=outbox(u32::MAX))
            .filter(|(_, waiting)| waiting.sources.contains(&source))
            .map(|((_, destination), waiting)| {
                let flow = Flow {
                    destination: *destination,
                    source,
                    subscription,
                };
                (flow, waiting.taken)
            })
            .collect()
    }
}

impl FullQueueMark<'_> {
    /// Notes that the outbox waits, or updates what is known of it.
    pub fn set(&self, waiting: WaitingOutbox) {
        self.queues.0.lock().insert(self.outbox, waiting);
    }
}

impl Drop for FullQueueMark<'_> {
    fn drop(&mut self) {
        self.queues.0.lock().remove(&self.outbox);
    }
}

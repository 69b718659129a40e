//! The queues that have rejected copies for their length limit. The relays tell the leaders of the copies' partitions.

use std::collections::BTreeMap;

use hikyaku_queue::{Destination, Flow, PartitionId, QueueId, SubscriptionId};
use hikyaku_tasks::Mutex;

/// The outboxes that wait for a full queue, by their own partition, each with the highest number that the queue has taken.
/// A new leader finds them with its first deliveries.
#[derive(Default)]
pub struct FullQueues(Mutex<BTreeMap<(PartitionId, Destination), u64>>);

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
            .map(|((_, destination), taken)| {
                let flow = Flow {
                    destination: *destination,
                    source,
                    subscription,
                };
                (flow, *taken)
            })
            .collect()
    }
}

impl FullQueueMark<'_> {
    /// Notes that the outbox waits, and the highest number that its queue has taken.
    pub fn set(&self, taken: u64) {
        self.queues.0.lock().insert(self.outbox, taken);
    }
}

impl Drop for FullQueueMark<'_> {
    fn drop(&mut self) {
        self.queues.0.lock().remove(&self.outbox);
    }
}

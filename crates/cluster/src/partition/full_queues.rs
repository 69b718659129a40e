//! The queues that have rejected copies for their length limit. The relays tell the leaders of the copies' partitions.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use hikyaku_queue::{Destination, Flow, PartitionId, QueueId, SubscriptionId};
use hikyaku_tasks::Mutex;

/// The outboxes that wait for a full queue, by their own partition, each with the highest number that the queue has taken.
/// A new leader finds them with its first deliveries.
#[derive(Default)]
pub struct FullQueues {
    outboxes: Mutex<BTreeMap<(PartitionId, Destination), u64>>,
    /// The length of `outboxes`, written under its lock. Every publish reads it, and needs no lock for that.
    len: AtomicUsize,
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
        self.len.load(Ordering::Relaxed) == 0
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
        let outboxes = self.outboxes.lock();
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
        let mut outboxes = self.queues.outboxes.lock();
        outboxes.insert(self.outbox, taken);
        self.queues.len.store(outboxes.len(), Ordering::Relaxed);
    }
}

impl Drop for FullQueueMark<'_> {
    fn drop(&mut self) {
        let mut outboxes = self.queues.outboxes.lock();
        outboxes.remove(&self.outbox);
        self.queues.len.store(outboxes.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_empty_unless_a_mark_is_set() {
        let queues = FullQueues::default();
        let [first, second] = [1, 2].map(|queue| {
            let destination = Destination {
                queue: QueueId(queue),
                partition: PartitionId(0),
            };
            queues.mark(PartitionId(0), destination)
        });
        assert!(queues.is_empty());

        first.set(1);
        first.set(2);
        drop(second);
        assert!(!queues.is_empty());

        drop(first);
        assert!(queues.is_empty());
    }
}

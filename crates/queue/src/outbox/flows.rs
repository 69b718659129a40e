//! The totals of outbox items by origin and destination, from which tenants are charged. They are not stored.

use std::collections::BTreeMap;

use super::statistics::Backlog;
use crate::PartitionId;

use super::commands::Destination;
use crate::ids::{QueueId, SubscriptionId};

/// The items of one subscription or replay in one outbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flow {
    /// The outbox.
    pub destination: Destination,
    /// The topic, or the queue that is replayed.
    pub source: QueueId,
    /// The subscription or replay.
    pub subscription: SubscriptionId,
}

/// The flows that have items.
#[derive(Debug, Default, Clone)]
pub(super) struct Flows(BTreeMap<Flow, Backlog>);

impl Flows {
    pub fn add(&mut self, flow: Flow, size_bytes: u32) {
        self.0.entry(flow).or_default().add(size_bytes);
    }

    pub fn remove(&mut self, flow: Flow, size_bytes: u32) {
        let backlog = self.0.get_mut(&flow).expect("every item is in a flow");
        backlog.remove(size_bytes);
        if backlog.messages == 0 {
            self.0.remove(&flow);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (Flow, Backlog)> {
        self.0.iter().map(|(flow, backlog)| (*flow, *backlog))
    }

    pub fn get(&self, flow: Flow) -> Backlog {
        self.0.get(&flow).copied().unwrap_or_default()
    }

    /// The flows of one outbox.
    pub fn of_outbox(&self, destination: Destination) -> impl Iterator<Item = (Flow, Backlog)> {
        let first = Flow {
            destination,
            source: QueueId(0),
            subscription: SubscriptionId([0; 16]),
        };
        let flows = self
            .0
            .range(first..)
            .map(|(flow, backlog)| (*flow, *backlog));
        flows.take_while(move |(flow, _)| flow.destination == destination)
    }

    /// What waits for all partitions of a queue from one subscription. It visits no other subscription's flows.
    pub fn to_queue(
        &self,
        (source, subscription): (QueueId, SubscriptionId),
        queue: QueueId,
    ) -> Backlog {
        let first_from = |partition: u32| {
            let first = Flow {
                destination: Destination {
                    queue,
                    partition: PartitionId(partition),
                },
                source: QueueId(0),
                subscription: SubscriptionId([0; 16]),
            };
            let (flow, _) = self.0.range(first..).next()?;
            (flow.destination.queue == queue).then_some(flow.destination)
        };
        let outboxes = std::iter::successors(first_from(0), |last| {
            first_from(last.partition.0.checked_add(1)?)
        });
        let own = outboxes.filter_map(|destination| {
            self.0.get(&Flow {
                destination,
                source,
                subscription,
            })
        });
        own.fold(Backlog::default(), |sum, more| Backlog {
            messages: sum.messages + more.messages,
            bytes: sum.bytes + more.bytes,
        })
    }
}

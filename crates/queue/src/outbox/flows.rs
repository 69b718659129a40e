//! The totals of outbox items by origin and destination, from which tenants are charged. They are not stored.

use std::collections::BTreeMap;

use super::commands::{Destination, Purpose};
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

/// The totals of a flow.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FlowSize {
    pub items: usize,
    pub published_bytes: u64,
    pub replayed_bytes: u64,
}

/// The flows that have items.
#[derive(Debug, Default, Clone)]
pub(super) struct Flows(BTreeMap<Flow, FlowSize>);

impl FlowSize {
    fn bytes_for(&mut self, purpose: Purpose) -> &mut u64 {
        match purpose {
            Purpose::Queue | Purpose::Buffer | Purpose::DeadLetter => &mut self.published_bytes,
            Purpose::Replay => &mut self.replayed_bytes,
        }
    }
}

impl Flows {
    pub fn add(&mut self, flow: Flow, purpose: Purpose, size_bytes: u32) {
        let size = self.0.entry(flow).or_default();
        size.items += 1;
        *size.bytes_for(purpose) += u64::from(size_bytes);
    }

    pub fn remove(&mut self, flow: Flow, purpose: Purpose, size_bytes: u32) {
        let size = self.0.get_mut(&flow).expect("every item is in a flow");
        size.items -= 1;
        *size.bytes_for(purpose) -= u64::from(size_bytes);
        if size.items == 0 {
            self.0.remove(&flow);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (Flow, FlowSize)> {
        self.0.iter().map(|(flow, size)| (*flow, *size))
    }
}

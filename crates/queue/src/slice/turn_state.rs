//! What a slice stores of the delivery turn.

use crate::coded::fields;

/// See [`crate::TurnStatus`].
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Turn {
    pub fence: u64,
    pub is_holder: bool,
    pub number: u64,
    /// The number of its latest turn with a delivery.
    pub served: u64,
    /// Log time of that delivery. It outlasts descriptors, or frequent changes would favour the first partition.
    pub delivered_at: Option<u64>,
    pub deliveries: u64,
    /// Log time at which the latest turn began.
    pub since: u64,
}

impl Turn {
    /// The fence never repeats, even if the slice is dropped and made again: an entry has fewer than 2^16 commands.
    pub fn move_fence(&mut self, index: u64) {
        self.fence = self.fence.saturating_add(1).max(index << 16);
    }

    pub fn count_deliveries(&mut self, deliveries: usize, now: u64) {
        self.delivered_at = Some(now);
        self.deliveries = self.deliveries.saturating_add(deliveries as u64);
        self.served = self.number;
    }
}

fields! { Turn { fence, is_holder, number, served, delivered_at, deliveries, since } }

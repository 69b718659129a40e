//! Tracks the forwarded messages that a backup has copied from outboxes, so that it can omit those that arrive later.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_proto::admin as wire;
use hikyaku_queue::{Destination, Partition, PartitionId, QueueId};

use super::bodies::StoredBodies;

/// An outbox item, by destination, source and number.
pub(super) type ItemKey = (Destination, PartitionId, u64);

/// The forwarded messages of one partition that stalled after the first stage.
pub(super) struct LateOutbox {
    pub source: PartitionId,
    pub messages: Vec<(ItemKey, wire::SavedMessage)>,
    pub bodies: StoredBodies,
}

/// The copied items that are not known to have arrived.
#[derive(Default)]
pub(super) struct WaitingItems {
    numbers: BTreeMap<(Destination, PartitionId), Vec<u64>>,
}

impl WaitingItems {
    pub fn add(&mut self, (to, source, number): ItemKey) {
        self.numbers.entry((to, source)).or_default().push(number);
    }

    /// Removes and returns the items for `queues` whose arrival `state` shows, in its own partition or in another.
    pub fn take_arrived(&mut self, state: &Partition, queues: &BTreeSet<QueueId>) -> Vec<ItemKey> {
        let mut arrived = Vec::new();
        for (&(to, source), numbers) in &mut self.numbers {
            if !queues.contains(&to.queue) {
                continue;
            }
            let marks = state.split_marks(to, source);
            let taken = numbers.extract_if(.., |number| marks.contains(*number));
            arrived.extend(taken.map(|number| (to, source, number)));
        }
        arrived
    }
}

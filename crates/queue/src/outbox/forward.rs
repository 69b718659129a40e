//! Puts forwarded messages into outboxes, and finds them there.

use super::commands::{Destination, Purpose, Target};
use super::flows::Flow;
use super::forwarded::{Forwarded, QUEUE_MESSAGE};
use super::{Item, Outboxes};
use crate::ids::{PackedName, QueueId, SubscriptionId};

/// The subscription of forwarded items. A real subscription has a random id.
const FORWARDED: SubscriptionId = SubscriptionId(*b"forwarded items.");

impl Flow {
    /// Whether its items have [`Purpose::Forward`].
    pub fn is_forwarded(&self) -> bool {
        self.subscription == FORWARDED
    }
}

impl Outboxes {
    /// The state of an item with [`Purpose::Forward`].
    pub fn forwarded(&self, item: &Item) -> Option<&Forwarded> {
        self.forwarded.get(&item.number)
    }

    pub(crate) fn forward(
        &mut self,
        destination: Destination,
        (body, size_bytes): (PackedName, u32),
        message: Forwarded,
        day_ms: u64,
    ) {
        let item = Item {
            number: 0,
            body,
            topic: destination.queue,
            subscription: FORWARDED,
            size_bytes,
            format: QUEUE_MESSAGE,
            purpose: Purpose::Forward,
        };
        let target = Target {
            destination,
            format: QUEUE_MESSAGE,
            is_buffer: false,
        };
        self.append(item, target, Purpose::Forward, day_ms);
        self.forwarded.insert(self.last_number, message);
    }

    /// How many forwarded messages wait for a queue.
    pub(crate) fn forwarded_to(&self, queue: QueueId) -> u64 {
        self.waiting_and_failed(queue, FORWARDED).0.messages
    }

    /// The group and the generation of each message that has left a queue, and waits here.
    pub(crate) fn forwarded_from(&self, queue: QueueId) -> impl Iterator<Item = (&str, u64)> {
        self.forwarded.iter().filter_map(move |(_, message)| {
            let (source, generation) = message.origin?;
            (source == queue).then_some((&*message.message_group, generation))
        })
    }
}

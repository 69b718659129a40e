//! Outbox items that move a message to another partition.
//!
//! A move between queues normally stays in its partition. After a FIFO queue has changed its spread, that would put one message
//! group into two partitions, which could not keep its order. Such a message is therefore *forwarded*.

use super::commands::{Destination, Purpose, Target};
use super::{Item, Outboxes};
use crate::backup::MessageState;
use crate::coded::fields;
use crate::ids::{Name, PackedName, QueueId, SubscriptionId};

/// The [`Target::format`] of an item whose body is a message of a queue.
pub const QUEUE_MESSAGE: u8 = u8::MAX;

/// The subscription of forwarded items. A real subscription has a random id.
const FORWARDED: SubscriptionId = SubscriptionId(*b"forwarded items.");

/// Estimated memory of a [`Forwarded`], with its texts.
pub(super) const FORWARDED_BYTES: usize = size_of::<Forwarded>() + 160;

/// What an outbox keeps of a forwarded message besides its [`Item`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forwarded {
    /// Its message group.
    pub message_group: String,
    /// For a dead letter: the queue that it has left, and its generation there.
    pub(crate) origin: Option<(QueueId, u64)>,
    /// The name that its latest redrive gave it, from which its id follows.
    pub redriven: Option<Name>,
    /// What its new queue has to know.
    pub past: Past,
}

/// What a queue learns of a forwarded message besides its body. Times are wall-clock times, in ms since the epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Past {
    /// That of the queue when the message left for it. A later purge drops the message.
    pub purge_epoch: u64,
    /// The time of its send. In an outbox, `None` stands for the time that is stored with the body.
    pub sent_at_ms: Option<u64>,
    /// The rest.
    pub state: MessageState,
}

impl Forwarded {
    /// Whether it is on its way to a dead-letter queue.
    pub fn is_dead_letter(&self) -> bool {
        self.origin.is_some()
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

    /// The group and the generation of each dead letter of a queue that waits here.
    pub(crate) fn dead_letters_from(&self, queue: QueueId) -> impl Iterator<Item = (&str, u64)> {
        self.forwarded.iter().filter_map(move |(_, message)| {
            let (source, generation) = message.origin?;
            (source == queue).then_some((&*message.message_group, generation))
        })
    }
}

fields! { Forwarded { message_group, origin, redriven, past } }
fields! { Past { purge_epoch, sent_at_ms, state } }

//! Outbox items that move a message to another partition.
//!
//! A move between queues normally stays in its partition. After a FIFO queue has changed its spread, that would put one message
//! group into two partitions, which could not keep its order. So would a redrive to a FIFO queue that has the group elsewhere.
//! Such a message is therefore *forwarded*.

use crate::backup::MessageState;
use crate::coded::fields;
use crate::ids::{Name, QueueId};

/// The `format` of an item whose body is a message of a queue.
pub const QUEUE_MESSAGE: u8 = u8::MAX;

/// Estimated memory of a [`Forwarded`], with its texts.
pub(super) const FORWARDED_BYTES: usize = size_of::<Forwarded>() + 160;

/// What an outbox keeps of a forwarded message besides its item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forwarded {
    /// Its message group.
    pub message_group: String,
    /// For a dead letter or a redriven message: the queue that it has left, and its generation there.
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
        self.past.state.dead_letter_source.is_some()
    }
}

fields! { Forwarded { message_group, origin, redriven, past } }
fields! { Past { purge_epoch, sent_at_ms, state } }

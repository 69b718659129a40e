//! Messages as a backup reads them from a partition, and the command that restores them.
//!
//! All times here are wall-clock times, in ms since the epoch: log time means nothing in another cluster.

use crate::coded::{fields, variants};
use crate::ids::Name;
use crate::options::Priority;
use crate::send_message::SendMessage;

/// What a queue knows of a message besides its body. A message in flight or in backoff counts as visible.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MessageState {
    /// The priority that it was sent with.
    pub priority: Priority,
    /// When its delay ends.
    pub due_at_ms: Option<u64>,
    /// Whether it enters the queue only then.
    pub is_scheduled: bool,
    /// When its time to live ends.
    pub expires_at_ms: Option<u64>,
    /// How often it was received.
    pub receive_count: u32,
    /// When it was first received.
    pub first_received_at_ms: Option<u64>,
    /// The queue whose dead letter it is.
    pub dead_letter_source: Option<String>,
    /// Whether it is a dead letter because its time to live had ended.
    pub is_expired: bool,
}

/// A message of a queue, for a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportedMessage {
    /// The name under which the log has its body.
    pub body: Name,
    /// The time of its send, if that is not the one stored with the body.
    pub sent_at_ms: Option<u64>,
    /// The name that its latest redrive gave it, from which its id follows.
    pub redriven: Option<Name>,
    /// Whether it came from another queue, or was scheduled.
    pub has_moved: bool,
    /// In a FIFO queue, the messages of an earlier generation come first, whatever their partition.
    pub generation: u64,
    /// The rest.
    pub state: MessageState,
}

/// Adds messages of a backup to a queue, each at most once. Their bodies begin with their original time of sending.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restore {
    /// The messages by rising numbers above 0. The slice keeps the highest number that it has taken, and skips all others.
    pub messages: Vec<(u64, RestoredMessage)>,
}

/// One message of a [`Restore`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoredMessage {
    /// Its size and group. Its options apply only to [`RestoredAs::Delivery`].
    pub message: SendMessage,
    /// Where it goes.
    pub kind: RestoredAs,
}

/// Where a restored message goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestoredAs {
    /// Into the history only.
    History {
        /// When it was sent.
        at_ms: u64,
    },
    /// Into the queue only, as it was.
    Waiting(MessageState),
    /// Into both, like an outbox item.
    Delivery,
}

fields! { MessageState {
    priority, due_at_ms, is_scheduled, expires_at_ms, receive_count, first_received_at_ms, dead_letter_source, is_expired
} }
fields! { Restore { messages } }
fields! { RestoredMessage { message, kind } }

variants!(RestoredAs {
    1 => History { at_ms },
    2 => Waiting(state),
    3 => Delivery,
});

//! What clients send and what they are answered.

use crate::history::Mentions;

/// One message to send; what is `None` is left out of the request.
#[derive(Debug, Clone, Default)]
pub struct Outgoing {
    /// The body.
    pub body: String,
    /// FIFO's message group.
    pub message_group: Option<String>,
    /// FIFO's deduplication id.
    pub deduplication_id: Option<String>,
    /// Seconds.
    pub delay_seconds: Option<u32>,
}

/// What the server said of one message sent.
#[derive(Debug, Clone)]
pub struct Accepted {
    /// The queue's name for the message.
    pub message_id: String,
    /// FIFO's sequence number.
    pub sequence: Option<u128>,
}

/// One message received.
#[derive(Debug, Clone)]
pub struct Incoming {
    /// The queue's name for the message.
    pub message_id: String,
    /// To delete it or to change its visibility.
    pub receipt_handle: String,
    /// The body.
    pub body: String,
    /// `ApproximateReceiveCount`.
    pub receive_count: u32,
    /// `SentTimestamp`, milliseconds.
    pub sent_ms: Option<u64>,
    /// FIFO's message group.
    pub message_group: Option<String>,
    /// FIFO's sequence number.
    pub sequence: Option<u128>,
}

/// What a receive asks for; what is `None` is the queue's.
#[derive(Debug, Clone, Copy, Default)]
pub struct Wanted {
    /// At most this many messages.
    pub max: u32,
    /// Seconds.
    pub visibility_timeout: Option<u32>,
    /// Seconds.
    pub wait: Option<u32>,
}

/// A queue's three counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Counts {
    /// Ready to be received.
    pub visible: u64,
    /// Received and not deleted.
    pub in_flight: u64,
    /// Sent and not yet visible.
    pub delayed: u64,
}

impl Counts {
    /// All messages that exist.
    pub fn total(&self) -> u64 {
        self.visible + self.in_flight + self.delayed
    }
}

/// The outcome of one entry of a batch: `Err` is the entry's error code.
pub type EntryResult<T> = Result<T, EntryError>;

/// What the server said of a batch entry that failed.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{code} (sender's fault: {sender_fault})")]
pub struct EntryError {
    /// The error's name.
    pub code: String,
    /// Whether the client is wrong; otherwise the entry may have had its effect.
    pub sender_fault: bool,
    /// How often the answer named the entry; anything but once as failed is a fault of the server,
    /// and the error has no code then.
    pub mentions: Mentions,
}

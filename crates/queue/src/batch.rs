//! How many messages one request can carry, and what a large one counts as.

/// The most messages of a request in SQS.
pub const SQS_BATCH_SIZE: u16 = 10;

/// The most messages of a request to a queue with large batches.
pub const BATCH_SIZE_MAX: u16 = 1_000;

/// A receive goes beyond [`SQS_BATCH_SIZE`] messages only while it has fewer bytes than this.
pub const RECEIVE_BYTES: usize = 1 << 20;

/// How many requests so many messages would take in SQS; at least one.
pub fn batch_weight(messages: usize) -> usize {
    messages.div_ceil(SQS_BATCH_SIZE.into()).max(1)
}

/// What a message counts towards a [`ByteLimit`] besides its size, for the ids that are stored with its body.
pub const MESSAGE_OVERHEAD_BYTES: usize = 256;

/// The memory that the response to a receive may take. A partition compares it with estimated sizes; see `messages/sizes.rs`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ByteLimit {
    /// The most bytes of all messages together.
    pub bytes: u32,
    /// The least to which a leader that is short of memory may lower the limit. `None` makes the limit *provisional*: the
    /// caller would rather raise it than get a smaller batch. The state machine ignores this field.
    pub least_bytes: Option<u32>,
}

/// What a receive has taken, and whether it takes more.
#[derive(Debug)]
pub(crate) struct ReceiveBudget {
    max: usize,
    limit: Option<ByteLimit>,
    messages: usize,
    bytes: usize,
    /// What the message needs that did not fit. The receive ends there, so that small messages cannot starve a large one.
    pub rejected_bytes: Option<u64>,
}

impl ReceiveBudget {
    pub fn new(max: usize, limit: Option<ByteLimit>) -> Self {
        Self {
            max,
            limit,
            messages: 0,
            bytes: 0,
            rejected_bytes: None,
        }
    }

    pub fn has_room(&self) -> bool {
        self.messages < self.max
            && self.rejected_bytes.is_none()
            && (self.messages < usize::from(SQS_BATCH_SIZE) || self.bytes < RECEIVE_BYTES)
    }

    /// The most messages that it still takes.
    pub fn messages_left(&self) -> usize {
        self.max.saturating_sub(self.messages)
    }

    /// Whether the next message fits into the byte limit. If it does not, the budget has no more room.
    pub fn admits(&mut self, size_bytes: u32) -> bool {
        let used_bytes = self.bytes + self.messages * MESSAGE_OVERHEAD_BYTES;
        let needed_bytes = size_bytes as usize + MESSAGE_OVERHEAD_BYTES;
        let fits = self
            .limit
            .is_none_or(|limit| used_bytes + needed_bytes <= limit.bytes as usize);
        if !fits {
            self.rejected_bytes = Some(needed_bytes as u64);
        }
        fits
    }

    /// Counts a message that was admitted.
    pub fn take(&mut self, size_bytes: u32) {
        self.messages += 1;
        self.bytes += size_bytes as usize;
    }

    /// Counts a message if it is admitted, and returns whether it is.
    pub fn try_take(&mut self, size_bytes: u32) -> bool {
        let fits = self.admits(size_bytes);
        if fits {
            self.take(size_bytes);
        }
        fits
    }
}

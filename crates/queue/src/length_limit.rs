//! The limits on the length of a queue: how many messages and bytes it may hold before it rejects sends.

use std::fmt;

use crate::coded::variants;
use crate::descriptor::Descriptor;
use crate::ids::PartitionId;

/// The limits of a queue, or the share of one partition. Messages count in every state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LengthLimit {
    /// The most messages.
    pub messages: Option<u64>,
    /// The most bytes of messages.
    pub bytes: Option<u64>,
}

/// One of the two parts of a [`LengthLimit`]. It is displayed as the name of its attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LengthBound {
    /// [`LengthLimit::messages`].
    Messages,
    /// [`LengthLimit::bytes`].
    Bytes,
}

/// What a slice holds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Length {
    pub messages: u64,
    pub bytes: u64,
}

impl LengthLimit {
    /// No limit.
    pub const NONE: Self = Self {
        messages: None,
        bytes: None,
    };

    /// The highest limit on messages.
    pub const MESSAGES_MAX: u32 = 1_000_000_000;

    /// The highest limit on bytes: 1 PiB, which a JSON number holds exactly.
    pub const BYTES_MAX: u64 = 1 << 50;

    /// Whether either limit is set.
    pub fn is_any(self) -> bool {
        self != Self::NONE
    }

    /// The value of one limit.
    pub fn get(self, bound: LengthBound) -> Option<u64> {
        match bound {
            LengthBound::Messages => self.messages,
            LengthBound::Bytes => self.bytes,
        }
    }

    /// The share of one partition. The shares of the spread add up to the limit, except that no share is below 1.
    ///
    /// A partition outside the spread takes no sends, and has the whole limit.
    pub(crate) fn share(self, descriptor: &Descriptor, partition: PartitionId) -> Self {
        let spread = &descriptor.spread;
        let Some(position) = spread.iter().position(|member| *member == partition) else {
            return self;
        };
        let width = spread.len() as u64;
        let divide = |limit: u64| {
            let has_remainder = (position as u64) < limit % width;
            (limit / width + u64::from(has_remainder)).max(1)
        };
        Self {
            messages: self.messages.map(divide),
            bytes: self.bytes.map(divide),
        }
    }

    /// The limit that a length is above.
    pub(crate) fn exceeded_by(self, length: Length) -> Option<LengthBound> {
        if self.messages.is_some_and(|limit| length.messages > limit) {
            Some(LengthBound::Messages)
        } else if self.bytes.is_some_and(|limit| length.bytes > limit) {
            Some(LengthBound::Bytes)
        } else {
            None
        }
    }

    /// How much of the nearer limit a length uses, in percent and rounded down. It is 0 without a limit.
    pub(crate) fn used_percent(self, length: Length) -> u64 {
        let percent = |used: u64, limit: Option<u64>| {
            limit.map_or(0, |limit| used.saturating_mul(100) / limit)
        };
        percent(length.messages, self.messages).max(percent(length.bytes, self.bytes))
    }
}

impl fmt::Display for LengthBound {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Messages => "Hikyaku.MaxMessages",
            Self::Bytes => "Hikyaku.MaxBytes",
        })
    }
}

variants!(LengthBound { 1 => Messages, 2 => Bytes, });

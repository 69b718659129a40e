//! The options of a queue beyond those of SQS, and the options of a message.
//!
//! A descriptor stores each option under its tag, as the text that the API returns. A value that cannot be read leaves
//! the option off.

use std::num::NonZeroU64;

use crate::batch::{BATCH_SIZE_MAX, SQS_BATCH_SIZE};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::extensions::{ExtensionTag, Extensions};
use crate::format::Feature;
use crate::ids::{PackedName, mix};
use crate::length_limit::LengthLimit;
use crate::limits::{DeliveryLimits, Rate, positive};

/// The longest delay that SQS allows, in ms. A message with a longer one is scheduled.
pub const SHORT_DELAY_MAX_MS: u64 = 900_000;

/// The options of a queue; by default all are off.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueOptions {
    /// Whether a standard queue delivers by [`Priority`].
    pub priorities: bool,
    /// What happens to a message at the end of its time to live. Without it, messages have none.
    pub on_expiry: Option<OnExpiry>,
    /// The longest delay of a message, in seconds. With it, messages of a FIFO queue can have their own.
    pub maximum_delay_seconds: Option<u32>,
    /// How long a message waits between two receives.
    pub backoff: Option<Backoff>,
    /// How long sent messages are kept for a replay, in seconds.
    pub history_seconds: Option<u32>,
    /// See [`Self::batch_size`].
    pub maximum_batch_size: Option<u16>,
    /// Its caps and rates.
    pub limits: DeliveryLimits,
    /// How long a deduplication id is remembered, in seconds. With it, a standard queue deduplicates too.
    pub deduplication_seconds: Option<u32>,
    /// How long a standard queue holds back a message with a deduplication id, for a later one to replace it.
    pub debounce: Option<Debounce>,
    /// How much it may hold before it rejects sends.
    pub length: LengthLimit,
}

/// See [`QueueOptions::debounce`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Debounce {
    /// The wait after an id's latest message.
    pub quiet_seconds: u32,
    /// The longest wait after its first message.
    pub longest_seconds: u32,
}

/// What happens to a message at the end of its time to live.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnExpiry {
    /// It is deleted.
    Drop,
    /// It moves to the dead-letter queue, and is deleted if there is none.
    DeadLetter,
}

/// Exponential backoff with jitter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    /// The longest wait after the first receive.
    pub min_seconds: u32,
    /// The longest wait after any receive.
    pub max_seconds: u32,
}

/// What a sender chose for one message. A queue ignores what its options do not enable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MessageOptions {
    /// Its priority.
    pub priority: Priority,
    /// Its time to live from the end of its delay.
    pub ttl_seconds: Option<u32>,
    /// Whether it is the copy that a replay made, which does not enter the history again.
    pub is_replayed: bool,
    /// Whether the queue takes it even beyond its [`LengthLimit`]. Requires [`Feature::LengthLimits`].
    pub ignores_length_limit: bool,
}

/// 0 to 3; higher ones are delivered first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Priority(u8);

impl QueueOptions {
    /// All off.
    pub const NONE: Self = Self {
        priorities: false,
        on_expiry: None,
        maximum_delay_seconds: None,
        backoff: None,
        history_seconds: None,
        maximum_batch_size: None,
        limits: DeliveryLimits::NONE,
        deduplication_seconds: None,
        debounce: None,
        length: LengthLimit::NONE,
    };

    /// `true`.
    pub const PRIORITIES: ExtensionTag = ExtensionTag::new(Feature::QueueOptions, 1);
    /// `Drop` or `DeadLetter`.
    pub const ON_EXPIRY: ExtensionTag = ExtensionTag::new(Feature::QueueOptions, 2);
    /// A decimal number of seconds.
    pub const MAXIMUM_DELAY: ExtensionTag = ExtensionTag::new(Feature::QueueOptions, 3);
    /// What [`Backoff`] displays.
    pub const BACKOFF: ExtensionTag = ExtensionTag::new(Feature::QueueOptions, 4);
    /// A decimal number of seconds.
    pub const HISTORY: ExtensionTag = ExtensionTag::new(Feature::QueueOptions, 5);
    /// Where the history began when [`Self::HISTORY`] last changed: wall-clock ms since the epoch, in decimal.
    pub const HISTORY_START: ExtensionTag = ExtensionTag::new(Feature::QueueOptions, 6);
    /// See [`crate::ReplayOrder`].
    pub const REPLAYS: ExtensionTag = ExtensionTag::new(Feature::QueueOptions, 7);
    /// A topic's `ArchivePolicy` as it was written.
    pub const ARCHIVE_POLICY: ExtensionTag = ExtensionTag::new(Feature::QueueOptions, 8);
    /// A decimal number of messages.
    pub const MAXIMUM_BATCH_SIZE: ExtensionTag = ExtensionTag::new(Feature::LargeBatches, 1);
    /// A decimal number of messages.
    pub const MAX_IN_FLIGHT: ExtensionTag = ExtensionTag::new(Feature::FlowControl, 1);
    /// A decimal number of messages.
    pub const MAX_IN_FLIGHT_PER_GROUP: ExtensionTag = ExtensionTag::new(Feature::FlowControl, 2);
    /// See [`Rate::parse`].
    pub const RATE: ExtensionTag = ExtensionTag::new(Feature::FlowControl, 3);
    /// See [`Rate::parse`].
    pub const RATE_PER_GROUP: ExtensionTag = ExtensionTag::new(Feature::FlowControl, 4);
    /// A decimal number of seconds.
    pub const DEDUPLICATION: ExtensionTag = ExtensionTag::new(Feature::FlowControl, 5);
    /// See [`Debounce::parse`].
    pub const DEBOUNCE: ExtensionTag = ExtensionTag::new(Feature::Debounce, 16);
    /// A decimal number of messages.
    pub const MAX_MESSAGES: ExtensionTag = ExtensionTag::new(Feature::LengthLimits, 1);
    /// A decimal number of bytes.
    pub const MAX_BYTES: ExtensionTag = ExtensionTag::new(Feature::LengthLimits, 2);

    /// The options in a descriptor's extension block.
    pub fn of(extensions: &Extensions) -> Self {
        let text = |tag| extensions.text(tag);
        let number = |tag| positive(text(tag)?, u32::MAX);
        let large_number = |tag| text(tag)?.parse().ok().map(NonZeroU64::get);
        Self {
            priorities: text(Self::PRIORITIES) == Some("true"),
            on_expiry: match text(Self::ON_EXPIRY) {
                Some("Drop") => Some(OnExpiry::Drop),
                Some("DeadLetter") => Some(OnExpiry::DeadLetter),
                _ => None,
            },
            maximum_delay_seconds: text(Self::MAXIMUM_DELAY).and_then(|it| it.parse().ok()),
            backoff: text(Self::BACKOFF).and_then(Backoff::from_stored),
            history_seconds: text(Self::HISTORY).and_then(|it| it.parse().ok()),
            maximum_batch_size: text(Self::MAXIMUM_BATCH_SIZE).and_then(|size| size.parse().ok()),
            limits: DeliveryLimits {
                max_in_flight: number(Self::MAX_IN_FLIGHT),
                max_in_flight_per_group: number(Self::MAX_IN_FLIGHT_PER_GROUP),
                rate: text(Self::RATE).and_then(Rate::parse),
                rate_per_group: text(Self::RATE_PER_GROUP).and_then(Rate::parse),
            },
            deduplication_seconds: number(Self::DEDUPLICATION),
            debounce: text(Self::DEBOUNCE).and_then(Debounce::parse),
            length: LengthLimit {
                messages: large_number(Self::MAX_MESSAGES),
                bytes: large_number(Self::MAX_BYTES),
            },
        }
    }

    /// Whether a standard queue accepts deduplication ids.
    pub fn uses_deduplication_ids(&self) -> bool {
        self.deduplication_seconds.is_some() || self.debounce.is_some()
    }

    /// The most messages of one request.
    pub fn batch_size(&self) -> u16 {
        self.maximum_batch_size
            .map_or(SQS_BATCH_SIZE, |size| size.min(BATCH_SIZE_MAX))
    }
}

impl Debounce {
    /// The longest wait, in seconds.
    pub const SECONDS_MAX: u32 = 86_400;

    /// Reads `QUIET:LONGEST`, where 1 ≤ `QUIET` ≤ `LONGEST` ≤ [`Self::SECONDS_MAX`].
    pub fn parse(text: &str) -> Option<Self> {
        let (quiet, longest) = text.split_once(':')?;
        let longest_seconds = positive(longest, Self::SECONDS_MAX)?;
        Some(Self {
            quiet_seconds: positive(quiet, longest_seconds)?,
            longest_seconds,
        })
    }
}

impl std::fmt::Display for Debounce {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}:{}", self.quiet_seconds, self.longest_seconds)
    }
}

impl Backoff {
    fn from_stored(text: &str) -> Option<Self> {
        let numbers = text.strip_prefix(r#"{"minSeconds":"#)?.strip_suffix('}')?;
        let (min, max) = numbers.split_once(r#","maxSeconds":"#)?;
        Some(Self {
            min_seconds: min.parse().ok()?,
            max_seconds: max.parse().ok()?,
        })
    }

    /// The longest wait after this many receives, in ms. The shortest is half of it.
    pub fn longest_wait_ms(self, receives: u32) -> u64 {
        let Some(doublings) = receives.checked_sub(1) else {
            return 0;
        };
        let seconds = u64::from(self.min_seconds) << doublings.min(u32::BITS);
        seconds.min(self.max_seconds.into()) * 1_000
    }

    /// The wait of one message. The jitter is a hash, so that every replica chooses the same.
    pub(crate) fn wait_ms(self, name: PackedName, receives: u32) -> u64 {
        let longest = self.longest_wait_ms(receives);
        longest - mix(mix(name.bits()) ^ u64::from(receives)) % (longest / 2 + 1)
    }
}

/// As JSON, which is also the stored form.
impl std::fmt::Display for Backoff {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (min, max) = (self.min_seconds, self.max_seconds);
        write!(formatter, r#"{{"minSeconds":{min},"maxSeconds":{max}}}"#)
    }
}

impl Priority {
    /// That of a message without one.
    pub const DEFAULT: Self = Self(1);
    /// The highest.
    pub const MAX: Self = Self(3);

    /// `None` above [`Priority::MAX`].
    pub fn new(number: u8) -> Option<Self> {
        (number <= Self::MAX.0).then_some(Self(number))
    }

    /// The number.
    pub const fn get(self) -> u8 {
        self.0
    }
}

impl Default for Priority {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl Coded for Priority {
    fn write(&self, writer: &mut Writer) {
        writer.byte(self.0);
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        Self::new(reader.byte(what)?).ok_or(DecodeError::Impossible(what))
    }
}

impl MessageOptions {
    const IS_REPLAYED: u8 = 1;
    const IGNORES_LENGTH_LIMIT: u8 = 2;
}

/// The flags share one byte. Below [`Feature::LengthLimits`], that byte is 0 or 1.
impl Coded for MessageOptions {
    fn write(&self, writer: &mut Writer) {
        self.priority.write(writer);
        self.ttl_seconds.write(writer);
        let replayed = u8::from(self.is_replayed) * Self::IS_REPLAYED;
        let exempt = u8::from(self.ignores_length_limit) * Self::IGNORES_LENGTH_LIMIT;
        writer.byte(replayed | exempt);
    }

    fn read(reader: &mut Reader<'_>, _: &'static str) -> Result<Self, DecodeError> {
        let priority = Coded::read(reader, "priority")?;
        let ttl_seconds = Coded::read(reader, "ttl_seconds")?;
        let flags = reader.byte("flags of a message")?;
        if flags & !(Self::IS_REPLAYED | Self::IGNORES_LENGTH_LIMIT) != 0 {
            return Err(DecodeError::UnknownTag("flags of a message", flags));
        }
        Ok(Self {
            priority,
            ttl_seconds,
            is_replayed: flags & Self::IS_REPLAYED != 0,
            ignores_length_limit: flags & Self::IGNORES_LENGTH_LIMIT != 0,
        })
    }
}

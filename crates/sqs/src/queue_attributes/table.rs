//! The table of queue attributes. Validation, defaults, responses, storage of new attributes, and the CLI follow
//! from it.

use hikyaku_queue::{BATCH_SIZE_MAX, ExtensionTag, LengthLimit, QueueOptions, SQS_BATCH_SIZE};

use super::definition::{Definition, ValueType};

/// The largest message of a queue unless it asks for less, and the largest sum of a batch, in bytes.
pub const MAX_MESSAGE_BYTES: u32 = 1_048_576;

/// The most partitions that the owner of a standard queue may ask for.
pub const MAX_SPREAD: u32 = 32;

/// The highest cap on messages in flight, which is the limit of SQS.
pub const MAX_IN_FLIGHT: u32 = 120_000;

/// The longest delay or history that a queue can have, in seconds: 366 days.
pub const YEAR_SECONDS: u32 = 31_622_400;
/// The longest retention period, in seconds: 14 days.
pub const MAX_RETENTION_SECONDS: u32 = 1_209_600;

/// `Hikyaku.OnExpiry`: an expired message moves to the dead-letter queue.
pub const DEAD_LETTER: &str = "DeadLetter";

/// `DeduplicationScope`: ids are unique in the whole queue.
pub const SCOPE_QUEUE: &str = "queue";

/// `DeduplicationScope`: ids are unique in each message group.
pub const SCOPE_MESSAGE_GROUP: &str = "messageGroup";

/// `FifoThroughputLimit`: the quota, which is not enforced, applies to the whole queue.
pub const PER_QUEUE: &str = "perQueue";

/// `FifoThroughputLimit`: the quota applies to each message group.
pub const PER_MESSAGE_GROUP: &str = "perMessageGroupId";

/// Declares [`QueueAttributeName`]. A row is the variant, the API name if it differs, and the definition.
macro_rules! attributes {
    ($($name:ident $(as $text:literal)?: $definition:expr,)+) => {
        /// An attribute of a queue.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum QueueAttributeName {
            $(#[doc = concat!("`", attributes!(@text $name $($text)?), "`.")] $name,)+
        }

        impl QueueAttributeName {
            /// All attributes, in the order of responses.
            pub const ALL: [Self; [$(Self::$name),+].len()] = [$(Self::$name),+];

            /// The name in the API.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => attributes!(@text $name $($text)?),)+
                }
            }

            /// Its row of the table.
            #[must_use]
            pub const fn definition(self) -> Definition<Self> {
                match self {
                    $(Self::$name => const { $definition },)+
                }
            }
        }
    };
    (@text $name:ident) => { stringify!($name) };
    (@text $name:ident $text:literal) => { $text };
}

// A new settable attribute needs `.stored_as(tag)`. Our own names begin with `Hikyaku.`, so that they never
// collide with one that AWS adds.
attributes! {
    VisibilityTimeout: Definition::integer(0, 43_200).default("30"),
    DelaySeconds: Definition::integer(0, 900).default("0"),
    MaximumMessageSize: Definition::integer(1_024, MAX_MESSAGE_BYTES).default("1048576"),
    MessageRetentionPeriod: Definition::integer(60, MAX_RETENTION_SECONDS).default("345600"),
    ReceiveMessageWaitTimeSeconds: Definition::integer(0, 20).default("0"),
    Policy: Definition::of(ValueType::Policy),
    RedrivePolicy: Definition::of(ValueType::RedrivePolicy),
    RedriveAllowPolicy: Definition::of(ValueType::RedriveAllowPolicy),
    KmsMasterKeyId: Definition::of(ValueType::String),
    KmsDataKeyReusePeriodSeconds: Definition::integer(60, 86_400).default("300").shown_with(Self::KmsMasterKeyId),
    SqsManagedSseEnabled: Definition::of(ValueType::Boolean).default("true"),
    FifoQueue: Definition::of(ValueType::Boolean).default("true").fifo_only(),
    ContentBasedDeduplication: Definition::of(ValueType::Boolean).default("false").fifo_only(),
    DeduplicationScope: Definition::one_of(&[SCOPE_QUEUE, SCOPE_MESSAGE_GROUP]).default(SCOPE_QUEUE).fifo_only(),
    FifoThroughputLimit: Definition::one_of(&[PER_QUEUE, PER_MESSAGE_GROUP]).default(PER_QUEUE).fifo_only(),
    Spread as "Hikyaku.Spread": Definition::integer(1, MAX_SPREAD),
    Priorities as "Hikyaku.Priorities": Definition::of(ValueType::Boolean).standard_only().stored_as(QueueOptions::PRIORITIES),
    OnExpiry as "Hikyaku.OnExpiry": Definition::one_of(&["Drop", DEAD_LETTER]).stored_as(QueueOptions::ON_EXPIRY),
    MaximumDelaySeconds as "Hikyaku.MaximumDelaySeconds": Definition::integer(1, YEAR_SECONDS).stored_as(QueueOptions::MAXIMUM_DELAY),
    Backoff as "Hikyaku.Backoff": Definition::of(ValueType::Backoff).stored_as(QueueOptions::BACKOFF),
    HistorySeconds as "Hikyaku.HistorySeconds": Definition::integer(1, YEAR_SECONDS).stored_as(QueueOptions::HISTORY),
    MaximumBatchSize as "Hikyaku.MaximumBatchSize": Definition::integer(SQS_BATCH_SIZE as u32, BATCH_SIZE_MAX as u32).stored_as(QueueOptions::MAXIMUM_BATCH_SIZE),
    MaxInFlight as "Hikyaku.MaxInFlight": Definition::integer(1, MAX_IN_FLIGHT).stored_as(QueueOptions::MAX_IN_FLIGHT),
    MaxInFlightPerGroup as "Hikyaku.MaxInFlightPerGroup": Definition::integer(1, MAX_IN_FLIGHT).standard_only().stored_as(QueueOptions::MAX_IN_FLIGHT_PER_GROUP),
    Rate as "Hikyaku.Rate": Definition::of(ValueType::Rate).stored_as(QueueOptions::RATE),
    RatePerGroup as "Hikyaku.RatePerGroup": Definition::of(ValueType::Rate).stored_as(QueueOptions::RATE_PER_GROUP),
    DeduplicationSeconds as "Hikyaku.DeduplicationSeconds": Definition::integer(1, 86_400).stored_as(QueueOptions::DEDUPLICATION),
    DebounceSeconds as "Hikyaku.DebounceSeconds": Definition::of(ValueType::Debounce).standard_only().stored_as(QueueOptions::DEBOUNCE),
    MaxMessages as "Hikyaku.MaxMessages": Definition::integer(1, LengthLimit::MESSAGES_MAX).stored_as(QueueOptions::MAX_MESSAGES),
    MaxBytes as "Hikyaku.MaxBytes": Definition::of(ValueType::Bytes(LengthLimit::BYTES_MAX)).stored_as(QueueOptions::MAX_BYTES),
    QueueArn: Definition::READ_ONLY,
    CreatedTimestamp: Definition::READ_ONLY,
    LastModifiedTimestamp: Definition::READ_ONLY,
    ApproximateNumberOfMessages: Definition::READ_ONLY,
    ApproximateNumberOfMessagesNotVisible: Definition::READ_ONLY,
    ApproximateNumberOfMessagesDelayed: Definition::READ_ONLY,
    HeldMessages as "Hikyaku.HeldMessages": Definition::READ_ONLY,
    OldestMessageAgeSeconds as "Hikyaku.OldestMessageAgeSeconds": Definition::READ_ONLY,
    SentPerSecond as "Hikyaku.SentPerSecond": Definition::READ_ONLY,
    DeletedPerSecond as "Hikyaku.DeletedPerSecond": Definition::READ_ONLY,
    SkippedMessages as "Hikyaku.SkippedMessages": Definition::READ_ONLY,
}

impl QueueAttributeName {
    /// Finds an attribute by its name; names are case-sensitive.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.as_str() == name)
    }

    /// The attributes that are stored in a descriptor's extension block, with their tags.
    pub fn tagged() -> impl Iterator<Item = (Self, ExtensionTag)> {
        let tagged = |name: Self| Some((name, name.definition().tag?));
        Self::ALL.into_iter().filter_map(tagged)
    }

    /// The settable attributes that SQS does not have.
    pub fn options() -> impl Iterator<Item = Self> {
        let is_option = |name: &Self| name.is_own() && name.definition().value_type.is_some();
        Self::ALL.into_iter().filter(is_option)
    }

    /// Whether SQS does not have it.
    #[must_use]
    pub fn is_own(self) -> bool {
        self.as_str().starts_with("Hikyaku.")
    }

    /// Whether `All` selects it. It leaves out our statistics, so that a queue without options looks as on SQS.
    #[must_use]
    pub fn is_in_all(self) -> bool {
        !self.is_own() || self.definition().value_type.is_some()
    }

    /// Whether it is one of the counts of messages.
    #[must_use]
    pub const fn is_count(self) -> bool {
        matches!(
            self,
            Self::ApproximateNumberOfMessages
                | Self::ApproximateNumberOfMessagesNotVisible
                | Self::ApproximateNumberOfMessagesDelayed
                | Self::HeldMessages
        )
    }
}

//! The attributes that a client gives when it creates a queue or changes one.
//!
//! Only given attributes are here: creating an existing queue compares these with the current
//! values, and no others. The gateway checks ranges. The rules here need the current state of the
//! queue, which only the state machine reads without a race.

use crate::codec::{DecodeError, Reader, Writer, unknown};
use crate::coded::{Coded, variants};
use crate::record::kept_width::KeptWidth;
use crate::record::queue::{FifoThroughputLimit, QueueRecord, RedriveTarget, Settings};
use hikyaku_queue::{DeduplicationScope, Descriptor, Extensions, Feature, FormatLevel};
use std::fmt;

/// The attributes given in one request; `None` was not given, an empty text removes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Attributes {
    /// How long a received message stays hidden, in ms.
    pub visibility_timeout_ms: Option<u64>,
    /// How long a sent message waits before it can be received, in ms.
    pub delay_ms: Option<u64>,
    /// How long a message is kept, in ms.
    pub retention_ms: Option<u64>,
    /// See [`Settings::max_message_bytes`].
    pub max_message_bytes: Option<u32>,
    /// See [`Settings::receive_wait_seconds`].
    pub receive_wait_seconds: Option<u32>,
    /// See [`Settings::content_based_deduplication`]; FIFO only.
    pub content_based_deduplication: Option<bool>,
    /// See [`Settings::deduplication_scope`]; FIFO only.
    pub deduplication_scope: Option<DeduplicationScope>,
    /// See [`Settings::fifo_throughput_limit`]; FIFO only.
    pub fifo_throughput_limit: Option<FifoThroughputLimit>,
    /// See [`Settings::policy`].
    pub policy: Option<String>,
    /// See [`Settings::redrive_policy`].
    pub redrive_policy: Option<String>,
    /// See [`Settings::redrive_allow_policy`].
    pub redrive_allow_policy: Option<String>,
    /// See [`Settings::kms_master_key_id`].
    pub kms_master_key_id: Option<String>,
    /// See [`Settings::kms_data_key_reuse_seconds`].
    pub kms_data_key_reuse_seconds: Option<u32>,
    /// See [`Settings::sqs_managed_sse`].
    pub sqs_managed_sse: Option<bool>,
    /// See [`Settings::spread_width`]; on a FIFO queue it requires [`Feature::FifoHandover`].
    pub spread_width: Option<u32>,
    /// See [`Settings::redrive_target`]; goes with the redrive policy, and is not compared.
    pub redrive_target: Option<Option<RedriveTarget>>,
    /// Fields to set in the descriptor's extension block; an empty value removes one. All new attributes go here.
    /// Must be empty unless the cluster supports their level, since older nodes cannot decode them.
    pub tagged: Extensions,
}

/// An attribute by SQS's name; the numbers are persisted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
#[expect(
    missing_docs,
    reason = "each is the SQS attribute of the same name, but for our own, whose names have a dot"
)]
pub enum AttributeName {
    VisibilityTimeout = 1,
    DelaySeconds = 2,
    MessageRetentionPeriod = 3,
    MaximumMessageSize = 4,
    ReceiveMessageWaitTimeSeconds = 5,
    ContentBasedDeduplication = 6,
    DeduplicationScope = 7,
    FifoThroughputLimit = 8,
    Policy = 9,
    RedrivePolicy = 10,
    RedriveAllowPolicy = 11,
    KmsMasterKeyId = 12,
    KmsDataKeyReusePeriodSeconds = 13,
    SqsManagedSseEnabled = 14,
    FifoQueue = 15,
    Spread = 16,
    RedriveTarget = 17,
    /// Any of [`Attributes::tagged`].
    Tagged = 18,
}

/// Why attributes do not go with the queue, or with each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AttributeError {
    /// A FIFO attribute was given for a standard queue.
    #[error("attribute {0} is for FIFO queues only")]
    FifoOnly(AttributeName),
    /// An attribute of standard queues was given for a FIFO queue.
    #[error("attribute {0} is for standard queues only")]
    StandardOnly(AttributeName),
    /// A KMS key and SSE-SQS were asked for in one request.
    #[error("a queue is encrypted by a KMS key or by SSE-SQS, not by both")]
    TwoEncryptions,
    /// The throughput limit would be per message group while deduplication is per queue.
    #[error("FifoThroughputLimit perMessageGroupId needs DeduplicationScope messageGroup")]
    ThroughputLimitNeedsMessageGroupScope,
    /// A tagged attribute requires this format level, and the cluster's is lower.
    #[error(
        "an attribute requires format level {0}: upgrade all nodes, then run `hikyaku cluster finalize`"
    )]
    RequiresLevel(FormatLevel),
    /// Each priority tracks its message groups separately.
    #[error(
        "Hikyaku.MaxInFlightPerGroup and Hikyaku.RatePerGroup cannot be combined with Hikyaku.Priorities"
    )]
    GroupLimitWithPriorities,
    /// A standard queue with flow control would have several partitions.
    #[error(
        "limits, deduplication and debouncing cannot be combined with a Hikyaku.Spread above 1"
    )]
    FlowControlWithSpread,
    /// The partitions of a FIFO queue cannot take turns yet.
    #[error(
        "Hikyaku.MaxInFlight and Hikyaku.Rate need format level 16 on a FIFO queue with several partitions: upgrade all nodes, then run `hikyaku cluster finalize`"
    )]
    QueueLimitOnSpreadFifo,
    /// One keeps the last message of an id, the other the first.
    #[error("Hikyaku.DebounceSeconds cannot be combined with Hikyaku.DeduplicationSeconds")]
    DebounceWithDeduplication,
    /// A FIFO queue cannot get the spread that was asked for.
    #[error("Hikyaku.Spread cannot be applied to this queue: {0}")]
    KeepsWidth(KeptWidth),
}

impl AttributeName {
    /// Every attribute, in the order of its number.
    pub const ALL: [Self; 18] = [
        Self::VisibilityTimeout,
        Self::DelaySeconds,
        Self::MessageRetentionPeriod,
        Self::MaximumMessageSize,
        Self::ReceiveMessageWaitTimeSeconds,
        Self::ContentBasedDeduplication,
        Self::DeduplicationScope,
        Self::FifoThroughputLimit,
        Self::Policy,
        Self::RedrivePolicy,
        Self::RedriveAllowPolicy,
        Self::KmsMasterKeyId,
        Self::KmsDataKeyReusePeriodSeconds,
        Self::SqsManagedSseEnabled,
        Self::FifoQueue,
        Self::Spread,
        Self::RedriveTarget,
        Self::Tagged,
    ];
}

impl Coded for AttributeName {
    fn write(&self, writer: &mut Writer) {
        writer.u8(*self as u8);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let number = reader.u8()?;
        let found = Self::ALL.into_iter().find(|name| *name as u8 == number);
        found.ok_or_else(|| unknown("attribute", number))
    }
}

impl fmt::Display for AttributeName {
    /// Writes the name as clients do.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Spread => formatter.write_str("Hikyaku.Spread"),
            // Sets part of that attribute.
            Self::RedriveTarget => formatter.write_str("RedrivePolicy"),
            sqs => fmt::Debug::fmt(sqs, formatter),
        }
    }
}

/// The visibility timeout of internal queues, which are never received from. It exceeds the maximum of SQS, and so
/// identifies their descriptors when the metadata has lost their records.
pub(crate) const INTERNAL_VISIBILITY_TIMEOUT_MS: u64 = 86_400_000;

impl Attributes {
    /// The attributes of an internal queue, which stays on one partition.
    pub fn internal(retention_ms: u64) -> Self {
        Self {
            visibility_timeout_ms: Some(INTERNAL_VISIBILITY_TIMEOUT_MS),
            retention_ms: Some(retention_ms),
            spread_width: Some(1),
            ..Self::default()
        }
    }

    /// The attributes that create a queue like this one, as far as the level supports them.
    pub(crate) fn of(record: &QueueRecord, level: FormatLevel) -> Self {
        let mut all = Self::all(&record.settings, &record.descriptor);
        all.tagged.downgrade(level);
        all.tagged.remove_generations();
        if record.is_fifo() {
            return Self {
                spread_width: all
                    .spread_width
                    .filter(|width| *width > 0 && level.supports(Feature::FifoHandover)),
                ..all
            };
        }
        Self {
            content_based_deduplication: None,
            deduplication_scope: None,
            fifo_throughput_limit: None,
            ..all
        }
    }

    /// Checks the given attributes against each other, the queue's current ones, and the format level.
    pub(crate) fn check(
        &self,
        fifo: bool,
        current: &Settings,
        level: FormatLevel,
    ) -> Result<(), AttributeError> {
        let required = self.tagged.required_level();
        if required > level {
            return Err(AttributeError::RequiresLevel(required));
        }
        if !fifo && let Some(name) = self.first_fifo_attribute() {
            return Err(AttributeError::FifoOnly(name));
        }
        if fifo && self.spread_width.is_some() && !level.supports(Feature::FifoHandover) {
            return Err(AttributeError::StandardOnly(AttributeName::Spread));
        }
        let kms = self
            .kms_master_key_id
            .as_deref()
            .is_some_and(|key| !key.is_empty());
        if kms && self.sqs_managed_sse == Some(true) {
            return Err(AttributeError::TwoEncryptions);
        }
        let limit = self
            .fifo_throughput_limit
            .unwrap_or(current.fifo_throughput_limit);
        let scope = self
            .deduplication_scope
            .unwrap_or(current.deduplication_scope);
        if limit == FifoThroughputLimit::PerMessageGroupId && scope == DeduplicationScope::Queue {
            return Err(AttributeError::ThroughputLimitNeedsMessageGroupScope);
        }
        Ok(())
    }

    fn first_fifo_attribute(&self) -> Option<AttributeName> {
        if self.content_based_deduplication.is_some() {
            Some(AttributeName::ContentBasedDeduplication)
        } else if self.deduplication_scope.is_some() {
            Some(AttributeName::DeduplicationScope)
        } else if self.fifo_throughput_limit.is_some() {
            Some(AttributeName::FifoThroughputLimit)
        } else {
            None
        }
    }

    /// Setting one kind of encryption removes the other; removing a KMS key leaves none, as on SQS.
    fn apply_encryption(&self, settings: &mut Settings) {
        match self.sqs_managed_sse {
            Some(true) => settings.kms_master_key_id.clear(),
            Some(false) => {}
            None => settings.sqs_managed_sse &= settings.kms_master_key_id.is_empty(),
        }
    }
}

/// The attributes that predate the extension block; no row is added. A row has its name, and the field of [`Settings`] or of the
/// descriptor with its current value; the field of [`Attributes`] is called the same.
macro_rules! attributes {
    (($settings:ident, $descriptor:ident), $($name:ident: $current:ident.$field:ident,)+) => {
        impl Attributes {
            /// All attributes, with their current values.
            fn all($settings: &Settings, $descriptor: &Descriptor) -> Self {
                Self {
                    $($field: Some($current.$field.clone()),)+
                    tagged: $descriptor.extensions.clone(),
                }
            }

            /// Sets the given attributes. The caller has checked them, and adapts the spread to the
            /// settings.
            pub(crate) fn apply(&self, $settings: &mut Settings, $descriptor: &mut Descriptor) {
                $(if let Some(given) = &self.$field {
                    $current.$field.clone_from(given);
                })+
                self.apply_encryption($settings);
                for (tag, value) in self.tagged.iter() {
                    $descriptor.extensions.set(tag, (!value.is_empty()).then(|| value.to_vec()));
                }
            }

            /// Finds the first given attribute, in the order of the numbers, whose value is not the current.
            pub(crate) fn first_difference(
                &self,
                $settings: &Settings,
                $descriptor: &Descriptor,
            ) -> Option<AttributeName> {
                let differs = [$((
                    AttributeName::$name,
                    self.$field.as_ref().is_some_and(|given| *given != $current.$field),
                )),+];
                // The target of the redrive policy is not compared, the policy is.
                let compared = differs.iter().filter(|it| it.0 != AttributeName::RedriveTarget);
                compared.filter(|it| it.1).map(|it| it.0).next().or_else(|| {
                    let current = |tag| $descriptor.extensions.get(tag).unwrap_or_default();
                    let differs = self.tagged.iter().any(|(tag, value)| value != current(tag));
                    differs.then_some(AttributeName::Tagged)
                })
            }
        }

        /// On the wire: how many were given, then number and value of each, in the order of the numbers.
        impl Coded for Attributes {
            fn write(&self, writer: &mut Writer) {
                let has_tagged = !self.tagged.is_empty();
                writer.u8(u8::from(has_tagged) $(+ u8::from(self.$field.is_some()))+);
                $(if let Some(given) = &self.$field {
                    AttributeName::$name.write(writer);
                    given.write(writer);
                })+
                if has_tagged {
                    AttributeName::Tagged.write(writer);
                    self.tagged.write(writer);
                }
            }

            fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                let mut given = Self::default();
                for _ in 0..reader.u8()? {
                    match AttributeName::read(reader)? {
                        $(AttributeName::$name => given.$field = Some(Coded::read(reader)?),)+
                        AttributeName::Tagged => given.tagged = Coded::read(reader)?,
                        name @ AttributeName::FifoQueue => {
                            return Err(unknown("attribute that can be set", name as u8));
                        }
                    }
                }
                Ok(given)
            }
        }
    };
}

attributes! {
    (settings, descriptor),
    VisibilityTimeout: descriptor.visibility_timeout_ms,
    DelaySeconds: descriptor.delay_ms,
    MessageRetentionPeriod: descriptor.retention_ms,
    MaximumMessageSize: settings.max_message_bytes,
    ReceiveMessageWaitTimeSeconds: settings.receive_wait_seconds,
    ContentBasedDeduplication: settings.content_based_deduplication,
    DeduplicationScope: settings.deduplication_scope,
    FifoThroughputLimit: settings.fifo_throughput_limit,
    Policy: settings.policy,
    RedrivePolicy: settings.redrive_policy,
    RedriveAllowPolicy: settings.redrive_allow_policy,
    KmsMasterKeyId: settings.kms_master_key_id,
    KmsDataKeyReusePeriodSeconds: settings.kms_data_key_reuse_seconds,
    SqsManagedSseEnabled: settings.sqs_managed_sse,
    Spread: settings.spread_width,
    RedriveTarget: settings.redrive_target,
}

variants!(AttributeError, "attribute error", {
    1 => FifoOnly(name),
    2 => TwoEncryptions,
    3 => ThroughputLimitNeedsMessageGroupScope,
    4 => StandardOnly(name),
    5 => RequiresLevel(level),
    6 => GroupLimitWithPriorities,
    7 => FlowControlWithSpread,
    8 => QueueLimitOnSpreadFifo,
    9 => DebounceWithDeduplication,
    10 => KeepsWidth(reason),
});

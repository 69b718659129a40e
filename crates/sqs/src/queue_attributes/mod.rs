//! The typed attributes of a queue, which [`table`] declares.
//!
//! [`changes::AttributeChanges`] are the changes in a request, and [`QueueAttributes`] the current values.
//! [`description::QueueDescription`] is the source of a `GetQueueAttributes` response. This file has the rules that
//! involve several attributes.
//!
//! Invariants: a queue has FIFO attributes exactly if it is a FIFO queue; `perMessageGroupId` comes
//! only with the deduplication scope `messageGroup`; a KMS key and SSE-SQS exclude each other; expired messages are
//! dead letters only with a redrive policy; a standard queue's flow control excludes a spread above 1, and its limits per group exclude
//! priorities.

mod backoff;
pub mod changes;
pub mod definition;
pub mod description;
pub mod option_tags;
pub mod redrive;
pub mod table;
pub mod values;

use std::ops::Deref;

use hikyaku_queue::{Extensions, QueueOptions};

use crate::error::{ErrorCode, SqsError};
use crate::queue_name::QueueName;

use changes::AttributeChanges;
use redrive::{RedriveAllowPolicy, RedrivePolicy};
use table::QueueAttributeName as Name;
pub use table::{MAX_MESSAGE_BYTES, MAX_SPREAD};
use values::{PER_MESSAGE_GROUP, SCOPE_MESSAGE_GROUP, Value, Values};

/// The settable attributes of a queue, including those at their defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueAttributes(Values);

impl Deref for QueueAttributes {
    type Target = Values;

    fn deref(&self) -> &Values {
        &self.0
    }
}

impl QueueAttributes {
    /// The attributes of a new queue.
    pub fn create(name: &QueueName, changes: &AttributeChanges) -> Result<Self, SqsError> {
        match (changes.values().boolean(Name::FifoQueue), name.is_fifo()) {
            (Some(true), true) | (None, false) => Self::defaults(name.is_fifo()).with(changes),
            (Some(true), false) => Err(QueueName::fifo_refusal()),
            (Some(false), _) => Err(SqsError::unknown_attribute(Name::FifoQueue.as_str())),
            (None, true) => Err(QueueName::refusal()),
        }
    }

    /// The attributes of a new queue for which none are given.
    #[must_use]
    pub fn defaults(fifo: bool) -> Self {
        Self::from_stored(fifo, |_| None)
    }

    /// The attributes of an existing queue. Those without a stored value have their defaults.
    pub fn from_stored(fifo: bool, stored: impl Fn(Name) -> Option<Value>) -> Self {
        let mut values = Values::default();
        for name in Name::ALL {
            if name.definition().is_settable(fifo) {
                values.set(name, stored(name).or_else(|| Value::default_of(name)));
            }
        }
        Self(values)
    }

    /// Whether they belong to a FIFO queue.
    #[must_use]
    pub fn is_fifo(&self) -> bool {
        self.get(Name::FifoQueue).is_some()
    }

    /// These attributes after the changes, or an error if the result is not allowed.
    pub fn with(&self, changes: &AttributeChanges) -> Result<Self, SqsError> {
        let mut changed = self.clone();
        for name in changes.mentioned.iter().copied() {
            changed.0.set(name, changes.values().get(name).cloned());
        }
        changed.replace_encryption(changes.values())?;
        let fifo = self.is_fifo();
        if fifo {
            changed.check_fifo()?;
        }
        let mut mentioned = changes.mentioned.iter();
        match mentioned.find(|name| !name.definition().is_settable(fifo)) {
            Some(name) if fifo => Err(SqsError::attribute_is_for_standard(name.as_str())),
            Some(name) => Err(SqsError::attribute_is_for_fifo(name.as_str())),
            None => {
                changed.check_expiry()?;
                changed.check_flow_control()?;
                Ok(changed)
            }
        }
    }

    fn check_flow_control(&self) -> Result<(), SqsError> {
        let exclude = |names: &[Name], other: &str| {
            let Some(name) = names.iter().find(|name| self.get(**name).is_some()) else {
                return Ok(());
            };
            let reason = format!("it cannot be combined with {other}");
            Err(SqsError::invalid_option_value(name.as_str(), &reason))
        };
        let per_group = [Name::MaxInFlightPerGroup, Name::RatePerGroup];
        if self.boolean(Name::Priorities) == Some(true) {
            exclude(&per_group, Name::Priorities.as_str())?;
        }
        if self.get(Name::DeduplicationSeconds).is_some() {
            exclude(
                &[Name::DebounceSeconds],
                Name::DeduplicationSeconds.as_str(),
            )?;
        }
        // The partitions of a FIFO queue take turns.
        if !self.is_fifo() && self.integer(Name::Spread).is_some_and(|width| width > 1) {
            let spread = "a Hikyaku.Spread above 1";
            exclude(&per_group, spread)?;
            exclude(
                &[
                    Name::MaxInFlight,
                    Name::Rate,
                    Name::DeduplicationSeconds,
                    Name::DebounceSeconds,
                ],
                spread,
            )?;
        }
        Ok(())
    }

    fn check_expiry(&self) -> Result<(), SqsError> {
        if self.string(Name::OnExpiry) == Some(table::DEAD_LETTER)
            && self.redrive_policy().is_none()
        {
            let (name, reason) = (
                Name::OnExpiry.as_str(),
                "DeadLetter requires a RedrivePolicy",
            );
            return Err(SqsError::invalid_option_value(name, reason));
        }
        Ok(())
    }

    /// The options that they turn on.
    #[must_use]
    pub fn options(&self) -> QueueOptions {
        let mut stored = Extensions::default();
        for (name, tag) in Name::tagged() {
            stored.set(tag, self.value(name).map(String::into_bytes));
        }
        QueueOptions::of(&stored)
    }

    /// Setting one kind removes the other: a key turns SSE-SQS off, and SSE-SQS removes the key and
    /// its settings. Removing a key does not turn SSE-SQS on again.
    fn replace_encryption(&mut self, given: &Values) -> Result<(), SqsError> {
        if given.boolean(Name::SqsManagedSseEnabled) == Some(true) {
            if given.get(Name::KmsMasterKeyId).is_some() {
                return Err(SqsError::two_encryptions());
            }
            self.0.set(Name::KmsMasterKeyId, None);
        }
        if self.get(Name::KmsMasterKeyId).is_some() {
            let off = Value::Boolean(false);
            self.0.set(Name::SqsManagedSseEnabled, Some(off));
        } else {
            let period = Name::KmsDataKeyReusePeriodSeconds;
            self.0.set(period, Value::default_of(period));
        }
        Ok(())
    }

    fn check_fifo(&self) -> Result<(), SqsError> {
        if self.boolean(Name::FifoQueue) == Some(false) {
            let text = "Invalid value for the parameter FifoQueue. Reason: Modifying queue type is not \
                        supported.";
            return Err(SqsError::new(ErrorCode::InvalidAttributeValue, text));
        }
        if self.string(Name::FifoThroughputLimit) == Some(PER_MESSAGE_GROUP)
            && self.string(Name::DeduplicationScope) != Some(SCOPE_MESSAGE_GROUP)
        {
            return Err(SqsError::throughput_limit_needs_message_group_scope());
        }
        Ok(())
    }

    /// The first given attribute whose value differs from the current one. `wanted` are the
    /// attributes of a new queue with the given values; attributes that were not given are not
    /// compared.
    ///
    /// This decides whether `CreateQueue` for an existing name succeeds.
    #[must_use]
    pub fn first_difference(&self, wanted: &Self, asked: &AttributeChanges) -> Option<Name> {
        let mut given = asked.mentioned.iter().copied();
        given.find(|name| !self.agrees(wanted, *name))
    }

    fn agrees(&self, other: &Self, name: Name) -> bool {
        match name {
            Name::Policy => redrive::same_policy(self.policy(), other.policy()),
            Name::RedrivePolicy => {
                RedrivePolicy::agree(self.redrive_policy(), other.redrive_policy())
            }
            Name::RedriveAllowPolicy => {
                RedriveAllowPolicy::agree(self.redrive_allow_policy(), other.redrive_allow_policy())
            }
            name => self.value(name) == other.value(name),
        }
    }

    /// The value of a settable attribute as the API returns it; `None` if it is not returned.
    #[must_use]
    pub fn value(&self, name: Name) -> Option<String> {
        let shown_with = name.definition().shown_with;
        let is_shown = shown_with.is_none_or(|other| self.get(other).is_some());
        self.get(name).filter(|_| is_shown).map(Value::to_string)
    }

    /// Every attribute that is set, as text: what [`QueueAttributes::from_pairs`] reads back.
    #[must_use]
    pub fn to_pairs(&self) -> Vec<(Name, String)> {
        let pair = |name| self.value(name).map(|value| (name, value));
        Name::ALL.into_iter().filter_map(pair).collect()
    }

    /// Attributes of the queue of that name, from pairs that [`QueueAttributes::to_pairs`] wrote.
    pub fn from_pairs<'a>(
        name: &QueueName,
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, SqsError> {
        Self::create(name, &AttributeChanges::parse(pairs)?)
    }
}

#[cfg(test)]
mod tests;

//! Typed values of attributes.

use std::collections::BTreeMap;
use std::fmt;

use hikyaku_queue::{Debounce, Rate};

use super::backoff;
use super::definition::ValueType;
use super::redrive::{RedriveAllowPolicy, RedrivePolicy, policy_text};
use super::table::QueueAttributeName;
pub use super::table::{PER_MESSAGE_GROUP, PER_QUEUE, SCOPE_MESSAGE_GROUP, SCOPE_QUEUE};
use crate::error::SqsError;

/// The value of a settable attribute. It is displayed as the API returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// An integer, in the unit of the API.
    Integer(u32),
    /// A flag.
    Boolean(bool),
    /// A string, including an access policy.
    String(String),
    /// A redrive policy.
    RedrivePolicy(RedrivePolicy),
    /// A redrive allow policy.
    RedriveAllowPolicy(RedriveAllowPolicy),
}

/// Values by attribute. An accessor returns `None` if the attribute has no value of that type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Values(pub(super) BTreeMap<QueueAttributeName, Value>);

impl Value {
    /// Validates a value from a client. `None` if it removes the attribute.
    pub fn parse(name: QueueAttributeName, text: &str) -> Result<Option<Self>, SqsError> {
        let definition = name.definition();
        let Some(value_type) = definition.value_type else {
            return Err(SqsError::unknown_attribute(name.as_str()));
        };
        if text.is_empty() && definition.default.is_none() {
            return Ok(None);
        }
        // The errors for the attributes of SQS are worded as at AWS, which gives no reason.
        let invalid = |reason: String| match definition.tag {
            Some(_) => SqsError::invalid_option_value(name.as_str(), &reason),
            None => SqsError::invalid_attribute_value(name.as_str()).because(reason),
        };
        let not_one_of = |strings: &[&str]| match definition.tag {
            Some(_) => invalid(format!("expected {}", strings.join(" or "))),
            None => SqsError::invalid_attribute_value(name.as_str()),
        };
        Ok(Some(match value_type {
            ValueType::Integer(lowest, highest) => match text.parse() {
                Ok(number) if (lowest..=highest).contains(&number) => Self::Integer(number),
                Ok(_) | Err(_) => {
                    let reason = format!("expected an integer from {lowest} to {highest}");
                    return Err(invalid(reason));
                }
            },
            ValueType::Bytes(highest) => match text.parse::<u64>() {
                Ok(bytes) if (1..=highest).contains(&bytes) => Self::String(bytes.to_string()),
                Ok(_) | Err(_) => {
                    let reason = format!("expected a number of bytes from 1 to {highest}");
                    return Err(invalid(reason));
                }
            },
            // Clients in some languages send `True`.
            ValueType::Boolean => {
                let flag = text.to_ascii_lowercase().parse();
                Self::Boolean(flag.map_err(|_| not_one_of(&["true", "false"]))?)
            }
            ValueType::OneOf(strings) if !strings.contains(&text) => {
                return Err(not_one_of(strings));
            }
            ValueType::Backoff => Self::String(backoff::parse(text).map_err(invalid)?.to_string()),
            ValueType::Debounce => Self::String(debounce_text(text).map_err(invalid)?),
            ValueType::Rate => Self::String(rate_text(text).map_err(invalid)?),
            ValueType::OneOf(_) | ValueType::String => Self::String(text.to_owned()),
            ValueType::Policy => Self::String(policy_text(text)?),
            ValueType::RedrivePolicy => Self::RedrivePolicy(RedrivePolicy::parse(text)?),
            ValueType::RedriveAllowPolicy => {
                Self::RedriveAllowPolicy(RedriveAllowPolicy::parse(text)?)
            }
        }))
    }

    /// The value of an attribute on a new queue.
    #[must_use]
    pub fn default_of(name: QueueAttributeName) -> Option<Self> {
        Self::parse(name, name.definition().default?).expect("the defaults in the table are valid")
    }
}

impl fmt::Display for Value {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Integer(number) => number.fmt(formatter),
            Self::Boolean(flag) => flag.fmt(formatter),
            Self::String(text) => text.fmt(formatter),
            Self::RedrivePolicy(policy) => policy.as_str().fmt(formatter),
            Self::RedriveAllowPolicy(policy) => policy.as_str().fmt(formatter),
        }
    }
}

impl Values {
    /// The value of an attribute of any type.
    #[must_use]
    pub fn get(&self, name: QueueAttributeName) -> Option<&Value> {
        self.0.get(&name)
    }

    /// The value of an integer attribute.
    #[must_use]
    pub fn integer(&self, name: QueueAttributeName) -> Option<u32> {
        match self.get(name)? {
            Value::Integer(number) => Some(*number),
            _ => None,
        }
    }

    /// The value of a boolean attribute.
    #[must_use]
    pub fn boolean(&self, name: QueueAttributeName) -> Option<bool> {
        match self.get(name)? {
            Value::Boolean(flag) => Some(*flag),
            _ => None,
        }
    }

    /// The value of a string attribute.
    #[must_use]
    pub fn string(&self, name: QueueAttributeName) -> Option<&str> {
        match self.get(name)? {
            Value::String(text) => Some(text),
            _ => None,
        }
    }

    /// The access policy, as JSON.
    #[must_use]
    pub fn policy(&self) -> Option<&str> {
        self.string(QueueAttributeName::Policy)
    }

    /// The redrive policy.
    #[must_use]
    pub fn redrive_policy(&self) -> Option<&RedrivePolicy> {
        match self.get(QueueAttributeName::RedrivePolicy)? {
            Value::RedrivePolicy(policy) => Some(policy),
            _ => None,
        }
    }

    /// The redrive allow policy.
    #[must_use]
    pub fn redrive_allow_policy(&self) -> Option<&RedriveAllowPolicy> {
        match self.get(QueueAttributeName::RedriveAllowPolicy)? {
            Value::RedriveAllowPolicy(policy) => Some(policy),
            _ => None,
        }
    }

    /// Sets a value, or removes it.
    pub(super) fn set(&mut self, name: QueueAttributeName, value: Option<Value>) {
        match value {
            Some(value) => self.0.insert(name, value),
            None => self.0.remove(&name),
        };
    }
}

/// The error is the reason for the client.
fn debounce_text(text: &str) -> Result<String, String> {
    let max = Debounce::SECONDS_MAX;
    Debounce::parse(text)
        .map(|debounce| debounce.to_string())
        .ok_or_else(|| format!("expected QUIET:LONGEST, with 1 <= QUIET <= LONGEST <= {max}"))
}

/// A valid rate without leading zeros, which could make it arbitrarily long. The error is the reason for the client.
fn rate_text(text: &str) -> Result<String, String> {
    if Rate::parse(text).is_none() {
        return Err(format!(
            "expected COUNT/SECONDS or COUNT/SECONDS:BURST, with COUNT and BURST from 1 to {} and SECONDS from 1 to {}",
            Rate::COUNT_MAX,
            Rate::SECONDS_MAX
        ));
    }
    let numbers = text.split_inclusive(['/', ':']);
    Ok(numbers
        .map(|number| number.trim_start_matches('0'))
        .collect())
}

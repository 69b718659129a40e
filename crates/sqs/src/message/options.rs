//! The message attributes that set a message's priority and time to live.
//!
//! They are stored and returned like any other. On a queue without the option they are ordinary data.

use hikyaku_queue::{MessageOptions, Priority, QueueOptions};

use super::attributes::{AttributeValue, Kind, MessageAttributes};
use super::number;
use crate::error::SqsError;

/// The attribute with a message's priority.
pub const PRIORITY: &str = "Hikyaku.Priority";
/// The attribute with a message's time to live.
pub const TTL_SECONDS: &str = "Hikyaku.TtlSeconds";

/// The options of a message that is sent to a queue.
pub(super) fn check(
    attributes: &MessageAttributes<'_>,
    queue: QueueOptions,
    retention_seconds: u32,
) -> Result<MessageOptions, SqsError> {
    Ok(MessageOptions {
        priority: priority(attributes, queue)?,
        ttl_seconds: ttl_seconds(attributes, queue, retention_seconds)?,
        ..MessageOptions::default()
    })
}

/// The options of a message that a topic or a replay delivers. It is too late for an error, so a bad value is ignored.
#[must_use]
pub fn of_delivered(attributes: &MessageAttributes<'_>, queue: QueueOptions) -> MessageOptions {
    MessageOptions {
        priority: priority(attributes, queue).unwrap_or_default(),
        ttl_seconds: ttl_seconds(attributes, queue, u32::MAX).unwrap_or_default(),
        ..MessageOptions::default()
    }
}

fn priority(attributes: &MessageAttributes<'_>, queue: QueueOptions) -> Result<Priority, SqsError> {
    if !queue.priorities {
        return Ok(Priority::DEFAULT);
    }
    let number = integer(attributes, PRIORITY, (0, Priority::MAX.get().into()), "")?;
    let priority = number.and_then(|it| Priority::new(u8::try_from(it).ok()?));
    Ok(priority.unwrap_or_default())
}

fn ttl_seconds(
    attributes: &MessageAttributes<'_>,
    queue: QueueOptions,
    retention_seconds: u32,
) -> Result<Option<u32>, SqsError> {
    if queue.on_expiry.is_none() {
        return Ok(None);
    }
    integer(
        attributes,
        TTL_SECONDS,
        (1, retention_seconds),
        ", the queue's MessageRetentionPeriod",
    )
}

/// The value of an attribute, if the message has it. `note` explains the upper bound in the error.
fn integer(
    attributes: &MessageAttributes<'_>,
    name: &str,
    (lowest, highest): (u32, u32),
    note: &str,
) -> Result<Option<u32>, SqsError> {
    let Some(attribute) = attributes.iter().find(|it| it.name == name) else {
        return Ok(None);
    };
    let value = match (&attribute.value, Kind::of(&attribute.data_type)) {
        (AttributeValue::Text(text), Some(Kind::Number)) => number::plain(text).parse().ok(),
        _ => None,
    };
    let value = value.filter(|it| (lowest..=highest).contains(it));
    value.map(Some).ok_or_else(|| {
        let reason =
            format!("Must be an integer of the type Number, from {lowest} to {highest}{note}.");
        SqsError::invalid_value_for(name, &reason)
    })
}

//! A message in a command that carries bodies.

use crate::coded::fields;
use crate::ids::MessageId;

/// What the state machine knows of a sent message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendMessage {
    /// The message id that the sender gets, unless the message is a duplicate.
    pub id: MessageId,
    /// The size that counts towards the owner's stored bytes: body and attributes, as SQS measures a
    /// message. Entries of releases that did not count it have the length of the stored body.
    pub size_bytes: u32,
    /// Overrides the queue's delay; standard queues only, in milliseconds.
    pub delay_ms: Option<u64>,
    /// `MessageGroupId`. FIFO queues need one; standard queues use it for fairness.
    pub message_group: Option<String>,
    /// `MessageDeduplicationId`, or the hash of the content; FIFO queues need one.
    pub deduplication_id: Option<String>,
}

fields! { SendMessage { id, size_bytes, delay_ms, message_group, deduplication_id } }

//! Send: adds messages in order; each one succeeds or fails alone.
//!
//! A partition outside the queue's spread takes none: receives may no longer ask it, so the messages
//! would never be received.

use super::context::Context;
use crate::ids::PackedName;
use crate::reply::{Reply, SendError, Sent};
use crate::send_message::SendMessage;
use crate::slice::deduplication::{self, First};
use crate::slice::fifo::Fifo;
use crate::slice::{Messages, Slice};

pub(super) fn apply(slice: &mut Slice, context: &Context, messages: &[SendMessage]) -> Reply {
    if !slice.descriptor.spread.contains(&context.partition) {
        return Reply::TakesNoSends;
    }
    let queue_delay_ms = slice.descriptor.delay_ms;
    let results = (context.first_ordinal..)
        .zip(messages)
        .map(|(ordinal, message)| {
            let name = PackedName::new(context.applied.index, ordinal);
            match &mut slice.messages {
                Messages::Standard(standard) => {
                    let delay_ms = message.delay_ms.unwrap_or(queue_delay_ms);
                    standard.send(
                        name,
                        context.applied.now,
                        delay_ms,
                        message.message_group.as_deref(),
                        message.size_bytes,
                    );
                    Ok(Sent {
                        id: message.id,
                        sequence: None,
                        duplicate: false,
                    })
                }
                Messages::Fifo(fifo) => send_fifo(fifo, context, name, message),
            }
        });
    Reply::Sent(results.collect())
}

fn send_fifo(
    fifo: &mut Fifo,
    context: &Context,
    name: PackedName,
    message: &SendMessage,
) -> Result<Sent, SendError> {
    let sent = deduplicate(fifo, context, name, message)?;
    if let (false, Some(group)) = (sent.duplicate, &message.message_group) {
        fifo.send(name, context.applied.now, group, message.size_bytes);
    }
    Ok(sent)
}

/// Checks a message for a FIFO queue or topic, and remembers its deduplication id.
pub(crate) fn deduplicate(
    fifo: &mut Fifo,
    context: &Context,
    name: PackedName,
    message: &SendMessage,
) -> Result<Sent, SendError> {
    let message_group = message
        .message_group
        .as_deref()
        .ok_or(SendError::NoMessageGroup)?;
    let id = message
        .deduplication_id
        .as_deref()
        .ok_or(SendError::NoDeduplicationId)?;
    // An explicit zero is accepted by AWS and means the queue's delay.
    if message.delay_ms.is_some_and(|delay_ms| delay_ms > 0) {
        return Err(SendError::DelayOnFifo);
    }
    let key = deduplication::key(fifo.scope, message_group, id);
    if let Some(first) = fifo.deduplication.first(&key) {
        let sequence = Some(first.name.sequence(context.epoch));
        return Ok(Sent {
            id: first.id,
            sequence,
            duplicate: true,
        });
    }
    let now = context.applied.now;
    fifo.deduplication.remember(
        key,
        First {
            sent_at: now,
            id: message.id,
            name,
        },
    );
    Ok(Sent {
        id: message.id,
        sequence: Some(name.sequence(context.epoch)),
        duplicate: false,
    })
}

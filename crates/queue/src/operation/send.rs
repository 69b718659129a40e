//! Send: adds messages in order; each one succeeds or fails alone, except that the rest of a FIFO group fails with it.
//!
//! A partition outside the queue's spread takes none: receives may no longer ask it, so the messages
//! would never be received.

use std::collections::BTreeMap;

use super::context::Context;
use crate::format::Feature;
use crate::ids::PackedName;
use crate::length_limit::LengthLimit;
use crate::reply::{Reply, SendError, Sent};
use crate::send_message::SendMessage;
use crate::slice::deduplication::{self, First, GroupedId};
use crate::slice::fifo::Fifo;
use crate::slice::{Messages, Slice};

pub(super) fn apply(slice: &mut Slice, context: &Context, messages: &[SendMessage]) -> Reply {
    if !slice.descriptor.spread.contains(&context.partition) {
        return Reply::TakesNoSends;
    }
    let takes_delays = slice.options().maximum_delay_seconds.is_some();
    let keeps_order =
        matches!(slice.messages, Messages::Fifo(_)) && context.level.supports(Feature::ExactLimits);
    // Behind lost entries, the queue may be fuller than it was when it acknowledged these messages.
    let share = match context.is_after_loss {
        true => LengthLimit::NONE,
        false => slice.length_share(context.partition),
    };
    // The error for the later messages of each group that has failed.
    let mut failed_groups = BTreeMap::new();
    let results = (context.first_ordinal..)
        .zip(messages)
        .map(|(ordinal, message)| {
            let group = message.message_group.as_deref().filter(|_| keeps_order);
            if let Some(error) = group.and_then(|group| failed_groups.get(group)) {
                return Err(*error);
            }
            if slice.rejects_group_of(message) {
                return Err(SendError::TooManyGroups);
            }
            if let Some(bound) = slice.bound_against_send(share, message, context.applied.now) {
                let error = SendError::QueueFull(bound);
                failed_groups.extend(group.zip(Some(error)));
                return Err(error);
            }
            let name = PackedName::new(context.applied.index, ordinal);
            let sent = accept(slice, context, name, message, takes_delays).inspect_err(|_| {
                failed_groups.extend(group.zip(Some(SendError::EarlierMessageFailed)));
            })?;
            if !sent.duplicate {
                slice.send(name, message, context.moment, context.level);
            }
            Ok(sent)
        });
    Reply::Sent(results.collect())
}

/// The result of a send or publish, whose message the caller adds unless it is a duplicate. `takes_delays`: whether a
/// FIFO queue accepts a message with its own delay.
pub(crate) fn accept(
    slice: &mut Slice,
    context: &Context,
    name: PackedName,
    message: &SendMessage,
    takes_delays: bool,
) -> Result<Sent, SendError> {
    match &mut slice.messages {
        Messages::Standard(_) => {
            let first = deduplicate_standard(slice, name, message, context.applied.now);
            Ok(Sent {
                id: first.map_or(message.id, |first| first.id),
                sequence: None,
                duplicate: first.is_some(),
            })
        }
        Messages::Fifo(fifo) => deduplicate(fifo, context, name, message, takes_delays),
    }
}

/// Remembers a message's deduplication id, if the standard queue has a window. For a known id, returns its first message.
pub(crate) fn deduplicate_standard(
    slice: &mut Slice,
    name: PackedName,
    message: &SendMessage,
    now: u64,
) -> Option<First> {
    let state = slice.option_state.as_mut()?;
    let id = state
        .options
        .deduplication_seconds
        .and(message.deduplication_id.as_deref())?;
    let sent = First {
        sent_at: now,
        id: message.id,
        name,
    };
    state.deduplication.remember(id.into(), sent)
}

/// Checks a message for a FIFO queue or topic, and remembers its deduplication id.
fn deduplicate(
    fifo: &mut Fifo,
    context: &Context,
    name: PackedName,
    message: &SendMessage,
    takes_delays: bool,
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
    if !takes_delays && message.delay_ms.is_some_and(|delay_ms| delay_ms > 0) {
        return Err(SendError::DelayOnFifo);
    }
    let sent = First {
        sent_at: context.applied.now,
        id: message.id,
        name,
    };
    let scope = fifo.scope;
    let first = if context.level.supports(Feature::FifoHandover) {
        let grouped = GroupedId {
            scope,
            message_group,
            id,
        };
        fifo.deduplication.remember_in_group(grouped, sent)
    } else {
        let key = deduplication::key(scope, message_group, id);
        fifo.deduplication.remember(key, sent)
    };
    if let Some(first) = first {
        let sequence = Some(fifo.sequence(first.name, context.epoch));
        return Ok(Sent {
            id: first.id,
            sequence,
            duplicate: true,
        });
    }
    Ok(Sent {
        id: message.id,
        sequence: Some(fifo.sequence(name, context.epoch)),
        duplicate: false,
    })
}

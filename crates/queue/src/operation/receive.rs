//! Receive: hands out visible messages until their visibility timeout ends. Messages that were
//! received too often become dead letters instead.

use super::context::Context;
use crate::batch::{ByteLimit, MESSAGE_OVERHEAD_BYTES, ReceiveBudget};
use crate::format::Feature;
use crate::handle::ReceiptHandle;
use crate::ids::{PackedName, RequestId};
use crate::messages::tracked::TrackedMessage;
use crate::reply::{Delivery, Processing, Reply};
use crate::slice::dead_lettering::DeadLettering;
use crate::slice::fifo::Fifo;
use crate::slice::{Messages, Slice};

/// The fields of [`crate::Operation::Receive`].
#[derive(Clone, Copy)]
pub(super) struct Parameters<'a> {
    pub max: u16,
    pub visibility_timeout_ms: Option<u64>,
    pub attempt_id: Option<&'a str>,
    pub limit: Option<ByteLimit>,
}

pub(super) fn apply(
    slice: &mut Slice,
    dead_lettering: &mut DeadLettering,
    processing: &mut Processing,
    context: &Context,
    parameters: Parameters<'_>,
) -> Reply {
    let Parameters {
        max,
        visibility_timeout_ms,
        attempt_id,
        limit: byte_limit,
    } = parameters;
    if slice.descriptor.paused.queue {
        return Reply::Received(Vec::new());
    }
    let now = context.applied.now;
    // An attempt is repeated completely or not at all.
    if let Some(byte_limit) = byte_limit
        && let Some(bytes) = attempt_id.and_then(|id| repeated_bytes(slice, id, now))
        && bytes > u64::from(byte_limit.bytes)
    {
        return Reply::TooLarge { bytes };
    }
    let timeout_ms = visibility_timeout_ms.unwrap_or(slice.descriptor.visibility_timeout_ms);
    let visible_at = now.saturating_add(timeout_ms);
    let limit = u64::from(slice.descriptor.in_flight_limit);
    let room = limit.saturating_sub(slice.in_flight(now));
    let is_over_limit = room == 0 && slice.limits().max_in_flight.is_none();
    let room = room.min(slice.allowance(now));
    let max = usize::from(max.min(slice.options().batch_size()));
    let max = max.min(usize::try_from(room).unwrap_or(usize::MAX));
    let budget = &mut ReceiveBudget::new(max, byte_limit);
    let taken = match &mut slice.messages {
        // AWS refuses on a standard queue and answers nothing on a FIFO queue.
        Messages::Standard(_) if is_over_limit => return Reply::OverInFlightLimit,
        Messages::Standard(_) => by_priority(slice, context, budget, visible_at, dead_lettering),
        Messages::Fifo(fifo) => {
            if let Some(id) = attempt_id {
                if repeat(fifo, id, now, visible_at) {
                    let deliveries = repeated(slice, id);
                    let names = deliveries
                        .iter()
                        .filter_map(|it| PackedName::from_name(it.name));
                    names.for_each(|name| slice.back_off(name, now));
                    return Reply::Received(deliveries);
                }
                if context.level.supports(Feature::SqsDeliveryRules) && is_spent(fifo, id) {
                    return Reply::AttemptSpent;
                }
            }
            fifo.receive(budget, now, visible_at, dead_lettering)
        }
    };
    if let Some(bytes) = budget.rejected_bytes
        && taken.is_empty()
    {
        return Reply::TooLarge { bytes };
    }
    slice.take_tokens(taken.len(), now);
    let redelivered = taken.iter().filter(|(name, tracked)| {
        tracked.receive_count > 1
            && tracked.receive_count - 1 > slice.with(*name).received_before(*name)
    });
    processing.redelivered = redelivered.count() as u64;
    let deliveries: Vec<Delivery> = taken
        .iter()
        .map(|(name, tracked)| delivery(slice, context, *name, *tracked))
        .collect();
    if timeout_ms == 0 {
        taken
            .iter()
            .for_each(|(name, _)| slice.back_off(*name, now));
    }
    if let Messages::Fifo(fifo) = &mut slice.messages
        && let Some(id) = attempt_id
        && !deliveries.is_empty()
    {
        if context.level.supports(Feature::BoundedAttempts) {
            forget_finished(fifo, context.applied.index, now);
        }
        fifo.attempts
            .remember(id, now, context.request, &deliveries);
    }
    Reply::Received(deliveries)
}

fn forget_finished(fifo: &mut Fifo, index: u64, now: u64) {
    let expendable = fifo.attempts.expendable(index, now);
    let finished: Vec<_> = expendable
        .filter(|id| still_in_flight(fifo, id, now).is_none())
        .cloned()
        .collect();
    finished.iter().for_each(|id| fifo.attempts.forget(id));
}

/// Takes messages of a standard queue, those of a lower priority only when no higher one is left.
fn by_priority(
    slice: &mut Slice,
    context: &Context,
    budget: &mut ReceiveBudget,
    visible_at: u64,
    dead_lettering: &mut DeadLettering,
) -> Vec<(PackedName, TrackedMessage)> {
    let (level, now) = (context.level, context.applied.now);
    let mut taken = Vec::new();
    for messages in slice.by_priority_mut() {
        if let Messages::Standard(standard) = messages {
            let more = standard.receive(level, budget, now, visible_at, dead_lettering);
            match taken.is_empty() {
                true => taken = more,
                false => taken.extend(more),
            }
        }
    }
    taken
}

/// Hands out the messages of the attempt `id` again, under the same handles, if the attempt can be
/// repeated.
fn repeat(fifo: &mut Fifo, id: &str, now: u64, visible_at: u64) -> bool {
    let Some(tracked) = still_in_flight(fifo, id, now) else {
        return false;
    };
    for (name, tracked) in tracked {
        fifo.replace(name, tracked.visible_from(visible_at), now);
    }
    fifo.attempts.renew(id, visible_at);
    true
}

/// The deliveries of a repeated attempt `id`.
fn repeated(slice: &Slice, id: &str) -> Vec<Delivery> {
    let Messages::Fifo(fifo) = &slice.messages else {
        return Vec::new();
    };
    let remembered = fifo.attempts.deliveries(id).unwrap_or_default();
    let with_origin = |delivery: &Delivery| Delivery {
        origin: PackedName::from_name(delivery.name)
            .and_then(|name| slice.messages.transferred().origin(name)),
        ..delivery.clone()
    };
    remembered.iter().map(with_origin).collect()
}

/// The receive whose deliveries a new receive with the attempt id `id` would repeat, if there is
/// one.
pub(crate) fn repeated_receive(slice: &Slice, id: &str, now: u64) -> Option<RequestId> {
    match &slice.messages {
        Messages::Standard(_) => None,
        Messages::Fifo(fifo) => {
            still_in_flight(fifo, id, now)?;
            fifo.attempts.receive(id)
        }
    }
}

/// What the messages count towards a byte limit that a receive with the attempt id `id` would repeat.
pub(crate) fn repeated_bytes(slice: &Slice, id: &str, now: u64) -> Option<u64> {
    let Messages::Fifo(fifo) = &slice.messages else {
        return None;
    };
    let messages = still_in_flight(fifo, id, now)?;
    let sizes = messages
        .iter()
        .map(|(name, _)| u64::from(fifo.sizes().estimate(*name)));
    Some(
        sizes
            .map(|bytes| bytes + MESSAGE_OVERHEAD_BYTES as u64)
            .sum(),
    )
}

/// Whether a receive with the attempt id `id` is refused, because a message of the attempt was
/// deleted since then or got another visibility timeout.
pub(crate) fn is_refused(slice: &Slice, id: &str) -> bool {
    match &slice.messages {
        Messages::Standard(_) => false,
        Messages::Fifo(fifo) => is_spent(fifo, id),
    }
}

/// Whether a message of the attempt was deleted or got another timeout. One that became visible by
/// itself, or was returned unread, does not count: it may be received again.
fn is_spent(fifo: &Fifo, id: &str) -> bool {
    let mut deliveries = fifo.attempts.deliveries(id).unwrap_or_default().iter();
    deliveries.any(|delivery| {
        let name = PackedName::from_name(delivery.name);
        let Some(tracked) = name.and_then(|name| fifo.tracked().get(name)) else {
            return true;
        };
        tracked.receive_number() == delivery.receipt.receive_number
            && tracked.receive_count == delivery.receive_count
            && tracked.visible_at != delivery.deadline
            && !tracked.is_backing_off()
    })
}

/// The messages of the attempt `id`, if all of them are in flight with the deadlines that the
/// attempt set.
fn still_in_flight(fifo: &Fifo, id: &str, now: u64) -> Option<Vec<(PackedName, TrackedMessage)>> {
    let deliveries = fifo.attempts.deliveries(id)?;
    let still_in_flight = |delivery: &Delivery| {
        let name = PackedName::from_name(delivery.name)?;
        let tracked = fifo.tracked().get(name)?;
        let unchanged =
            tracked.is_held_by(&delivery.receipt, now) && tracked.visible_at == delivery.deadline;
        unchanged.then_some((name, tracked))
    };
    deliveries.iter().map(still_in_flight).collect()
}

fn delivery(
    slice: &Slice,
    context: &Context,
    name: PackedName,
    tracked: TrackedMessage,
) -> Delivery {
    let messages = slice.with(name);
    Delivery {
        name: name.name(),
        receive_count: tracked.receive_count,
        first_received_at: messages.first_received_at(name, tracked),
        deadline: tracked.visible_at,
        sequence: match messages {
            Messages::Fifo(fifo) => Some(fifo.sequence(name, context.epoch)),
            Messages::Standard(_) => None,
        },
        receipt: ReceiptHandle {
            partition: context.partition,
            queue: context.queue,
            name: name.name(),
            receive_number: tracked.receive_number(),
            received_at: context.applied.now,
            deadline: tracked.visible_at,
        },
        origin: messages.transferred().origin(name),
    }
}

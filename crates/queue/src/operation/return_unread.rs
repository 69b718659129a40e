//! Return unread: takes back what a receive handed out to a client that had disconnected before it
//! could read the answer.
//!
//! The receive does not count and its messages are visible again. Its answer is forgotten, because a
//! retry would get messages that another consumer may have by then. If a retry or a repeated receive
//! attempt already got the same messages, nothing is taken back and they return after their
//! visibility timeout.
//!
//! A router that cancelled a receive before its answer came does not know what was handed out. It
//! names no deliveries, and all of them are taken back. With `UndoReceive`, its own retries do not prevent that.
//!
//! A delivery is identified by its receive number, which no later delivery of the message has. A
//! second return finds no answer and changes nothing. The receive attempt is kept, but its messages
//! are no longer in flight, so it is never repeated.

use std::collections::BTreeSet;

use super::context::Context;
use crate::ids::{Name, PackedName, RequestId};
use crate::messages::tracked::TrackedMessage;
use crate::reply::{Delivery, Reply};
use crate::requests::{Given, Requests};
use crate::slice::Slice;

pub(super) fn apply(
    slice: &mut Slice,
    requests: &mut Requests,
    context: &Context,
    receive: RequestId,
    deliveries: &[(Name, u32)],
) -> Reply {
    for delivery in forget_unread(requests, context, receive, deliveries, Given::Once) {
        take_back(slice, context, &delivery);
    }
    Reply::Returned
}

/// Applies [`crate::Operation::UndoReceive`].
pub(super) fn undo(
    slice: &mut Slice,
    requests: &mut Requests,
    context: &Context,
    receive: RequestId,
    deliveries: &[(Name, u32)],
) -> Reply {
    let at_most = if deliveries.is_empty() {
        Given::ToRetries
    } else {
        Given::Once
    };
    let unread = forget_unread(requests, context, receive, deliveries, at_most);
    let mut returned = Vec::new();
    for delivery in &unread {
        returned.extend(latest(slice, context, delivery));
        take_back(slice, context, delivery);
    }
    if let Some(first) = unread.first() {
        slice.refund_tokens(&returned, first.receipt.received_at, context.applied.now);
    }
    Reply::Returned
}

/// Lists the deliveries to take back. If there are any, it forgets the response to their receive.
fn forget_unread(
    requests: &mut Requests,
    context: &Context,
    receive: RequestId,
    deliveries: &[(Name, u32)],
    at_most: Given,
) -> Vec<Delivery> {
    let given = requests
        .deliveries(receive, at_most, context.applied.now)
        .unwrap_or_default();
    let deliveries: BTreeSet<(Name, u32)> = deliveries.iter().copied().collect();
    let unread: Vec<Delivery> = given
        .into_iter()
        .filter(|given| context.name(&given.receipt).is_some())
        .filter(|given| {
            deliveries.is_empty()
                || deliveries.contains(&(given.name, given.receipt.receive_number))
        })
        .collect();
    if !unread.is_empty() {
        requests.forget(receive);
    }
    unread
}

fn take_back(slice: &mut Slice, context: &Context, delivery: &Delivery) {
    let now = context.applied.now;
    let Some((name, tracked)) = latest(slice, context, delivery) else {
        if let Some(name) = context.name(&delivery.receipt) {
            slice.change_lease(name, delivery.receipt.receive_number, now, now);
        }
        return;
    };
    // The holder of an older handle has set this timeout and relies on it.
    let visible_at = match tracked.visible_at == delivery.deadline || tracked.is_backing_off() {
        true => tracked.visible_at.min(now),
        false => tracked.visible_at,
    };
    let returned = tracked.returned_unread(visible_at);
    slice.with_mut(name).replace(name, returned, now);
}

/// The message, if it still exists and was not received again.
fn latest(
    slice: &Slice,
    context: &Context,
    delivery: &Delivery,
) -> Option<(PackedName, TrackedMessage)> {
    let name = context.name(&delivery.receipt)?;
    let tracked = slice.tracked(name)?;
    (tracked.receive_number() == delivery.receipt.receive_number).then_some((name, tracked))
}

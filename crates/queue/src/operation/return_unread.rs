//! Return unread: takes back what a receive handed out to a client that had disconnected before it
//! could read the answer.
//!
//! The receive does not count and its messages are visible again. Its answer is forgotten, because a
//! retry would get messages that another consumer may have by then. If a retry or a repeated receive
//! attempt already got the same messages, nothing is taken back and they return after their
//! visibility timeout.
//!
//! A router that cancelled a receive before its answer came does not know what was handed out. It
//! names no deliveries, and all of them are taken back.
//!
//! A delivery is identified by its receive number, which no later delivery of the message has. A
//! second return finds no answer and changes nothing. The receive attempt is kept, but its messages
//! are no longer in flight, so it is never repeated.

use std::collections::BTreeSet;

use super::context::Context;
use crate::ids::{Name, PackedName, RequestId};
use crate::messages::tracked::TrackedMessage;
use crate::reply::{Delivery, Reply};
use crate::requests::Requests;
use crate::slice::Slice;

pub(super) fn apply(
    slice: &mut Slice,
    requests: &mut Requests,
    context: &Context,
    receive: RequestId,
    deliveries: &[(Name, u32)],
) -> Reply {
    let now = context.applied.now;
    let given = requests.given_once(receive, now).unwrap_or_default();
    let deliveries: BTreeSet<(Name, u32)> = deliveries.iter().copied().collect();
    let unread: Vec<Delivery> = given
        .into_iter()
        .filter(|given| context.name(&given.receipt).is_some())
        .filter(|given| {
            deliveries.is_empty()
                || deliveries.contains(&(given.name, given.receipt.receive_number))
        })
        .collect();
    if unread.is_empty() {
        return Reply::Returned;
    }
    requests.forget(receive);
    for delivery in unread {
        take_back(slice, context, &delivery);
    }
    Reply::Returned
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

//! Change visibility: sets how long, from now, a received message stays invisible.
//!
//! On a standard queue every handle of the message is accepted, as on AWS, even after the message
//! became visible. On a FIFO queue only the latest one, and only until its visibility timeout ends.
//! A message that is no longer in flight is hidden again only if the caps have room for it. The lease of a removed message can be changed too.

use super::context::Context;
use crate::command::VisibilityChange;
use crate::reply::{ChangeVisibilityError, Reply};
use crate::slice::{Messages, Slice};

/// The longest that one receive can keep a message invisible, with all changes: 12 hours on AWS.
const TOTAL_TIMEOUT_MS: u64 = 12 * 60 * 60 * 1_000;

pub(super) fn apply(slice: &mut Slice, context: &Context, changes: &[VisibilityChange]) -> Reply {
    let results = changes
        .iter()
        .map(|change| change_visibility(slice, context, change));
    Reply::VisibilityChanged(results.collect())
}

fn change_visibility(
    slice: &mut Slice,
    context: &Context,
    change: &VisibilityChange,
) -> Result<(), ChangeVisibilityError> {
    let now = context.applied.now;
    let handle = &change.handle;
    let name = context
        .name(handle)
        .ok_or(ChangeVisibilityError::ForeignHandle)?;
    let visible_at = now.saturating_add(change.timeout_ms);
    let is_too_long =
        change.timeout_ms > 0 && visible_at > handle.received_at.saturating_add(TOTAL_TIMEOUT_MS);
    let Some(tracked) = slice.tracked(name) else {
        let is_leased =
            !is_too_long && slice.change_lease(name, handle.receive_number, visible_at, now);
        return is_leased
            .then_some(())
            .ok_or(ChangeVisibilityError::NotAvailable);
    };
    if let Messages::Fifo(_) = slice.messages
        && !tracked.is_held_by(handle, now)
    {
        return Err(ChangeVisibilityError::HandleExpired);
    }
    if is_too_long {
        return Err(ChangeVisibilityError::TotalTimeoutTooLong);
    }
    if change.timeout_ms > 0 && !tracked.is_in_flight(now) && !slice.may_hide_again(name, now) {
        return Err(ChangeVisibilityError::NotInFlight);
    }
    slice
        .with_mut(name)
        .replace(name, tracked.visible_from(visible_at), now);
    slice.back_off(name, now);
    Ok(())
}

//! Delete: removes received messages for good.
//!
//! On a standard queue every handle of the message is accepted. On a FIFO queue only the latest one,
//! and only until its visibility timeout ends: later another consumer may have the message, and
//! deleting it would break the order.

use super::context::Context;
use crate::handle::ReceiptHandle;
use crate::reply::{DeleteError, Reply};
use crate::slice::{Messages, Slice};

pub(super) fn apply(slice: &mut Slice, context: &Context, handles: &[ReceiptHandle]) -> Reply {
    Reply::Deleted(
        handles
            .iter()
            .map(|handle| delete(slice, context, handle))
            .collect(),
    )
}

fn delete(slice: &mut Slice, context: &Context, handle: &ReceiptHandle) -> Result<(), DeleteError> {
    let name = context.name(handle).ok_or(DeleteError::ForeignHandle)?;
    // Deleting a missing message succeeds: a client that lost the answer deletes it again.
    let Some(tracked) = slice.tracked(name) else {
        let now = context.applied.now;
        slice.change_lease(name, handle.receive_number, now, now);
        return Ok(());
    };
    match slice.with_mut(name) {
        Messages::Standard(standard) => {
            standard.remove(name, context.applied.now);
        }
        Messages::Fifo(fifo) => {
            if !tracked.is_held_by(handle, context.applied.now) {
                return Err(DeleteError::HandleExpired);
            }
            fifo.delete(name, context.applied.now);
        }
    }
    Ok(())
}

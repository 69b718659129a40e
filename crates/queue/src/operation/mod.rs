//! The operations on a slice, one file each.
//!
//! Each takes a slice that was advanced to the entry's log time, changes it and returns the reply.
//! The partition checks before what all operations have in common: lateness, retries and the
//! descriptor's version.

mod change_visibility;
pub(crate) mod context;
mod delete;
mod receive;
mod return_unread;
mod send;

use crate::command::Operation;
use crate::reply::{Processing, Reply};
use crate::requests::Requests;
use crate::slice::Slice;
use crate::slice::dead_lettering::DeadLettering;
use context::Context;

pub(crate) use receive::{is_refused, repeated_bytes, repeated_receive};
pub(crate) use send::{accept, deduplicate_standard};

/// Applies one operation; `None` if it is not an operation on a slice. `requests` is for the
/// operation that takes an answer back, `dead_lettering` for the one that finds dead letters.
pub(crate) fn apply(
    slice: &mut Slice,
    requests: &mut Requests,
    dead_lettering: &mut DeadLettering,
    processing: &mut Processing,
    context: &Context,
    operation: &Operation,
) -> Option<Reply> {
    Some(match operation {
        Operation::Send { messages } => send::apply(slice, context, messages),
        Operation::Receive {
            max,
            visibility_timeout_ms,
            attempt_id,
            limit,
        } => receive::apply(
            slice,
            dead_lettering,
            processing,
            context,
            receive::Parameters {
                max: *max,
                visibility_timeout_ms: *visibility_timeout_ms,
                attempt_id: attempt_id.as_deref(),
                limit: *limit,
            },
        ),
        Operation::Delete { handles } => delete::apply(slice, processing, context, handles),
        Operation::ChangeVisibility { changes } => {
            change_visibility::apply(slice, context, changes)
        }
        Operation::ReturnUnread {
            receive,
            deliveries,
        } => return_unread::apply(slice, requests, context, *receive, deliveries),
        Operation::UndoReceive {
            receive,
            deliveries,
        } => return_unread::undo(slice, requests, context, *receive, deliveries),
        Operation::AskEmpty => Reply::Emptiness {
            empty: slice.is_empty(),
        },
        Operation::PutDescriptor(_)
        | Operation::Housekeep
        | Operation::MoveBack { .. }
        | Operation::Remove { .. }
        | Operation::Move { .. }
        | Operation::RunTimers
        | Operation::Replay(_)
        | Operation::ReadReplays
        | Operation::Restore(_)
        | Operation::PutTimers(_)
        | Operation::DeleteTimer { .. }
        | Operation::ReadTimers(_)
        | Operation::Emit(_)
        | Operation::Turn(_)
        | Operation::QueryHandover(_)
        | Operation::Publish(_)
        | Operation::Deliver(_)
        | Operation::Redirect(_)
        | Operation::Discard { .. }
        | Operation::Trim { .. }
        | Operation::Abandon { .. }
        | Operation::Report(_)
        | Operation::ReadStatistics { .. } => return None,
    })
}

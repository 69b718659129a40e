//! `ChangeMessageVisibility`: changes the visibility timeout of a message in flight.

use hikyaku_cluster::HandleError;
use hikyaku_queue::ChangeVisibilityError;
use hikyaku_sqs::actions::change_message_visibility::{ChangeMessageVisibility, VisibilityChange};
use hikyaku_sqs::error::SqsError;

use crate::services::sqs::actions::attributes::to_ms;
use crate::services::sqs::call::{Call, NO_OUTPUT};
use crate::services::sqs::errors;

pub(super) async fn run(
    request: ChangeMessageVisibility<'_>,
    call: &Call<'_>,
) -> Result<Vec<u8>, SqsError> {
    let queue = call.find_queue(&request.queue).await?;
    let change = request.check()?;
    let changes = [(change.receipt_handle, to_ms(change.timeout.seconds()))];
    let mut results = call.node.change_visibility(&queue, &changes).await;
    match results.pop().expect("one result per handle") {
        Ok(()) => Ok(NO_OUTPUT),
        Err(HandleError::Invalid) => Err(call.invalid_handle(change.receipt_handle)),
        Err(HandleError::Refused(error)) => Err(refusal(change, error)),
        Err(HandleError::Call(error)) => Err(errors::of_call(error)),
    }
}

/// The SQS error for a visibility timeout that was not changed.
///
/// `MessageNotInflight` is returned only at a cap: the AWS model has it, but every recorded answer of AWS for a message that
/// is not in flight is the one below. For an expired handle of a FIFO queue there is no recorded answer; the error is
/// that of a delete.
pub(super) fn refusal(change: VisibilityChange<'_>, error: ChangeVisibilityError) -> SqsError {
    let handle = change.receipt_handle;
    match error {
        ChangeVisibilityError::ForeignHandle => SqsError::receipt_handle_is_invalid(),
        ChangeVisibilityError::HandleExpired => SqsError::receipt_handle_has_expired(handle),
        ChangeVisibilityError::NotAvailable => SqsError::message_does_not_exist(handle),
        ChangeVisibilityError::NotInFlight => SqsError::message_not_in_flight(),
        ChangeVisibilityError::TotalTimeoutTooLong => {
            SqsError::total_visibility_timeout_beyond_limit(change.timeout.seconds())
        }
    }
}

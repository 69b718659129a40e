//! Handlers of the admin operations on a tenant's queues, which `hikyaku-admin-api` declares.
//!
//! The admin port has authorised the caller's role. Queue policies do not apply, so that a `Deny` cannot keep an operator
//! from unblocking a queue. A handler finds queues only through its [`Call`], which confines it to one tenant.

pub(crate) mod call;
mod list_blocked_groups;
mod list_queue_numbers;
mod move_messages;
mod pause_queue;
mod peek_messages;
mod release_messages;
mod remove_messages;
mod selection;

use hikyaku_admin_api::operations::{QueueOperation, QueueRequest};
use hikyaku_cluster::{ControlError, OperateError};
use hikyaku_metadata::PauseQueueError;
use hikyaku_sqs::error::{ErrorCode, SqsError};

use self::call::Call;
use crate::services::sqs::call::NO_OUTPUT;
use crate::services::sqs::errors;

/// The implementation of an operation.
trait Handler: QueueOperation {
    async fn handle(self, call: &Call<'_>) -> Result<Self::Response, SqsError>;
}

/// Runs an operation, and returns its response as JSON.
pub(crate) async fn run(request: QueueRequest, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    match request {
        QueueRequest::ListQueueNumbers(request) => respond(request, call).await,
        QueueRequest::PauseQueue(request) => respond(request, call).await,
        QueueRequest::ResumeQueue(request) => respond(request, call).await,
        QueueRequest::PeekMessages(request) => respond(request, call).await,
        QueueRequest::RemoveMessages(request) => respond(request, call).await,
        QueueRequest::MoveMessages(request) => respond(request, call).await,
        QueueRequest::ReleaseMessages(request) => respond(request, call).await,
        QueueRequest::ListBlockedGroups(request) => respond(request, call).await,
    }
}

async fn respond(request: impl Handler, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    let response = request.handle(call).await?;
    let json = serde_json::to_vec(&response).expect("responses have string keys");
    Ok(if json == b"null" { NO_OUTPUT } else { json })
}

/// The error for a change that the cluster rejected or did not confirm.
fn of_operation(error: OperateError) -> SqsError {
    match error {
        OperateError::EarlierMember => SqsError::new(
            ErrorCode::UnsupportedOperation,
            "A cluster member runs an older release that does not support this operation. Upgrade it, or \
             decommission it if it is lost; `hikyaku cluster finalize --dry-run` lists such members.",
        ),
        OperateError::OlderLeader(partition) => SqsError::new(
            ErrorCode::UnsupportedOperation,
            format!(
                "The leader of partition {partition} runs a release that does not support this operation. Upgrade \
                 all nodes to 0.4.0 or later."
            ),
        ),
        OperateError::Control(ControlError::Refused(refusal)) => match refusal {
            PauseQueueError::NoSuchQueue(_) => SqsError::queue_does_not_exist(),
            PauseQueueError::NoFifoQueue | PauseQueueError::TooManyGroups => {
                SqsError::invalid_value_for("MessageGroupId", &refusal.to_string())
            }
        },
        OperateError::Control(ControlError::Unavailable(error)) => errors::of_control(error),
        OperateError::Call(error) => errors::of_call(error),
    }
}

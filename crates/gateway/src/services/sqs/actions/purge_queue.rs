//! `PurgeQueue`: deletes all messages of a queue.

use hikyaku_cluster::{CallError, ControlError};
use hikyaku_metadata::PurgeQueueError;
use hikyaku_sqs::actions::purge_queue::PurgeQueue;
use hikyaku_sqs::error::SqsError;

use crate::services::sqs::call::{Call, NO_OUTPUT};
use crate::services::sqs::errors;

pub(super) async fn run(request: PurgeQueue<'_>, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    let queue = call.find_queue(&request.queue).await?;
    if queue.is_restoring() {
        return Err(errors::of_call(CallError::Restoring));
    }
    match call.node.purge_queue(queue.descriptor.id).await {
        Ok(()) => {
            if queue.options().history_seconds.is_some() {
                tracing::warn!(
                    tenant = %queue.tenant,
                    queue = queue.name.as_str(),
                    "a purge deleted the history of a queue"
                );
            }
            Ok(NO_OUTPUT)
        }
        Err(ControlError::Refused(PurgeQueueError::NoSuchQueue(_))) => {
            Err(SqsError::queue_does_not_exist())
        }
        Err(ControlError::Refused(PurgeQueueError::InProgress { wait_ms: _ })) => {
            Err(SqsError::purge_queue_in_progress(&queue.name))
        }
        Err(ControlError::Unavailable(unavailable)) => Err(errors::of_control(unavailable)),
    }
}

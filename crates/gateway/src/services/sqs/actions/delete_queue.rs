//! `DeleteQueue`: deletes a queue with its messages.

use hikyaku_cluster::ControlError;
use hikyaku_metadata::{DeleteQueueError, QueueRecord};
use hikyaku_queue::OnExpiry;
use hikyaku_sqs::actions::delete_queue::DeleteQueue;
use hikyaku_sqs::error::SqsError;

use crate::services::sqs::call::{Call, NO_OUTPUT};
use crate::services::sqs::errors;

pub(super) async fn run(request: DeleteQueue<'_>, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    let queue = call.find_queue(&request.queue).await?;
    match call.node.delete_queue(queue.descriptor.id).await {
        Ok(()) => {
            warn_if_expired_messages_are_dropped(call, &queue);
            Ok(NO_OUTPUT)
        }
        Err(ControlError::Refused(DeleteQueueError::NoSuchQueue(_))) => {
            Err(SqsError::queue_does_not_exist())
        }
        Err(ControlError::Unavailable(unavailable)) => Err(errors::of_control(unavailable)),
    }
}

/// Without a dead-letter queue, messages that were received too often stay in their source, but expired ones do not.
fn warn_if_expired_messages_are_dropped(call: &Call<'_>, deleted: &QueueRecord) {
    let catalogue = call.node.catalogue();
    let sources = catalogue.dead_letter_sources(deleted, None, usize::MAX);
    let affected = sources
        .iter()
        .find(|source| source.options().on_expiry == Some(OnExpiry::DeadLetter));
    if let Some(source) = affected {
        tracing::warn!(
            tenant = %deleted.tenant,
            queue = deleted.name.as_str(),
            source = source.name.as_str(),
            "a dead-letter queue was deleted, so the expired messages of its sources are dropped"
        );
    }
}

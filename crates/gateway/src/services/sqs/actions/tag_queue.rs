//! `TagQueue`: adds tags to a queue, and replaces those with the same keys. A tag that is named like an option sets it.

use hikyaku_cluster::ControlError;
use hikyaku_metadata::{self as metadata, TagQueueError};
use hikyaku_sqs::actions::tag_queue::TagQueue;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::option_tags;

use crate::services::sqs::actions::queue_options;
use crate::services::sqs::call::{Call, NO_OUTPUT};
use crate::services::sqs::errors;

pub(super) async fn run(request: TagQueue<'_>, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    let queue = call.find_queue(&request.queue).await?;
    let tags = request.check()?.into_map();
    let changes = option_tags::changes_of(&tags)?;
    if changes.mentions_option() {
        let edited = queue_options::edit(call, &request.queue, |_, stored| {
            stored.extend(tags.clone());
            Ok(changes.clone())
        });
        return edited.await;
    }
    let change = metadata::TagQueue {
        queue: queue.descriptor.id,
        tags,
    };
    match call.node.tag_queue(change).await {
        Ok(()) => Ok(NO_OUTPUT),
        Err(ControlError::Refused(TagQueueError::NoSuchQueue(_))) => {
            Err(SqsError::queue_does_not_exist())
        }
        Err(ControlError::Refused(TagQueueError::TooManyTags(_))) => {
            Err(SqsError::too_many_tags(&queue.name))
        }
        Err(ControlError::Unavailable(unavailable)) => Err(errors::of_control(unavailable)),
    }
}

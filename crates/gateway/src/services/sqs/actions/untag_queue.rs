//! `UntagQueue`: removes tags from a queue, and turns off the options that they control.

use hikyaku_cluster::ControlError;
use hikyaku_metadata::{self as metadata, UntagQueueError};
use hikyaku_sqs::actions::untag_queue::UntagQueue;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::option_tags;

use crate::services::sqs::actions::queue_options;
use crate::services::sqs::call::{Call, NO_OUTPUT};
use crate::services::sqs::errors;

pub(super) async fn run(request: UntagQueue<'_>, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    let queue = call.read_queue(&request.queue).await?;
    let keys = request.check()?;
    let names_option = keys.iter().any(|key| option_tags::option_of(key).is_some());
    if names_option && queue_options::tags_apply(call, &queue).await? {
        let edited = queue_options::edit(call, &request.queue, |current, stored| {
            let resets = option_tags::resets_of(&keys, current, stored);
            stored.retain(|key, _| !keys.contains(key));
            Ok(resets)
        });
        return edited.await;
    }
    let change = metadata::UntagQueue {
        queue: queue.descriptor.id,
        keys,
    };
    match call.node.untag_queue(change).await {
        Ok(()) => Ok(NO_OUTPUT),
        Err(ControlError::Refused(UntagQueueError::NoSuchQueue(_))) => {
            Err(SqsError::queue_does_not_exist())
        }
        Err(ControlError::Unavailable(unavailable)) => Err(errors::of_control(unavailable)),
    }
}

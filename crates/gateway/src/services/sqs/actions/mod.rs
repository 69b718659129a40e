//! One file for each SQS action: its calls of the cluster, and the SQS error for each way that they can fail.
//!
//! Every action checks in AWS's order: the form of the request (before it gets here), the queue, the values. Then it has
//! its effect.

pub(crate) mod attributes;
pub(super) mod create_queue;
mod dead_letter_target;
pub(crate) mod peek;
mod queue_options;
mod queue_policy;
mod storage_quota;

mod add_permission;
mod batch_weight;
mod cancel_message_move_task;
mod change_message_visibility;
mod change_message_visibility_batch;
mod delete_message;
mod delete_message_batch;
mod delete_queue;
mod get_queue_attributes;
mod get_queue_url;
mod list_dead_letter_source_queues;
mod list_message_move_tasks;
mod list_queue_tags;
mod list_queues;
mod purge_queue;
mod receive_message;
mod remove_permission;
mod send_message;
mod send_message_batch;
mod set_queue_attributes;
mod start_message_move_task;
mod tag_queue;
mod untag_queue;

use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::request::Request;

use crate::service::Running;
use crate::services::sqs::call::Call;

/// Runs a request.
pub(crate) fn run<'a>(request: Request<'a>, call: &'a Call<'a>) -> Running<'a, SqsError> {
    match request {
        Request::AddPermission(request) => Box::pin(add_permission::run(request, call)),
        Request::CancelMessageMoveTask(request) => {
            Box::pin(cancel_message_move_task::run(request, call))
        }
        Request::ChangeMessageVisibility(request) => {
            Box::pin(change_message_visibility::run(request, call))
        }
        Request::ChangeMessageVisibilityBatch(request) => {
            Box::pin(change_message_visibility_batch::run(request, call))
        }
        Request::CreateQueue(request) => Box::pin(create_queue::run(*request, call)),
        Request::DeleteMessage(request) => Box::pin(delete_message::run(request, call)),
        Request::DeleteMessageBatch(request) => Box::pin(delete_message_batch::run(request, call)),
        Request::DeleteQueue(request) => Box::pin(delete_queue::run(request, call)),
        Request::GetQueueAttributes(request) => Box::pin(get_queue_attributes::run(request, call)),
        Request::GetQueueUrl(request) => Box::pin(get_queue_url::run(request, call)),
        Request::ListDeadLetterSourceQueues(request) => {
            Box::pin(list_dead_letter_source_queues::run(request, call))
        }
        Request::ListMessageMoveTasks(request) => {
            Box::pin(list_message_move_tasks::run(request, call))
        }
        Request::ListQueueTags(request) => Box::pin(list_queue_tags::run(request, call)),
        Request::ListQueues(request) => Box::pin(list_queues::run(request, call)),
        Request::PurgeQueue(request) => Box::pin(purge_queue::run(request, call)),
        Request::ReceiveMessage(request) => match call.peek {
            Some(options) => Box::pin(peek::run(request, options, call)),
            None => Box::pin(receive_message::run(request, call)),
        },
        Request::RemovePermission(request) => Box::pin(remove_permission::run(request, call)),
        Request::SendMessage(request) => Box::pin(send_message::run(request, call)),
        Request::SendMessageBatch(request) => Box::pin(send_message_batch::run(request, call)),
        Request::SetQueueAttributes(request) => Box::pin(set_queue_attributes::run(request, call)),
        Request::StartMessageMoveTask(request) => {
            Box::pin(start_message_move_task::run(request, call))
        }
        Request::TagQueue(request) => Box::pin(tag_queue::run(request, call)),
        Request::UntagQueue(request) => Box::pin(untag_queue::run(request, call)),
    }
}

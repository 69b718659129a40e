//! The table of SQS actions, from which [`Action`] and [`Request`](crate::request::Request) are generated.
//!
//! An action's name is the same in both protocols: `X-Amz-Target: AmazonSQS.<name>` in JSON, `Action=<name>` in Query.

/// Whether a queue's policy can allow an action to other accounts (API reference of `AddPermission`).
enum Sharing {
    Grantable,
    OwnerOnly,
}

/// Passes the table to a macro. A row is `Name(request type): Sharing`; `request.rs` imports the request types.
macro_rules! sqs_actions {
    ($generate:ident) => { $generate! {
        /// Adds a statement to the queue's policy.
        AddPermission(add_permission::AddPermission<'a>): OwnerOnly,
        /// Stops a running move of dead letters.
        CancelMessageMoveTask(cancel_message_move_task::CancelMessageMoveTask): OwnerOnly,
        /// Sets the visibility timeout of one message in flight.
        ChangeMessageVisibility(change_message_visibility::ChangeMessageVisibility<'a>): Grantable,
        /// Sets the visibility timeouts of several messages in flight.
        ChangeMessageVisibilityBatch(change_message_visibility_batch::ChangeMessageVisibilityBatch<'a>): Grantable,
        /// Creates a queue, or returns the equal one that exists.
        CreateQueue(Box<create_queue::CreateQueue>): OwnerOnly,
        /// Deletes one received message.
        DeleteMessage(delete_message::DeleteMessage<'a>): Grantable,
        /// Deletes several received messages.
        DeleteMessageBatch(delete_message_batch::DeleteMessageBatch<'a>): Grantable,
        /// Deletes a queue and what is in it.
        DeleteQueue(delete_queue::DeleteQueue<'a>): OwnerOnly,
        /// Reads attributes of a queue.
        GetQueueAttributes(get_queue_attributes::GetQueueAttributes<'a>): Grantable,
        /// Finds a queue's URL by its name.
        GetQueueUrl(get_queue_url::GetQueueUrl): Grantable,
        /// Lists the queues that have this queue as their dead-letter queue.
        ListDeadLetterSourceQueues(list_dead_letter_source_queues::ListDeadLetterSourceQueues): Grantable,
        /// Lists recent moves of dead letters.
        ListMessageMoveTasks(list_message_move_tasks::ListMessageMoveTasks): OwnerOnly,
        /// Lists the tags of a queue.
        ListQueueTags(list_queue_tags::ListQueueTags<'a>): OwnerOnly,
        /// Lists the URLs of queues.
        ListQueues(list_queues::ListQueues): OwnerOnly,
        /// Deletes all messages of a queue.
        PurgeQueue(purge_queue::PurgeQueue<'a>): Grantable,
        /// Receives several messages.
        ReceiveMessage(receive_message::ReceiveMessage<'a>): Grantable,
        /// Removes a statement from the queue's policy.
        RemovePermission(remove_permission::RemovePermission<'a>): OwnerOnly,
        /// Sends one message.
        SendMessage(send_message::SendMessage<'a>): Grantable,
        /// Sends several messages.
        SendMessageBatch(send_message_batch::SendMessageBatch<'a>): Grantable,
        /// Changes attributes of a queue.
        SetQueueAttributes(set_queue_attributes::SetQueueAttributes<'a>): OwnerOnly,
        /// Starts to move dead letters back.
        StartMessageMoveTask(start_message_move_task::StartMessageMoveTask): OwnerOnly,
        /// Adds or overwrites tags of a queue.
        TagQueue(tag_queue::TagQueue<'a>): OwnerOnly,
        /// Removes tags of a queue.
        UntagQueue(untag_queue::UntagQueue<'a>): OwnerOnly,
    } };
}
pub(crate) use sqs_actions;

/// Generates [`Action`] from the table.
macro_rules! action_enum {
    ($($(#[$doc:meta])+ $action:ident($request:ty): $sharing:ident,)+) => {
        hikyaku_aws::actions! {
            /// An action of the SQS API of 2012-11-05.
            pub enum Action {
                $($(#[$doc])+ $action,)+
            }
        }

        impl Action {
            /// Whether a queue's policy can allow this action to another account.
            #[must_use]
            pub const fn is_grantable(self) -> bool {
                let sharing = match self {
                    $(Self::$action => Sharing::$sharing,)+
                };
                matches!(sharing, Sharing::Grantable)
            }
        }
    };
}

sqs_actions!(action_enum);

#[cfg(test)]
mod tests {
    use hikyaku_aws::action::{ActionTable, ApiAction};
    use hikyaku_aws::error::CommonCode;
    use hikyaku_aws::protocol::query::Form;

    use super::Action;

    #[test]
    fn finds_every_operation_by_its_target() {
        for (position, action) in Action::ALL.into_iter().enumerate() {
            assert_eq!(action.index(), position);
            let target = format!("AmazonSQS.{}", action.name());
            assert_eq!(Action::from_target(&target), Some(action));
            assert_eq!(format!("{action:?}"), action.name());
        }
    }

    #[test]
    fn knows_no_other_target() {
        for target in [
            "SendMessage",
            "AmazonSQS.",
            "AmazonSQS.sendMessage",
            "AmazonSNS.Publish",
        ] {
            assert_eq!(Action::from_target(target), None, "{target}");
        }
    }

    #[test]
    fn an_action_is_known_at_its_endpoint() {
        let queue = "/000000000000/orders";
        for (query, path, expected) in [
            ("Action=ListQueues", "/", Ok(Action::ListQueues)),
            ("Action=ListQueues", queue, Err(CommonCode::InvalidAction)),
            ("Action=CreateQueue", queue, Err(CommonCode::InvalidAction)),
            ("Action=GetQueueUrl", queue, Ok(Action::GetQueueUrl)),
            ("Action=FooBar", "/", Err(CommonCode::InvalidAction)),
            ("", queue, Err(CommonCode::UnknownOperation)),
        ] {
            let form = Form::parse(query, b"").unwrap();
            let action = form.action(path).map_err(|error| error.code);
            assert_eq!(action, expected, "{query} {path}");
        }
    }
}

//! The table of SQS actions, from which [`Action`] and [`Request`] are generated.
//!
//! An action's name is the same in both protocols: `X-Amz-Target: AmazonSQS.<name>` in JSON, `Action=<name>` in Query.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::protocol::Input;
use hikyaku_aws::protocol::query::QueryName;

use crate::actions::{
    add_permission, cancel_message_move_task, change_message_visibility,
    change_message_visibility_batch, create_queue, delete_message, delete_message_batch,
    delete_queue, get_queue_attributes, get_queue_url, list_dead_letter_source_queues,
    list_message_move_tasks, list_queue_tags, list_queues, purge_queue, receive_message,
    remove_permission, send_message, send_message_batch, set_queue_attributes,
    start_message_move_task, tag_queue, untag_queue,
};
use crate::envelope::Envelope;
use crate::error::SqsError;
use crate::query_names;
use crate::target::{ActionRequest, Target};

/// Whether a queue's policy can allow an action to other accounts (API reference of `AddPermission`).
enum Sharing {
    Grantable,
    OwnerOnly,
}

/// Generates both enums from rows of the form `Name(request type): Sharing`.
macro_rules! sqs_actions {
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

        /// A well-formed request. Its values are validated once its queue is known.
        #[derive(Debug)]
        pub enum Request<'a> {
            $($(#[$doc])+ $action($request),)+
        }

        impl<'a> Request<'a> {
            /// Parses the request of an action.
            pub fn parse(
                action: Action,
                input: Input<'a>,
                envelope: Envelope<'a>,
            ) -> Result<Self, SqsError> {
                match action {
                    $(Action::$action => {
                        ActionRequest::read(input.parse(action)?, envelope).map(Self::$action)
                    })+
                }
            }

            /// The queue or queues that the request names.
            #[must_use]
            pub fn target(&self) -> Target<'_> {
                match self {
                    $(Self::$action(request) => request.target(),)+
                }
            }
        }
    };
}

sqs_actions! {
    /// Adds a statement to the queue's policy.
    AddPermission(add_permission::AddPermission<'a>): OwnerOnly,
    /// Stops a running move of dead letters.
    CancelMessageMoveTask(cancel_message_move_task::CancelMessageMoveTask): OwnerOnly,
    /// Sets the visibility timeout of one message in flight.
    ChangeMessageVisibility(change_message_visibility::ChangeMessageVisibility<'a>): Grantable,
    /// Sets the visibility timeouts of up to ten messages in flight.
    ChangeMessageVisibilityBatch(change_message_visibility_batch::ChangeMessageVisibilityBatch<'a>): Grantable,
    /// Creates a queue, or returns the equal one that exists.
    CreateQueue(Box<create_queue::CreateQueue>): OwnerOnly,
    /// Deletes one received message.
    DeleteMessage(delete_message::DeleteMessage<'a>): Grantable,
    /// Deletes up to ten received messages.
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
    /// Receives up to ten messages.
    ReceiveMessage(receive_message::ReceiveMessage<'a>): Grantable,
    /// Removes a statement from the queue's policy.
    RemovePermission(remove_permission::RemovePermission<'a>): OwnerOnly,
    /// Sends one message.
    SendMessage(send_message::SendMessage<'a>): Grantable,
    /// Sends up to ten messages.
    SendMessageBatch(send_message_batch::SendMessageBatch<'a>): Grantable,
    /// Changes attributes of a queue.
    SetQueueAttributes(set_queue_attributes::SetQueueAttributes<'a>): OwnerOnly,
    /// Starts to move dead letters back.
    StartMessageMoveTask(start_message_move_task::StartMessageMoveTask): OwnerOnly,
    /// Adds or overwrites tags of a queue.
    TagQueue(tag_queue::TagQueue<'a>): OwnerOnly,
    /// Removes tags of a queue.
    UntagQueue(untag_queue::UntagQueue<'a>): OwnerOnly,
}

impl ApiAction for Action {
    const SERVICE: &'static str = "sqs";
    const TARGET_PREFIX: Option<&'static str> = Some("AmazonSQS.");
    const XML_NAMESPACE: &'static str = "http://queue.amazonaws.com/doc/2012-11-05/";
    const QUERY_JSON_RENAMED: &'static [(&'static str, &'static str)] = &query_names::RENAMED;
    const QUERY_JSON_NULLABLE: &'static [(Self, &'static str)] = &query_names::NULLABLE;

    fn query_name(self, member: &str) -> QueryName<'_> {
        query_names::query_name(self, member)
    }

    /// A queue's path does not serve the actions on the whole account. It does serve `GetQueueUrl`.
    fn is_served_at(self, path: &str) -> bool {
        !matches!(self, Self::CreateQueue | Self::ListQueues) || path.trim_matches('/').is_empty()
    }
}

#[cfg(test)]
mod tests {
    use hikyaku_aws::action::ActionTable;
    use hikyaku_aws::error::CommonCode;
    use hikyaku_aws::protocol::query::Form;

    use super::{Action, ApiAction};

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

//! A request of any operation, read from its protocol.
//!
//! Reading checks only the shape: see the crate's documentation for the order of checks.

use hikyaku_aws::protocol::Input;
use hikyaku_aws::protocol::query::Form;

use crate::action::{Action, sqs_actions};
use crate::actions::{
    add_permission, cancel_message_move_task, change_message_visibility,
    change_message_visibility_batch, create_queue, delete_message, delete_message_batch,
    delete_queue, get_queue_attributes, get_queue_url, list_dead_letter_source_queues,
    list_message_move_tasks, list_queue_tags, list_queues, purge_queue, receive_message,
    remove_permission, send_message, send_message_batch, set_queue_attributes,
    start_message_move_task, tag_queue, untag_queue,
};
pub use crate::envelope::Envelope;
use crate::error::SqsError;
use crate::target::ActionRequest;
pub use crate::target::Target;

/// Generates [`Request`] from the table of actions.
macro_rules! request_enum {
    ($($(#[$doc:meta])+ $action:ident($request:ty): $sharing:ident,)+) => {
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

sqs_actions!(request_enum);

impl<'a> Request<'a> {
    /// Reads the JSON body of a request.
    pub fn from_json(
        action: Action,
        body: &'a [u8],
        envelope: Envelope<'a>,
    ) -> Result<Self, SqsError> {
        Self::parse(action, Input::Json(body), envelope)
    }

    /// Reads a request from the parameters of a form.
    pub fn from_query(
        action: Action,
        form: &'a Form<'a>,
        envelope: Envelope<'a>,
    ) -> Result<Self, SqsError> {
        Self::parse(action, Input::Query(form), envelope)
    }

    /// The keys of the tags that it sets or removes, with the values that it sets.
    #[must_use]
    pub fn tags(&self) -> Vec<(&str, Option<&str>)> {
        match self {
            Self::CreateQueue(request) => {
                let tags = request.tags.as_map().iter();
                tags.map(|(key, value)| (&**key, Some(&**value))).collect()
            }
            Self::TagQueue(request) => request.tags(),
            Self::UntagQueue(request) => request.keys().map(|key| (key, None)).collect(),
            _ => Vec::new(),
        }
    }
}

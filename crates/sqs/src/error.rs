//! All refusals that a client can get: the name in each protocol, the status and the text.
//!
//! [`ErrorCode`] is the complete list of kinds; [`SqsError`] is one of them with its text. Texts
//! that clients or recorded answers compare byte for byte have a constructor here, so that they are
//! written once.

mod code;

use std::borrow::Cow;
use std::fmt;

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::error::{AwsError, ErrorShape};
use hikyaku_aws::protocol::{Protocol, ServiceError};

use crate::action::Action;
pub use code::ErrorCode;

/// A refusal: its kind and the text the client reads.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", code.shape().name)]
pub struct SqsError {
    /// What kind of refusal it is.
    pub code: ErrorCode,
    /// The text, in AWS's words where AWS has words for it.
    pub message: Cow<'static, str>,
    /// More about the reason, which is for the log: AWS's text says less.
    pub detail: Option<Box<str>>,
}

impl From<AwsError> for SqsError {
    fn from(error: AwsError) -> Self {
        Self::new(error.code.into(), error.message)
    }
}

impl ServiceError for SqsError {
    const XML_NAMESPACE: &'static str = Action::XML_NAMESPACE;

    fn shape(&self) -> ErrorShape {
        self.code.shape()
    }

    /// The message for a missing queue is longer in the Query protocol than in JSON.
    fn message(&self, protocol: Protocol) -> Cow<'_, str> {
        let is_longer = protocol != Protocol::Json && self.code == ErrorCode::QueueDoesNotExist;
        match self.message.strip_suffix('.') {
            Some(text) if is_longer => format!("{text} for this wsdl version.").into(),
            Some(_) | None => Cow::Borrowed(&self.message),
        }
    }

    fn detail(&self) -> Option<&str> {
        self.detail.as_deref()
    }
}

impl SqsError {
    /// A refusal with a text of the caller's.
    pub fn new(code: ErrorCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            code,
            message: message.into(),
            detail: None,
        }
    }

    /// The same refusal, with its reason for the log.
    #[must_use]
    pub fn because(mut self, reason: impl fmt::Display) -> Self {
        self.detail = Some(reason.to_string().into());
        self
    }

    /// See [`AwsError::missing_parameter`].
    #[must_use]
    pub fn missing_parameter(name: &str) -> Self {
        AwsError::missing_parameter(name).into()
    }

    /// See [`AwsError::service_unavailable`].
    #[must_use]
    pub fn service_unavailable() -> Self {
        AwsError::service_unavailable().into()
    }

    /// See [`AwsError::throttled`].
    #[must_use]
    pub fn throttled() -> Self {
        AwsError::throttled().into()
    }

    /// `CreateQueue` names an existing queue that differs in this attribute.
    #[must_use]
    pub fn queue_name_exists(attribute: &str) -> Self {
        let text = "A queue already exists with the same name and a different value for attribute";
        Self::new(ErrorCode::QueueNameExists, format!("{text} {attribute}"))
    }

    /// A member has a value that is refused for this reason.
    #[must_use]
    pub fn invalid_parameter(name: &str, value: impl fmt::Display, reason: &str) -> Self {
        let message = format!("Value {value} for parameter {name} is invalid. Reason: {reason}");
        Self::new(ErrorCode::InvalidParameterValue, message)
    }

    /// A standard queue was given an attribute of FIFO queues; AWS words the two enumerated ones
    /// differently.
    #[must_use]
    pub fn attribute_is_for_fifo(name: &str) -> Self {
        if !matches!(name, "DeduplicationScope" | "FifoThroughputLimit") {
            return Self::unknown_attribute(name);
        }
        let message = format!("You can specify the {name} only when FifoQueue is set to true.");
        Self::new(ErrorCode::InvalidAttributeName, message)
    }

    /// A message has something that messages of its kind of queue cannot have.
    #[must_use]
    pub fn not_for_this_queue_type(parameter: &str, value: impl fmt::Display) -> Self {
        let reason = "The request include parameter that is not valid for this queue type.";
        Self::invalid_parameter(parameter, value, reason)
    }

    /// A message on a FIFO queue has a delay of its own.
    #[must_use]
    pub fn delay_on_fifo(seconds: u32) -> Self {
        Self::not_for_this_queue_type("DelaySeconds", seconds)
    }

    /// The string is not a receipt handle. It is quoted only if it looks like one: base64, at most 1,024 characters.
    #[must_use]
    pub fn unknown_receipt_handle(handle: &str) -> Self {
        let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
        if !(1..=1_024).contains(&handle.len()) || !handle.bytes().all(is_base64) {
            return Self::receipt_handle_is_invalid();
        }
        let message =
            format!("The input receipt handle \"{handle}\" is not a valid receipt handle.");
        Self::new(ErrorCode::ReceiptHandleIsInvalid, message)
    }

    /// The receipt handle of a FIFO message outlived its visibility timeout.
    #[must_use]
    pub fn receipt_handle_has_expired(handle: &str) -> Self {
        Self::invalid_parameter("ReceiptHandle", handle, "The receipt handle has expired.")
    }

    /// The visibility timeout of a message that is gone cannot be changed.
    #[must_use]
    pub fn message_does_not_exist(handle: &str) -> Self {
        let reason = "Message does not exist or is not available for visibility timeout change.";
        Self::invalid_parameter("ReceiptHandle", handle, reason)
    }

    /// The message would stay in flight longer than 12 hours since its receive.
    #[must_use]
    pub fn total_visibility_timeout_beyond_limit(seconds: u32) -> Self {
        let reason = "Total VisibilityTimeout for the message is beyond the limit [43200 seconds].";
        Self::invalid_parameter("VisibilityTimeout", seconds, reason)
    }

    /// A `ReceiveRequestAttemptId` of a receive whose messages were deleted or re-timed since.
    #[must_use]
    pub fn attempt_not_retryable(id: &str) -> Self {
        let reason = "The receiveRequestAttemptId is not valid anymore since the receive call is not retryable.";
        let text = format!(
            "Value {id} for parameter ReceiveRequestAttemptId is invalid. Reason: {reason}"
        );
        Self::new(ErrorCode::InvalidParameterValue, text)
    }

    /// A name by which no action can be permitted; that of a batch is one.
    #[must_use]
    pub fn no_action_to_permit(name: &str) -> Self {
        let reason = "Please refer to the appropriate WSDL for a list of valid actions.";
        Self::invalid_parameter("ActionName", name, reason)
    }

    /// The queue's dead-letter target does not exist; `policy` is the text the client sent.
    #[must_use]
    pub fn dead_letter_target_does_not_exist(policy: &str) -> Self {
        let reason = "Dead letter target does not exist.";
        Self::invalid_parameter("RedrivePolicy", policy, reason)
    }
}

/// Makes a constructor for each refusal: its name, the parts of its text, its code and its text.
macro_rules! refusals {
    ($($(#[$doc:meta])+ $name:ident($($part:ident: $type:ty),*) => $code:ident $text:literal;)*) => {
        impl SqsError {
            $(
                $(#[$doc])+
                #[must_use]
                pub fn $name($($part: $type),*) -> Self {
                    Self::new(ErrorCode::$code, format!($text))
                }
            )*
        }
    };
}

refusals! {
    /// No queue has this name or URL.
    ///
    /// The text is that of JSON; the Query protocol adds " for this wsdl version".
    queue_does_not_exist() => QueueDoesNotExist
        "The specified queue does not exist.";

    /// `CreateQueue` came within 60 seconds of the deletion of a queue of that name.
    queue_deleted_recently() => QueueDeletedRecently
        "You must wait 60 seconds after deleting a queue before you can create another with the same name.";

    /// `PurgeQueue` came within 60 seconds of the last one.
    purge_queue_in_progress(queue_name: &str) => PurgeQueueInProgress
        "Only one PurgeQueue operation on {queue_name} is allowed every 60 seconds.";

    /// A member whose value AWS does not repeat is refused for this reason.
    invalid_value_for(name: &str, reason: &str) => InvalidParameterValue
        "Value for parameter {name} is invalid. Reason: {reason}";

    /// A queue attribute that does not exist, may not be written or does not fit the queue's type.
    unknown_attribute(name: &str) => InvalidAttributeName
        "Unknown Attribute {name}.";

    /// An attribute that only standard queues have, on a FIFO queue. Ours, so AWS has no words for it.
    attribute_is_for_standard(name: &str) => InvalidAttributeName
        "You can specify {name} only for a standard queue.";

    /// A KMS key and SSE-SQS were asked for together.
    two_encryptions() => InvalidAttributeName
        "You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or SQS SSE.";

    /// The throughput limit would be per message group while deduplication is per queue.
    throughput_limit_needs_message_group_scope() => InvalidAttributeValue
        "Invalid value for the parameter FifoThroughputLimit. Reason: To set FifoThroughputLimit to \
         perMessageGroupId, the DeduplicationScope must be messageGroup.";

    /// `CreateQueue` names an existing queue that differs in its tags. The space at the end is AWS's.
    queue_has_other_tags() => QueueNameExists
        "A queue already exists with the same name and a different value for tags ";

    /// The queue would have more tags than a queue may have.
    too_many_tags(queue_name: &str) => InvalidParameterValue
        "Too many tags added for queue {queue_name}.";

    /// The account has as many queues as it may have. AWS knows no such limit, but the code for it.
    too_many_queues(limit: &str, most: u64) => OverLimit
        "The account has reached its quota of {most} queues ({limit} = {most}).";

    /// The owner of the queue would have stored more than it may. AWS knows no such limit, but the code
    /// for it.
    too_many_stored_bytes(limit: &str, most: u64) => OverLimit
        "The message would exceed the queue owner's storage quota of {most} bytes ({limit} = {most}). \
         Receive and delete messages.";

    /// A queue has no room under one of its own limits. `limit` is the name of that attribute, with its value.
    queue_full(limit: &str) => OverLimit
        "The message would exceed the limit of the queue ({limit}). \
         Receive and delete messages, or raise the limit.";

    /// A FIFO queue without content-based deduplication got a message without a deduplication id.
    missing_deduplication_id() => InvalidParameterValue
        "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly";
    /// An entry of a FIFO batch would overtake one that failed.
    earlier_entry_failed() => InvalidParameterValue
        "An earlier entry of this message group failed.";

    /// A queue attribute has a value outside its range.
    invalid_attribute_value(name: &str) => InvalidAttributeValue
        "Invalid value for the parameter {name}.";

    /// The same for a queue option, whose rules clients cannot look up at AWS.
    invalid_option_value(name: &str, reason: &str) => InvalidAttributeValue
        "Invalid value for the parameter {name}. Reason: {reason}.";

    /// A change of visibility would hide a message again, beyond a cap on messages in flight.
    message_not_in_flight() => MessageNotInflight
        "The message is no longer in flight, and another message may have its slot under a limit of messages in flight.";

    /// A queue with a limit per message group cannot track another group.
    too_many_message_groups() => RequestThrottled
        "The queue has too many message groups. Receive and delete messages, or try again later.";

    /// An unsigned request sends to or receives from a queue with a KMS key. The odd wording is AWS's.
    kms_queue_needs_signature() => AccessDenied
        "Access to the resource The specified queue does not exist or you do not have access to it. is denied.";

    /// The text is no receipt handle.
    receipt_handle_is_invalid() => ReceiptHandleIsInvalid
        "The input receipt handle is invalid.";

    /// The receipt handle is that of another queue.
    receipt_handle_of_another_queue(handle: &str) => ReceiptHandleIsInvalid
        "The receipt handle \"{handle}\" is not valid for this queue.";

    /// A standard queue has reached its limit of messages in flight. The code is AWS's; its text is
    /// not recorded.
    too_many_in_flight() => OverLimit
        "Too many messages are in flight: delete received messages before receiving more.";

    /// A parameter with an ARN names no queue, or one that the caller must not know of.
    resource_does_not_exist(parameter: &str) => ResourceNotFound
        "The resource that you specified for the {parameter} parameter doesn't exist.";

    /// Messages move back from dead-letter queues only.
    no_dead_letter_queue() => InvalidParameterValue
        "Source queue must be configured as a Dead Letter Queue.";

    /// Messages do not move from a queue to itself.
    move_to_source() => InvalidParameterValue
        "Source queue arn and destination queue arn cannot be the same.";

    /// Messages move between queues of one type.
    move_to_other_type() => InvalidParameterValue
        "The source queue and destination queue must be of the same queue type.";

    /// A queue has one move task at a time.
    move_task_active() => InvalidParameterValue
        "There is already a task running. Only one active task is allowed for a source queue arn at a given time.";

    /// The account has as many active move tasks as it may. The limit is AWS's, the text is not recorded.
    too_many_move_tasks(most: usize) => OverLimit
        "The account has reached its limit of {most} active message move tasks.";

    /// The text is no task handle.
    invalid_task_handle() => InvalidParameterValue
        "Value for parameter TaskHandle is invalid.";

    /// No task has this handle, or the caller must not know of it.
    task_does_not_exist() => ResourceNotFound
        "Task does not exist.";

    /// A task that has ended cannot be cancelled. The text is not recorded; the code is the only one of
    /// the operation's that is not about what does not exist.
    task_does_not_run() => UnsupportedOperation
        "The task is not running.";

    /// The redrive allow policy is no policy of its kind.
    unsupported_redrive_allow_policy() => InvalidAttributeValue
        "Invalid value for the parameter RedriveAllowPolicy. Reason: Amazon SQS can't create the redrive allow \
         policy, as it\u{2019}s in an unsupported format.";

    /// We failed, and whether the operation took effect is unknown.
    internal() => InternalError
        "The request processing has failed because of an unknown error.";
}

#[cfg(test)]
mod tests {
    use hikyaku_aws::protocol::Reply;

    use super::{AwsError, SqsError};

    #[test]
    fn texts_are_those_clients_compare() {
        let texts = [
            (
                SqsError::queue_name_exists("DelaySeconds"),
                "A queue already exists with the same name and a different value for attribute DelaySeconds",
            ),
            (
                SqsError::queue_deleted_recently(),
                "You must wait 60 seconds after deleting a queue before you can create another with the same name.",
            ),
            (
                SqsError::purge_queue_in_progress("orders"),
                "Only one PurgeQueue operation on orders is allowed every 60 seconds.",
            ),
            (
                SqsError::receipt_handle_is_invalid(),
                "The input receipt handle is invalid.",
            ),
            (
                SqsError::receipt_handle_of_another_queue("h"),
                "The receipt handle \"h\" is not valid for this queue.",
            ),
            (
                SqsError::receipt_handle_has_expired("h"),
                "Value h for parameter ReceiptHandle is invalid. Reason: The receipt handle has expired.",
            ),
            (
                SqsError::message_does_not_exist("h"),
                "Value h for parameter ReceiptHandle is invalid. Reason: Message does not exist or is not available for visibility timeout change.",
            ),
            (
                SqsError::total_visibility_timeout_beyond_limit(43200),
                "Value 43200 for parameter VisibilityTimeout is invalid. Reason: Total VisibilityTimeout for the message is beyond the limit [43200 seconds].",
            ),
            (
                AwsError::invalid_action("FooBar").into(),
                "The action FooBar is not valid for this endpoint.",
            ),
        ];
        for (error, text) in texts {
            assert_eq!(error.message, text);
        }
    }

    #[test]
    fn a_modelled_error_carries_both_names() {
        let reply = Reply::json_error("id-1", &SqsError::queue_does_not_exist());
        assert_eq!(reply.status, 400);
        assert_eq!(
            String::from_utf8(reply.body).unwrap(),
            r#"{"__type":"com.amazonaws.sqs#QueueDoesNotExist","message":"The specified queue does not exist."}"#
        );
        let headers = [
            ("x-amzn-RequestId", "id-1".to_owned()),
            ("Content-Type", "application/x-amz-json-1.0".to_owned()),
            (
                "x-amzn-query-error",
                "AWS.SimpleQueueService.NonExistentQueue;Sender".to_owned(),
            ),
        ];
        assert_eq!(reply.headers, headers);
    }

    #[test]
    fn a_generic_error_has_the_frameworks_namespace() {
        let reply = Reply::json_error("id-1", &SqsError::missing_parameter("QueueUrl"));
        assert_eq!(
            String::from_utf8(reply.body).unwrap(),
            r#"{"__type":"com.amazon.coral.service#MissingRequiredParameterException","message":"The request must contain the parameter QueueUrl."}"#
        );
        assert_eq!(reply.headers[2].1, "MissingParameter;Sender");
    }
}

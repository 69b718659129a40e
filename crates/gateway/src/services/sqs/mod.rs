//! Amazon SQS. Its requests, responses and error codes are in `hikyaku-sqs`.

pub(crate) mod actions;
mod audit;
pub(crate) mod authorise;
pub(crate) mod call;
pub(crate) mod errors;

use hikyaku_aws::protocol::Input;
use hikyaku_cluster::{RequestClass, Work};
use hikyaku_metadata::TenantId;
use hikyaku_sqs::action::Action;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_name::QueueName;
use hikyaku_sqs::request::{Envelope, Request};

use self::call::{Call, GrantedQueue};
use crate::service::{Running, Service};

/// The queue service.
pub(crate) struct Sqs;

impl Service for Sqs {
    type Action = Action;
    type Request<'a> = Request<'a>;
    type Grant = GrantedQueue;
    type Error = SqsError;

    fn parse<'a>(input: Input<'a>, call: &Call<'a>) -> Result<Request<'a>, SqsError> {
        parse(input, call).inspect_err(|error| {
            if audit::rule(call.action).is_some() {
                audit::malformed(call, error);
            }
        })
    }

    async fn authorise<'a>(
        request: &Self::Request<'a>,
        call: &Call<'a>,
    ) -> Result<Option<GrantedQueue>, SqsError> {
        let granted = authorise::authorise(request, call).await;
        if let Err(error) = &granted
            && audit::rule(call.action).is_some()
        {
            Box::pin(audit::denied(request, call, error)).await;
        }
        granted
    }

    fn owner(call: &Call<'_>) -> TenantId {
        call.granted.as_ref().map_or(call.tenant.id, |it| it.tenant)
    }

    fn request_class(action: Action) -> RequestClass {
        match action {
            Action::SendMessage | Action::SendMessageBatch => RequestClass::Send,
            Action::ReceiveMessage => RequestClass::Receive,
            Action::DeleteMessage
            | Action::DeleteMessageBatch
            | Action::ChangeMessageVisibility
            | Action::ChangeMessageVisibilityBatch => RequestClass::Settle,
            _ => RequestClass::Other,
        }
    }

    fn run<'a>(request: Request<'a>, call: &'a Call<'a>) -> Running<'a, SqsError> {
        match audit::rule(call.action) {
            Some(rule) => Box::pin(audit::run(request, call, rule)),
            None => actions::run(request, call),
        }
    }

    /// Status 403 covers failed authentication, denied access, throttling and exceeded limits.
    fn is_billed(error: Option<&SqsError>) -> bool {
        error.is_none_or(|error| !matches!(error.code.shape().status, 403 | 500..))
    }

    fn work(action: Action) -> Option<Work> {
        match action {
            Action::ReceiveMessage => Some(Work::Receive),
            Action::AddPermission
            | Action::CancelMessageMoveTask
            | Action::CreateQueue
            | Action::DeleteQueue
            | Action::PurgeQueue
            | Action::RemovePermission
            | Action::SetQueueAttributes
            | Action::StartMessageMoveTask
            | Action::TagQueue
            | Action::UntagQueue => Some(Work::MetadataWrite),
            _ => None,
        }
    }

    fn destination<'r>(request: &'r Request<'_>) -> Option<&'r str> {
        authorise::queue_name(request).map(QueueName::as_str)
    }

    fn operation_type(action: Action) -> Option<&'static str> {
        match action {
            Action::SendMessage | Action::SendMessageBatch => Some("send"),
            Action::ReceiveMessage => Some("receive"),
            Action::DeleteMessage | Action::DeleteMessageBatch => Some("settle"),
            Action::ChangeMessageVisibility | Action::ChangeMessageVisibilityBatch => {
                Some("settle")
            }
            _ => None,
        }
    }
}

/// Parses a request without auditing it.
pub(crate) fn parse<'a>(input: Input<'a>, call: &Call<'a>) -> Result<Request<'a>, SqsError> {
    let envelope = Envelope {
        path: call.path,
        trace_header: call.trace_header,
        region: call.accepted_regions,
    };
    Request::parse(call.action, input, envelope)
}

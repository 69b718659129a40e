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
use crate::audit::Audited;
use crate::context::RequestContext;
use crate::http::peek::after_peek_path;
use crate::limits::tenant_limits::admit_request;
use crate::service::{Running, Service, unknown_target};

/// The queue service.
pub(crate) struct Sqs;

impl Service for Sqs {
    type Action = Action;
    type Request<'a> = Request<'a>;
    type Grant = GrantedQueue;
    type Error = SqsError;

    fn parse<'a>(input: Input<'a>, call: &Call<'a>) -> Result<Request<'a>, SqsError> {
        let envelope = Envelope {
            path: after_peek_path(call.path).unwrap_or(call.path),
            trace_header: call.trace_header,
            region: call.accepted_regions,
            allows_name_attribute: call.imitates_emulators,
        };
        Request::parse(call.action, input, envelope)
    }

    async fn authorise<'a>(
        request: &Self::Request<'a>,
        call: &Call<'a>,
    ) -> Result<Option<GrantedQueue>, SqsError> {
        if call.creates_queues {
            // Boxed, so that the requests of other servers take no memory for it.
            Box::pin(actions::create_queue::on_first_use(request, call)).await?;
        }
        authorise::authorise(request, call).await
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
        actions::run(request, call)
    }

    /// Status 403 covers failed authentication, denied access, throttling and exceeded limits.
    fn is_billed(error: Option<&SqsError>) -> bool {
        error.is_none_or(|error| !matches!(error.code.shape().status, 403 | 500..))
    }

    fn work(action: Action) -> Option<Work> {
        match action {
            Action::ReceiveMessage => Some(Work::Receive),
            _ => Self::audit_rule(action).map(|_| Work::MetadataWrite),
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

/// Runs an action for an operator. The admin port audits it.
pub(crate) async fn operate(
    action: &str,
    json: &[u8],
    operator: &RequestContext<'_, (), ()>,
) -> Result<Vec<u8>, SqsError> {
    let action = Action::from_name(action).ok_or_else(|| unknown_target(action))?;
    let mut call: Call<'_> = operator.for_action(action);
    let request = Sqs::parse(Input::Json(json), &call)?;
    call.granted = authorise::authorise(&request, &call).await?;
    // Only a tenant's token has a limiter. Like a key, it must not exceed the limits of another tenant's queue.
    let owner = Sqs::owner(&call);
    if call.limiter.is_some() && owner != call.tenant.id {
        admit_request(
            call.node,
            owner,
            Sqs::request_class(action),
            json.len() as u64,
        )?;
    }
    actions::run(request, &call).await
}

//! Amazon EventBridge. Its requests, responses and errors are in `hikyaku-events`; the routing is in `hikyaku-delivery`.

mod actions;
mod audit;
mod authorise;
mod buses;
pub(crate) mod call;
mod errors;
mod put_events;
mod rules;

use hikyaku_aws::error::CommonCode;
use hikyaku_aws::protocol::Input;
use hikyaku_aws::protocol::query::Form;
use hikyaku_cluster::{RequestClass, Work};
use hikyaku_events::action::Action;
use hikyaku_events::error::{ErrorCode, EventsError};
use hikyaku_events::request::{Operation, Request};

use self::call::{Call, Resources};
use crate::service::{Running, Service};

/// The service of event buses.
pub(crate) struct Events;

impl Service for Events {
    type Action = Action;
    /// Boxed, because the pipeline reserves the memory of the largest request for each.
    type Request<'a> = Box<Request>;
    type Grant = Resources;
    type Error = EventsError;

    fn accepts(_: &Form<'_>) -> bool {
        false
    }

    fn label(action: Action) -> &'static str {
        action.label()
    }

    fn parse<'a>(input: Input<'a>, call: &Call<'a>) -> Result<Self::Request<'a>, EventsError> {
        Request::parse(call.action, input, call.accepted_regions)
            .map(Box::new)
            .inspect_err(|error| audit::malformed(call, error))
    }

    async fn authorise<'a>(
        request: &Self::Request<'a>,
        call: &Call<'a>,
    ) -> Result<Option<Resources>, EventsError> {
        // Boxed, so that the requests of other services take no memory for it.
        let resources = Box::pin(authorise::authorise(request, call)).await;
        if let Err(error) = &resources {
            Box::pin(audit::denied(request, call, error)).await;
        }
        resources.map(Some)
    }

    fn request_class(action: Action) -> RequestClass {
        match action {
            Action::PutEvents => RequestClass::Send,
            _ => RequestClass::Other,
        }
    }

    fn run<'a>(request: Self::Request<'a>, call: &'a Call<'a>) -> Running<'a, EventsError> {
        match request.operation {
            Operation::PutEvents(entries) => Box::pin(put_events::run(entries, call)),
            _ => Box::pin(audit::run(*request, call)),
        }
    }

    fn is_billed(error: Option<&EventsError>) -> bool {
        // The other common errors are those of access, throttling and the server.
        error.is_none_or(|error| !matches!(error.code, ErrorCode::Common(code) if code != CommonCode::Serialization))
    }

    fn work(action: Action) -> Option<Work> {
        audit::rule(action).map(|_| Work::MetadataWrite)
    }

    fn destination<'r>(request: &'r Self::Request<'_>) -> Option<&'r str> {
        match &request.operation {
            Operation::PutEvents(entries) => Some(&entries.first()?.bus.name),
            Operation::ListEventBuses { .. } | Operation::TestEventPattern { .. } => None,
            _ => Some(&request.bus.name),
        }
    }

    fn operation_type(action: Action) -> Option<&'static str> {
        (action == Action::PutEvents).then_some("send")
    }
}

/// Runs `call.action` for an operator. The admin port audits it.
pub(crate) async fn operate(json: &[u8], mut call: Call<'_>) -> Result<Vec<u8>, EventsError> {
    let request = Request::parse(call.action, Input::Json(json), call.accepted_regions)?;
    call.granted = Some(authorise::authorise(&request, &call).await?);
    actions::run(request.operation, &call).await
}

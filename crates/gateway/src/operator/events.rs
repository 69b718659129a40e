//! `PutEvent` and `TestEvent`. Unlike `PutEvents`, they reject a bus that does not exist.

use hikyaku_admin_api::attribute_table::short_destination;
use hikyaku_admin_api::buses::{
    AcceptedEvent, PutEvent, TestEvent, TestedEvent, TestedRule, TestedTarget,
};
use hikyaku_aws::protocol::Input;
use hikyaku_delivery::routing::{Routing, RoutingError, TargetPreview};
use hikyaku_events::action::Action;
use hikyaku_events::request::{Operation, Request};
use hikyaku_sqs::error::{ErrorCode, SqsError};
use serde_json::json;

use super::buses::find;
use super::call::Call;
use super::error::{AdminError, invalid, unreadable};
use crate::services::events::{admit, put_events};

/// The id of an event that is only tested.
const TEST_ID: &str = "00000000-0000-0000-0000-000000000000";

pub(super) async fn put(request: PutEvent, call: &Call<'_>) -> Result<AcceptedEvent, SqsError> {
    find(call, &request.name).await?;
    let mut entry = json!(request.event);
    entry["EventBusName"] = request.name.into();
    let results = async {
        let (Operation::PutEvents(entries), call) =
            admit(call, Action::PutEvents, &json!({ "Entries": [entry] })).await?
        else {
            unreachable!("the action determines the operation");
        };
        put_events::put_all(entries, &call).await
    };
    let error = match results.await.map_err(AdminError::into_admin)?.remove(0) {
        Ok(event_id) => return Ok(AcceptedEvent { event_id }),
        Err(error) => error,
    };
    let code = match error.error_code {
        "ThrottlingException" => ErrorCode::RequestThrottled,
        "LimitExceededException" => ErrorCode::OverLimit,
        "InternalException" => SqsError::service_unavailable().code,
        _ => ErrorCode::InvalidParameterValue,
    };
    Err(SqsError::new(code, error.error_message))
}

pub(super) async fn test(request: TestEvent, call: &Call<'_>) -> Result<TestedEvent, SqsError> {
    let input = json!({ "Entries": [request.event] }).to_string();
    let parsed = Request::parse(Action::PutEvents, Input::Json(input.as_bytes()), None)
        .map_err(AdminError::into_admin)?;
    let Operation::PutEvents(mut entries) = parsed.operation else {
        unreachable!("the action determines the operation");
    };
    let event = entries
        .remove(0)
        .event
        .map_err(|error| invalid(error.error_message))?;
    let json = event.to_json(
        TEST_ID,
        call.tenant.account.as_str(),
        call.region,
        call.node.clock().wall_ms(),
    );
    let Some(bus) = find(call, &request.name).await?.record else {
        return Ok(TestedEvent::default());
    };
    let previews = Routing::new(call.delivery, &bus).preview(&json).await;
    let previews = previews.map_err(|error| match error {
        RoutingError::Unavailable | RoutingError::NoMemory | RoutingError::Paced(_) => {
            SqsError::service_unavailable()
        }
        RoutingError::Unreadable => unreadable(),
        RoutingError::TooLarge | RoutingError::TooExpensive => invalid(error.to_string()),
    })?;
    let tested_target = |target: TargetPreview| TestedTarget {
        id: target.id,
        target: short_destination(&target.arn, &call.home()),
        error: target.payload.as_ref().err().cloned(),
        payload: target.payload.unwrap_or_default(),
    };
    let rules = previews.into_iter().map(|rule| TestedRule {
        name: rule.name,
        matches: rule.matches,
        enabled: rule.is_enabled,
        targets: rule.targets.into_iter().map(tested_target).collect(),
    });
    Ok(TestedEvent {
        rules: rules.collect(),
    })
}

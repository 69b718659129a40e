//! Runs actions of EventBridge and of the Scheduler for an operator, so that both ports validate and store alike.

use hikyaku_admin_api::attribute_table::{AttributeTable, Attributes, InvalidAttribute};
use hikyaku_events::action::Action as EventsAction;
use hikyaku_events::error::{ErrorCode as EventsCode, EventsError};
use hikyaku_scheduler::action::Action as SchedulerAction;
use hikyaku_scheduler::error::{ErrorCode as SchedulerCode, SchedulerError};
use hikyaku_sqs::error::{ErrorCode, SqsError};
use serde_json::Value;

use crate::context::RequestContext;
use crate::services::{events, scheduler};

/// The context of an operation that runs several actions.
pub(crate) type Operator<'a> = RequestContext<'a, (), ()>;

impl Operator<'_> {
    pub(super) async fn events(
        &self,
        action: EventsAction,
        input: &Value,
    ) -> Result<Value, SqsError> {
        let json = input.to_string();
        let output = Box::pin(events::operate(json.as_bytes(), self.for_action(action))).await;
        output.map(|json| parsed(&json)).map_err(of_events)
    }

    pub(super) async fn scheduler(
        &self,
        action: SchedulerAction,
        input: &Value,
    ) -> Result<Value, SqsError> {
        let json = input.to_string();
        let output = Box::pin(scheduler::operate(
            json.as_bytes(),
            None,
            self.for_action(action),
        ))
        .await;
        output.map(|json| parsed(&json)).map_err(of_scheduler)
    }

    /// The context in which a client wrote a rule or a schedule. A change must keep its ARN, which policies may name.
    pub(super) fn as_writer<'w>(&'w self, region: &'w str, base_url: &'w str) -> Operator<'w> {
        let mut writer: Operator<'w> = self.for_action(());
        (writer.region, writer.base_url) = (region, base_url);
        writer
    }

    /// The `REGION:ACCOUNT` of destinations that are written by name.
    pub(super) fn home(&self) -> String {
        format!("{}:{}", self.region, self.tenant.account)
    }

    /// The members of a request with these attributes.
    pub(super) fn members(
        &self,
        table: AttributeTable,
        attributes: &Attributes,
    ) -> Result<Value, SqsError> {
        let members = table.request(attributes, &self.home());
        members.map_err(|InvalidAttribute { name, cause }| invalid(format!("{name}: {cause}")))
    }

    /// Whether two requests or responses have the same attributes.
    pub(super) fn is_same(&self, table: AttributeTable, one: &Value, other: &Value) -> bool {
        table.attributes(one, &self.home()) == table.attributes(other, &self.home())
    }
}

pub(super) fn of_events(error: EventsError) -> SqsError {
    let code = match error.code {
        EventsCode::InvalidEventPattern
        | EventsCode::ResourceAlreadyExists
        | EventsCode::Validation => ErrorCode::InvalidParameterValue,
        EventsCode::LimitExceeded => ErrorCode::OverLimit,
        EventsCode::ResourceNotFound => ErrorCode::ResourceNotFound,
        EventsCode::Common(code) => code.into(),
    };
    SqsError::new(code, error.message)
}

pub(super) fn of_scheduler(error: SchedulerError) -> SqsError {
    let code = match error.code {
        SchedulerCode::Conflict | SchedulerCode::Validation => ErrorCode::InvalidParameterValue,
        SchedulerCode::InternalServer => SqsError::service_unavailable().code,
        SchedulerCode::ResourceNotFound => ErrorCode::ResourceNotFound,
        SchedulerCode::ServiceQuotaExceeded => ErrorCode::OverLimit,
        SchedulerCode::Throttling => ErrorCode::RequestThrottled,
        SchedulerCode::Common(code) => code.into(),
    };
    SqsError::new(code, error.message)
}

pub(super) fn invalid(message: String) -> SqsError {
    SqsError::new(ErrorCode::InvalidParameterValue, message)
}

pub(super) fn unreadable() -> SqsError {
    SqsError::new(
        ErrorCode::UnsupportedOperation,
        "The stored definition cannot be read.",
    )
}

/// A string member of a response; empty if it is absent.
pub(super) fn text(member: &Value) -> String {
    member.as_str().unwrap_or_default().to_owned()
}

/// The items of a list in a response.
pub(super) fn items(member: &Value) -> impl Iterator<Item = &Value> {
    member.as_array().into_iter().flatten()
}

fn parsed(json: &[u8]) -> Value {
    serde_json::from_slice(json).expect("both services respond with JSON")
}

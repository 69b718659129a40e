//! The `Sqs` RPC, which carries any action that runs for a tenant.

use futures_util::future::BoxFuture;
use hikyaku_admin_api::buses::{BusDescription, DescribeBus, TestEvent, TestedEvent};
use hikyaku_admin_api::operations::QueueOperation;
use hikyaku_admin_api::schedules::{DescribeSchedule, ScheduleDescription};
use hikyaku_admin_api::topics::{DescribeTopic, TopicDescription};
use hikyaku_admin_api::{Declaration, Permission};
use hikyaku_aws::arn::Arn;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use hikyaku_sns::endpoint::Protocol;
use hikyaku_sns::redaction::{MASK, redacted, redacted_subscription};
use hikyaku_sqs::error::ErrorCode;
use serde::Deserialize;
use serde::de::IgnoredAny;
use tonic::Status;

use super::action_audit::ActionAudit;
use crate::audit::AuditTarget;
use crate::operation::{Handler, Operation};
use crate::service::Call;
use crate::tenant_actions::ActionError;

impl Operation for wire::SqsRequest {
    type Response = wire::SqsResponse;

    fn declaration(&self) -> Declaration<'_> {
        Declaration::of_action(&self.action)
    }
}

impl Handler for wire::SqsRequest {
    fn handle<'a>(self, call: &'a mut Call<'_>) -> BoxFuture<'a, Result<Self::Response, Status>> {
        Box::pin(run(call, self))
    }

    fn audit_target(&self) -> AuditTarget {
        let target = ActionAudit::of(&self.action).target(&self.input);
        target.with("tenant", self.tenant.clone())
    }

    fn bytes(&self) -> u64 {
        self.input.len() as u64
    }

    /// As an error of the action, which the CLI of every release retries.
    fn throttled(message: String) -> Result<Self::Response, Status> {
        let code = ErrorCode::RequestThrottled.shape().name.to_owned();
        Ok(wire::SqsResponse {
            result: Some(SqsResult::Error(wire::SqsError { code, message })),
        })
    }
}

async fn run(call: &mut Call<'_>, request: wire::SqsRequest) -> Result<wire::SqsResponse, Status> {
    let audit = ActionAudit::of(&request.action);
    let is_audited = request.declaration().is_audited();
    if is_audited {
        for (name, value) in audit.target(&request.input).0 {
            call.audit.record(name, value);
        }
    }
    let node = call.service.node()?;
    let none = || Status::unimplemented("this node does not serve SQS requests");
    let actions = call.service.actions.as_ref().ok_or_else(none)?;
    let tenant = call.tenant(&node, &request.tenant).await?;
    call.audit.begin(audit.rule).await?;
    // A tenant's token must not pass as a local client under another tenant's queue policy.
    let source = call.caller.scope.and(call.caller.source);
    let hides_secrets = request.action == DescribeTopic::DECLARATION.name
        && !call.caller.role.grants(Permission::ManageQueues);
    let hides_inputs = !call.caller.role.grants(Permission::ReadMessages);
    let redact: Option<Redaction> = match request.action.as_str() {
        _ if hides_secrets => Some(redact_topic),
        _ if !hides_inputs => None,
        name if name == DescribeSchedule::DECLARATION.name => Some(redact_schedule),
        name if name == DescribeBus::DECLARATION.name => Some(redact_bus),
        name if name == TestEvent::DECLARATION.name => Some(redact_payloads),
        _ => None,
    };
    let result = match actions
        .run(tenant, source, &request.action, &request.input)
        .await
    {
        Ok(mut output) => {
            if let Some(redact) = redact {
                output = redact(&output).map_err(|error| Status::internal(error.to_string()))?;
            }
            let listed = is_audited.then(|| serde_json::from_slice::<Listed>(&output).ok());
            if let Some(messages) = listed.flatten().and_then(|it| it.messages) {
                call.audit.record("affected", messages.len());
            }
            SqsResult::Output(output.into())
        }
        Err(ActionError { code, message }) => {
            call.audit.finish(&code).await;
            SqsResult::Error(wire::SqsError { code, message })
        }
    };
    Ok(wire::SqsResponse {
        result: Some(result),
    })
}

/// Removes from a response what a role may not see.
type Redaction = fn(&[u8]) -> serde_json::Result<Vec<u8>>;

/// Reduces the URLs of a topic to `SCHEME://HOST/****NUMBER`. The number keeps them distinct in an export.
/// Shortens the ARNs that an unsigned link may accept: all but those of a subscriber's own queues.
fn redact_topic(description: &[u8]) -> serde_json::Result<Vec<u8>> {
    let mut topic: TopicDescription = serde_json::from_slice(description)?;
    let account = |arn: &str| Arn::parse(arn).map(|arn| arn.account.to_owned());
    for subscription in &mut topic.subscriptions {
        let subscriber = subscription
            .other_owner
            .clone()
            .or_else(|| account(&topic.arn));
        if account(&subscription.endpoint) != subscriber {
            subscription.arn = redacted_subscription(&subscription.arn);
        }
    }
    let subscriptions = topic.subscriptions.iter_mut();
    let webhooks =
        subscriptions.filter(|subscription| subscription.protocol != Protocol::Sqs.name());
    for (number, webhook) in (1_u32..).zip(webhooks) {
        webhook.endpoint = format!("{}/{MASK}{number}", redacted(&webhook.endpoint));
    }
    serde_json::to_vec(&topic)
}

/// Masks the input of a schedule, which is the body of its messages.
fn redact_schedule(description: &[u8]) -> serde_json::Result<Vec<u8>> {
    let mut schedule: ScheduleDescription = serde_json::from_slice(description)?;
    if let Some(input) = schedule.attributes.get_mut("Input") {
        MASK.clone_into(input);
    }
    serde_json::to_vec(&schedule)
}

/// Masks the inputs and templates of targets likewise.
fn redact_bus(description: &[u8]) -> serde_json::Result<Vec<u8>> {
    let mut bus: BusDescription = serde_json::from_slice(description)?;
    for target in bus.rules.iter_mut().flat_map(|rule| &mut rule.targets) {
        for name in ["Input", "InputTemplate"] {
            if let Some(text) = target.attributes.get_mut(name) {
                MASK.clone_into(text);
            }
        }
    }
    serde_json::to_vec(&bus)
}

/// Masks the payloads of a tested event, which would reveal those.
fn redact_payloads(result: &[u8]) -> serde_json::Result<Vec<u8>> {
    let mut event: TestedEvent = serde_json::from_slice(result)?;
    let targets = event.rules.iter_mut().flat_map(|rule| &mut rule.targets);
    for target in targets.filter(|target| target.error.is_none()) {
        MASK.clone_into(&mut target.payload);
    }
    serde_json::to_vec(&event)
}

/// The lists of messages in a response, without their contents.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    #[serde(
        alias = "Removed",
        alias = "Moved",
        alias = "Released",
        alias = "Successful"
    )]
    messages: Option<Vec<IgnoredAny>>,
}

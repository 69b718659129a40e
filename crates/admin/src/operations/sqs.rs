//! The `Sqs` RPC, which carries any action that runs for a tenant.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_admin_api::{Declaration, QueueRequest, QueueResponse};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use hikyaku_records::AUDIT_OK;
use hikyaku_sqs::error::{ErrorCode, SqsError};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value};
use tonic::Status;

use super::action_audit::ActionAudit;
use super::redact::redact_action;
use crate::audit::AuditTarget;
use crate::operation::{Handler, Operation};
use crate::service::Call;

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
        let error = SqsError::new(ErrorCode::RequestThrottled, message);
        Ok(wire::SqsResponse {
            result: Some(error_result(error)),
        })
    }
}

async fn run(call: &mut Call<'_>, request: wire::SqsRequest) -> Result<wire::SqsResponse, Status> {
    let audit = ActionAudit::of(&request.action);
    let is_audited = request.declaration().is_audited();
    let mut rejection = None;
    if is_audited {
        let details = audit.target(&request.input).0;
        if details.is_empty() {
            rejection = check_readable(&request.input).err();
        }
        for (name, value) in details {
            call.audit.record(name, value);
        }
    }
    let node = call.service.node()?;
    let none = || Status::unimplemented("this node does not serve SQS requests");
    let actions = call.service.actions.as_ref().ok_or_else(none)?;
    let tenant = call.tenant(&node, &request.tenant).await?;
    if let Some(error) = rejection {
        return Ok(reject(call, error).await);
    }
    if let Some(owner) = audit.topic_owner(&request.input, &node, tenant)
        && owner != tenant
    {
        call.audit.copy_for(owner);
    }
    let other_owner = audit
        .queue_owner(&request.input)
        .filter(|owner| *owner != tenant);
    call.audit.record_some("queue_owner", other_owner);
    if let Some(rule) = audit.rule {
        call.audit.begin(rule).await?;
    }
    // A tenant's token must not pass as a local client under another tenant's queue policy.
    let source = call.caller.scope.and(call.caller.source);
    // Only the outcome names the other tenant, so a disconnect must not cancel it. A cancelled receive returns nothing.
    let must_finish = is_audited && other_owner.is_some() && request.action != "ReceiveMessage";
    if must_finish && !call.service.detached_actions.has_room(tenant) {
        let message = "Too many requests for the queues of other tenants are in progress.";
        return Ok(reject(call, SqsError::new(ErrorCode::RequestThrottled, message)).await);
    }
    let actions = Arc::clone(actions);
    let mut event = std::mem::take(&mut call.audit);
    let running = async move {
        let response = match QueueRequest::parse(&request.action, &request.input) {
            Ok(parsed) => actions.run(tenant, source, parsed).await,
            Err(error) => Err(SqsError::new(ErrorCode::Serialization, error.to_string())),
        };
        if is_audited && let Ok(response) = &response {
            // Only now, so that a caller without access cannot add records for another tenant.
            event.record_some("tenant", other_owner);
            event.record_some("affected", affected_messages(response));
        }
        let error = response.as_ref().err();
        let outcome = error.map_or(AUDIT_OK, |error| error.code.shape().name);
        event.finish(outcome).await;
        response
    };
    let response = if must_finish {
        let task = call.service.detached_actions.spawn(tenant, running);
        task.await
            .map_err(|_| Status::internal("the action was interrupted"))?
    } else {
        running.await
    };
    let result = match response {
        Ok(mut response) => {
            redact_action(&mut response, &call.caller);
            SqsResult::Output(response.into_json().into())
        }
        Err(error) => error_result(error),
    };
    Ok(wire::SqsResponse {
        result: Some(result),
    })
}

/// An action accepts some JSON that the audit log cannot read, such as an unknown field with the number `1e999`. Such a
/// request would run without its target in the record.
fn check_readable(input: &[u8]) -> Result<(), SqsError> {
    match serde_json::from_slice::<Map<String, Value>>(input) {
        Err(error) if !input.is_empty() => {
            Err(SqsError::new(ErrorCode::Serialization, error.to_string()))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Records that an action did not run, and returns its response.
async fn reject(call: &mut Call<'_>, error: SqsError) -> wire::SqsResponse {
    call.audit.finish(error.code.shape().name).await;
    wire::SqsResponse {
        result: Some(error_result(error)),
    }
}

fn error_result(error: SqsError) -> SqsResult {
    SqsResult::Error(wire::SqsError {
        code: error.code.shape().name.to_owned(),
        message: error.message.into_owned(),
    })
}

/// How many messages an action has read or changed, if its response lists them.
fn affected_messages(response: &QueueResponse) -> Option<usize> {
    #[derive(Deserialize)]
    struct SqsOutput {
        #[serde(rename = "Messages", alias = "Successful")]
        messages: Vec<IgnoredAny>,
    }
    Some(match response {
        QueueResponse::PeekMessages(response) => response.messages.len(),
        QueueResponse::RemoveMessages(response) => response.removed.len(),
        QueueResponse::MoveMessages(response) => response.moved.len(),
        QueueResponse::ReleaseMessages(response) => response.released.len(),
        QueueResponse::Sqs(json) => serde_json::from_slice::<SqsOutput>(json)
            .ok()?
            .messages
            .len(),
        _ => return None,
    })
}

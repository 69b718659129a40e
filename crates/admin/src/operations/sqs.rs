//! The `Sqs` RPC, which carries any action that runs for a tenant.

use hikyaku_admin_api::Declaration;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use serde_json::Value;
use tonic::Status;

use crate::audit::AuditEvent;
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
    async fn handle(self, call: &mut Call<'_>) -> Result<wire::SqsResponse, Status> {
        if self.declaration().is_audited() {
            record_target(&self.input, &mut call.audit);
        }
        let node = call.service.node()?;
        let none = || Status::unimplemented("this node does not serve SQS requests");
        let actions = call.service.actions.as_ref().ok_or_else(none)?;
        let tenant = call.tenant(&node, &self.tenant).await?;
        let result = match actions.run(tenant, &self.action, &self.input).await {
            Ok(output) => SqsResult::Output(output.into()),
            Err(ActionError { code, message }) => {
                call.audit.finish(&code);
                SqsResult::Error(wire::SqsError { code, message })
            }
        };
        Ok(wire::SqsResponse {
            result: Some(result),
        })
    }
}

/// Records the queues and messages that a request names. Invalid JSON is left for the action to reject.
fn record_target(input: &[u8], audit: &mut AuditEvent) {
    let input: Value = serde_json::from_slice(input).unwrap_or_default();
    for (name, field) in [
        ("queue", "QueueUrl"),
        ("queue", "QueueName"),
        ("queue", "SourceArn"),
        ("destination", "DestinationQueueUrl"),
        ("destination", "DestinationArn"),
    ] {
        if let Some(value) = input[field].as_str() {
            audit.record(name, value);
        }
    }
    if let Some(ids) = input["MessageIds"].as_array().filter(|ids| !ids.is_empty()) {
        audit.record("messages", ids.len());
    }
}

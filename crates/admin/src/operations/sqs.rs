//! The `Sqs` RPC, which carries any action that runs for a tenant.

use hikyaku_admin_api::Declaration;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use tonic::Status;

use super::tenants;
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
        let node = call.service.node()?;
        let none = || Status::unimplemented("this node does not serve SQS requests");
        let actions = call.service.actions.as_ref().ok_or_else(none)?;
        let tenant = tenants::find(&node, &self.tenant).await?;
        call.audit.record("tenant", tenant);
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

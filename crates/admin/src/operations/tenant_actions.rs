//! Actions that run as the root of a tenant: those of SQS, and the queue operations of `hikyaku-admin-api`.

use futures_util::future::BoxFuture;
use hikyaku_admin_api::Declaration;
use hikyaku_metadata::TenantId;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use tonic::Status;

use super::{Handler, Operation, tenants};
use crate::service::Call;

/// The largest request, in bytes: a message of one mebibyte as JSON. It is read after its token was checked.
pub(crate) const REQUEST_BYTES_MAX: usize = 8 << 20;

/// Runs SQS actions without the keys of the tenant.
pub trait TenantActions: Send + Sync + 'static {
    /// Runs an action with its JSON input. Gives the JSON output, empty for an action without one.
    fn run<'a>(
        &'a self,
        tenant: TenantId,
        action: &'a str,
        input: &'a [u8],
    ) -> BoxFuture<'a, Result<Vec<u8>, ActionError>>;
}

/// Why an action was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActionError {
    /// The code, as SDKs show it.
    pub code: String,
    /// What is wrong.
    pub message: String,
}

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

//! The rate limits of a tenant's tokens, which share the buckets of its access keys.

use hikyaku_aws::error::AwsError;
use hikyaku_cluster::RequestClass;
use hikyaku_metadata::TenantId;
use hikyaku_sns::action::Action as SnsAction;
use hikyaku_sqs::action::Action as SqsAction;

use super::Gateway;
use crate::limits::tenant_limits::admit_request;
use crate::service::Service;
use crate::services::sns::Sns;
use crate::services::sqs::Sqs;

impl Gateway {
    /// Charges an admin operation of `bytes` bytes to a tenant's rate limits, or returns a throttling error.
    pub fn admit_operation(
        &self,
        tenant: TenantId,
        name: &str,
        bytes: u64,
    ) -> Result<(), AwsError> {
        self.limiter.admit_request(tenant)?;
        let class = SqsAction::from_name(name)
            .map(Sqs::request_class)
            .or_else(|| SnsAction::from_name(name).map(Sns::request_class))
            .unwrap_or(RequestClass::Other);
        self.node()
            .map_or(Ok(()), |node| admit_request(node, tenant, class, bytes))
    }
}

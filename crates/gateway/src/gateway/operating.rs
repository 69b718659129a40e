//! Requests of operators, who act as the root of any tenant and need none of its keys.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Mutex;

use hikyaku_admin_api::operations::QueueRequest;
use hikyaku_aws::protocol::{Input, Protocol};
use hikyaku_metadata::TenantId;
use hikyaku_sqs::action::Action;
use hikyaku_sqs::error::{ErrorCode, SqsError};
use tokio::sync::watch;

use super::{Gateway, NO_HOST};
use crate::auth::tenant::Tenant;
use crate::http::client::RequestSource;
use crate::metering::Tally;
use crate::operator;
use crate::pipeline::unknown_target;
use crate::services::sqs::call::Call;
use crate::services::sqs::{self, actions, authorise};

impl Gateway {
    /// Runs an action as the root of a tenant: an SQS action or an admin operation. Input and output
    /// are JSON; the output is empty for an action without one.
    pub async fn operate(
        &self,
        tenant: TenantId,
        action: &str,
        json: &[u8],
    ) -> Result<Vec<u8>, SqsError> {
        self.operate_from(None, tenant, action, json).await
    }

    /// Like [`Gateway::operate`], with the client address that queue policies see; loopback by default.
    pub async fn operate_from(
        &self,
        source: Option<IpAddr>,
        tenant: TenantId,
        action: &str,
        json: &[u8],
    ) -> Result<Vec<u8>, SqsError> {
        let node = self.node.get().ok_or_else(SqsError::service_unavailable)?;
        let tenant = Tenant::new(tenant);
        if let Some(request) = QueueRequest::parse(action, json) {
            let request = request
                .map_err(|error| SqsError::new(ErrorCode::Serialization, error.to_string()))?;
            let call = operator::call::Call {
                node,
                tenant: &tenant,
                region: &self.config.region,
            };
            return operator::run(request, &call).await;
        }
        let action = Action::from_name(action).ok_or_else(|| unknown_target(action))?;
        let access = self.access();
        let local = format!("http://{NO_HOST}");
        // Never true: the admin port cancels its own requests at shutdown.
        let (_stop, stop) = watch::channel(false);
        // Operators' requests are not billed.
        let tally = Tally::default();
        let mut call = Call {
            connection: None,
            node,
            access: &access,
            action,
            protocol: Protocol::Json,
            tenant: &tenant,
            granted: None,
            source: RequestSource {
                address: source.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)),
                client_unknown: false,
                encrypted: true,
            },
            path: "/",
            trace_header: None,
            user_agent: None,
            access_key: Some("operator"),
            policies: &self.policies,
            limits: &self.config.limits,
            base_url: self.config.public_url.as_deref().unwrap_or(&local),
            // There is no signature, and an exported queue may have ARNs of any client's region.
            accepted_regions: None,
            region: &self.config.region,
            metrics: &self.metrics,
            tally: &tally,
            stop: &stop,
            permits: Mutex::default(),
        };
        // Not through `Service`, which would audit the request a second time.
        let request = sqs::parse(Input::Json(json), &call)?;
        call.granted = authorise::authorise(&request, &call).await?;
        actions::run(request, &call).await
    }
}

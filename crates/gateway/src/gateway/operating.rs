//! Requests of operators, who act as the root of any tenant and need none of its keys.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_admin_api::advice::Assessment;
use hikyaku_admin_api::buses::BusSummary;
use hikyaku_admin_api::topics::TopicSummary;
use hikyaku_admin_api::{QueueRequest, QueueResponse};
use hikyaku_aws::protocol::Protocol;
use hikyaku_cluster::Turn;
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_tasks::Mutex;

use hikyaku_sqs::error::{ErrorCode, SqsError};
use tokio::sync::watch;

use super::{Gateway, NO_HOST};
use crate::auth::tenant::Tenant;
use crate::context::RequestContext;
use crate::http::client::RequestSource;
use crate::metering::Tally;
use crate::operator::{self, advice, summaries};
use crate::services::sns::regions::home_arn;

impl Gateway {
    /// Whether this node's configuration gives clients access as this tenant.
    #[must_use]
    pub fn is_configured_tenant(&self, tenant: TenantId) -> bool {
        self.access().is_configured(tenant)
    }

    /// Topics of any tenants as operators' lists show them, in the same order; `None` while the node is starting.
    pub async fn summarise_topics(&self, topics: &[Arc<QueueRecord>]) -> Option<Vec<TopicSummary>> {
        let with_arn = |topic: &Arc<QueueRecord>| {
            let arn = home_arn(topic, &self.access(), &self.config.region);
            (Arc::clone(topic), arn)
        };
        let topics = topics.iter().map(with_arn).collect();
        Some(summaries::of_topics(self.delivery.get()?, topics).await)
    }

    /// The same for event buses.
    pub async fn summarise_buses(&self, buses: &[Arc<QueueRecord>]) -> Option<Vec<BusSummary>> {
        Some(summaries::of_buses(self.delivery.get()?, &self.config.region, buses).await)
    }

    /// The advice about queues of any tenants, in the same order; `None` while the node is starting.
    pub async fn assess_queues(&self, queues: &[Arc<QueueRecord>]) -> Option<Vec<Assessment>> {
        let node = self.delivery.get()?.node();
        Some(advice::assess_all(node, &self.policy_mistakes, queues).await)
    }

    /// Runs an action as the root of a tenant: an SQS action or an admin operation. Input and output
    /// are JSON; the output is empty for an action without one.
    pub async fn operate(
        &self,
        tenant: TenantId,
        action: &str,
        json: &[u8],
    ) -> Result<Vec<u8>, SqsError> {
        let request = QueueRequest::parse(action, json);
        let request =
            request.map_err(|error| SqsError::new(ErrorCode::Serialization, error.to_string()))?;
        Ok(self.operate_from(None, tenant, request).await?.into_json())
    }

    /// Like [`Gateway::operate`], for a parsed request and with the client address that queue policies see; loopback by default.
    ///
    /// Boxed, so that the operations are compiled only in this crate.
    pub fn operate_from<'a>(
        &'a self,
        source: Option<IpAddr>,
        tenant: TenantId,
        request: QueueRequest<'a>,
    ) -> BoxFuture<'a, Result<QueueResponse, SqsError>> {
        Box::pin(async move {
            let delivery = self
                .delivery
                .get()
                .ok_or_else(SqsError::service_unavailable)?;
            let tenant = Tenant::new(tenant);
            let access = self.access();
            let local = format!("http://{NO_HOST}");
            // Never true: the admin port cancels its own requests at shutdown.
            let (_stop, stop) = watch::channel(false);
            // Operators' requests are not billed.
            let tally = Tally::default();
            let mut context = RequestContext {
                connection: None,
                node: delivery.node(),
                access: &access,
                action: (),
                protocol: Protocol::Json,
                tenant: &tenant,
                granted: None::<()>,
                delivery,
                source: RequestSource {
                    address: source.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)),
                    client_unknown: false,
                    encrypted: true,
                },
                path: "/",
                peek: None,
                trace_header: None,
                user_agent: None,
                access_key: Some("operator"),
                policies: &self.policies,
                policy_mistakes: &self.policy_mistakes,
                limits: &self.config.limits,
                limiter: source.map(|_| &self.limiter),
                base_url: self.config.public_url.as_deref().unwrap_or(&local),
                // There is no signature, and an exported queue may have ARNs of any client's region.
                accepted_regions: None,
                imitates_emulators: false,
                creates_queues: false,
                region: &self.config.region,
                metrics: &self.metrics,
                tally: &tally,
                turn: &Turn::default(),
                phase: None,
                stop: &stop,
                permits: Mutex::default(),
            };
            // Links in envelopes have to lead somewhere.
            if let (None, Some(own)) = (&self.config.public_url, self.own_url.get())
                && !matches!(request, QueueRequest::Sqs(..))
            {
                context.base_url = own;
            }
            let _edit = self.edit_locks.acquire(tenant.id, &request).await;
            operator::run(request, &context).await
        })
    }
}

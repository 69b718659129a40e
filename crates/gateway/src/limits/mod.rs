//! Enforcement of the configured limits, in the order in which a request meets them.
//!
//! | limit | checked | when exceeded |
//! |---|---|---|
//! | [`connections`] | on accept | another connection is evicted, or this one is closed |
//! | [`pre_auth_memory`] | while an unauthenticated request is read | the connection is closed |
//! | [`exchanges`] | before a token exchange is parsed, instead of those below | the request waits |
//! | memory for bodies | before the body is read | throttling error |
//! | [`FairQueue`] | before a large body is hashed, or before parsing | the request waits |
//! | [`request_rates`] | after authentication, before parsing | throttling error |
//! | [`tenant_limits`] | connections after authentication, rates after authorisation | throttling error |
//! | [`quotas`] | by the action, once its values are validated | the service's quota error |

pub(crate) mod connections;
mod exchanges;
pub(crate) mod pacing;
pub(crate) mod pre_auth_memory;
pub(crate) mod quotas;
mod rejection_delays;
mod request_rates;
pub(crate) mod tenant_limits;

use std::sync::Arc;

use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_cluster::{BodyHolder, BodyMemory, BodyPermit, FairQueue};
use hikyaku_metadata::TenantId;
use hikyaku_prometheus::write_metrics;
use tokio::time::Instant;

use self::connections::ConnectionLimits;
use self::exchanges::ExchangeQueue;
use self::pre_auth_memory::PreAuthMemory;
use self::request_rates::{RequestRates, TooManyRequests};
use crate::config::GatewayLimits;

/// The current use of each limit that this node tracks itself.
pub(crate) struct Limiter {
    pub(crate) connections: Arc<ConnectionLimits>,
    /// Memory for requests that are not authenticated yet.
    pub(crate) pre_auth_memory: PreAuthMemory,
    /// Memory for the bodies of requests and responses in progress.
    pub(crate) bodies: BodyMemory,
    pub(crate) fair_queue: Arc<FairQueue>,
    pub(crate) exchanges: ExchangeQueue,
    request_rates: RequestRates,
}

impl Limiter {
    pub(crate) fn new(limits: &GatewayLimits) -> Self {
        Self {
            connections: Arc::new(ConnectionLimits::new(limits)),
            pre_auth_memory: PreAuthMemory::new(limits.unproved_bytes),
            bodies: BodyMemory::new(limits.bodies_bytes, limits.wire_bytes()),
            fair_queue: Arc::default(),
            exchanges: ExchangeQueue::new(),
            request_rates: RequestRates::new(limits.tenant_requests_per_second),
        }
    }

    /// Adds the metrics of fair shares to a page.
    pub(crate) fn write_metrics(&self, page: &mut String) {
        let (waiting, waited) = self.fair_queue.waits();
        write_metrics! { page;
            gauge hikyaku_fair_queue_requests "Requests that wait for their tenant's turn." => waiting;
            counter hikyaku_fair_queue_wait_seconds_total "Time that requests have waited for their tenant's turn." =>
                waited.as_secs_f64();
            counter hikyaku_connections_evicted_total
                "Connections of tenants over their fair share that were closed to make room for new ones." =>
                self.connections.evictions();
        }
    }

    /// Reserves memory for a request body of up to this size.
    pub(crate) fn reserve_body(
        &self,
        holder: BodyHolder,
        bytes: usize,
    ) -> Result<BodyPermit, AwsError> {
        self.bodies
            .of(holder)
            .take(bytes)
            .ok_or_else(AwsError::throttled)
    }

    /// Reduces a reservation to the size of the body. One without a `Content-Length` reserved the maximum.
    pub(crate) fn shrink_body(&self, reserved: BodyPermit, bytes: usize) -> BodyPermit {
        if bytes < reserved.bytes() {
            reserved.memory().count(bytes)
        } else {
            reserved
        }
    }

    /// Counts an admitted request as so many more.
    pub(crate) fn charge_requests(&self, tenant: TenantId, requests: u64) {
        self.request_rates.charge(tenant, requests, Instant::now());
    }

    /// Counts a request towards its tenant's rate limit.
    pub(crate) fn admit_request(&self, tenant: TenantId) -> Result<(), AwsError> {
        let counted = self.request_rates.count(tenant, Instant::now());
        counted.map_err(|TooManyRequests { per_second }| {
            let limit = format!("limits.tenant_requests_per_second = {per_second}");
            let message = format!("The request exceeds the tenant's limit ({limit}).");
            AwsError::new(CommonCode::Throttling, message)
        })
    }
}

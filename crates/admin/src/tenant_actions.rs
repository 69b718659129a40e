//! Actions that run as the root of a tenant: those of SQS, and the queue operations of `hikyaku-admin-api`.

use std::net::IpAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_admin_api::advice::Assessment;
use hikyaku_admin_api::buses::BusSummary;
use hikyaku_admin_api::topics::TopicSummary;
use hikyaku_admin_api::{QueueRequest, QueueResponse};
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_sqs::error::SqsError;

/// The largest request, in bytes: a message of one mebibyte as JSON. It is read after its token was checked.
pub(crate) const REQUEST_BYTES_MAX: usize = 8 << 20;

/// Runs SQS actions without the keys of the tenant.
pub trait TenantActions: Send + Sync + 'static {
    /// Charges an operation of `bytes` bytes to a tenant's rate limits. The error names the exceeded limit.
    fn admit(&self, tenant: TenantId, operation: &str, bytes: u64) -> Result<(), String>;

    /// Whether this node's configuration names the tenant, which then needs no record.
    fn is_configured(&self, tenant: TenantId) -> bool;

    /// Topics of any tenants as a list shows them, in the same order; `None` while the node is starting.
    fn summarise_topics<'a>(
        &'a self,
        topics: &'a [Arc<QueueRecord>],
    ) -> BoxFuture<'a, Option<Vec<TopicSummary>>>;

    /// The same for event buses.
    fn summarise_buses<'a>(
        &'a self,
        buses: &'a [Arc<QueueRecord>],
    ) -> BoxFuture<'a, Option<Vec<BusSummary>>>;

    /// The same for the advice about queues.
    fn assess_queues<'a>(
        &'a self,
        queues: &'a [Arc<QueueRecord>],
    ) -> BoxFuture<'a, Option<Vec<Assessment>>>;

    /// Runs an action. Queue policies see `source` as the client's address, or loopback if it is `None`.
    fn run<'a>(
        &'a self,
        tenant: TenantId,
        source: Option<IpAddr>,
        request: QueueRequest<'a>,
    ) -> BoxFuture<'a, Result<QueueResponse, SqsError>>;
}

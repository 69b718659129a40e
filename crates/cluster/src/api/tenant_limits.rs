//! Enforces and measures the cluster-wide limits on tenants' rates and connections.

use std::collections::BTreeMap;

use hikyaku_metadata::{Limit, SourceKind, TenantId};
use tokio::time::Instant;

use crate::limits::tenants::rates::{LimitExceeded, RequestClass, TenantLoad};
use crate::node::Node;

/// One limit of a tenant, and its use across the cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LimitUsage {
    /// Whose limit it is.
    pub tenant: TenantId,
    /// Which one.
    pub limit: Limit,
    /// Its value.
    pub value: u64,
    /// The current use, in the unit of the value.
    pub used: f64,
}

impl Node {
    /// Sets the source of the number of each tenant's client connections. Only the first call has an effect.
    pub fn count_connections_with(
        &self,
        counter: impl Fn(TenantId) -> usize + Send + Sync + 'static,
    ) {
        self.demand().connections.get_or_init(|| Box::new(counter));
    }

    /// Charges a request of `bytes` bytes to a tenant's rate limits, or rejects it. Never waits for another node.
    pub fn admit_request(
        &self,
        tenant: TenantId,
        class: RequestClass,
        bytes: u64,
    ) -> Result<(), LimitExceeded> {
        let (limiter, limits) = (&self.demand().limiter, self.catalogue().limits_of(tenant));
        let admitted = limiter.admit_request(tenant, &limits, class, bytes, Instant::now());
        admitted.inspect_err(|it| self.limit_rejections().count(tenant, it.limit))
    }

    /// Counts an admitted request as so many more. Later requests are rejected until the rate has paid for them.
    pub fn charge_requests(&self, tenant: TenantId, class: RequestClass, requests: u64) {
        let (limiter, limits) = (&self.demand().limiter, self.catalogue().limits_of(tenant));
        limiter.charge_requests(tenant, &limits, class, requests, Instant::now());
    }

    /// Checks a new connection, which is already counted, against its tenant's limit.
    pub fn admit_connection(&self, tenant: TenantId) -> Result<(), LimitExceeded> {
        let (limiter, limits) = (&self.demand().limiter, self.catalogue().limits_of(tenant));
        let open_here = self.demand().connections_of(tenant);
        let admitted = limiter.admit_connection(tenant, &limits, open_here, Instant::now());
        admitted.inspect_err(|it| self.limit_rejections().count(tenant, it.limit))
    }

    /// A tenant's recent load across the cluster; `None` if the metadata leader does not respond.
    pub async fn tenant_load(&self, tenant: TenantId) -> Option<TenantLoad> {
        self.demand().loads(&[tenant]).await?.pop()
    }

    /// The use of every limit that is set; empty unless this node leads the metadata. Visits all tenants: for metrics.
    pub async fn limit_usage(&self) -> Vec<LimitUsage> {
        if self.control().leads().is_none() {
            return Vec::new();
        }
        let catalogue = self.catalogue();
        let tenants = catalogue.tenant_ids();
        let limits_storage =
            |it: &TenantId| catalogue.limits_of(*it).get(Limit::StoredBytes).is_some();
        let stored = if tenants.iter().any(limits_storage) {
            self.stored_bytes_by_tenant().await
        } else {
            BTreeMap::new()
        };
        self.limit_usage_of(Vec::from_iter(tenants), &stored).await
    }

    /// The use of every limit that these tenants have, given their stored bytes. What a leader does not report counts as 0.
    pub async fn limit_usage_of(
        &self,
        tenants: Vec<TenantId>,
        stored: &BTreeMap<TenantId, u64>,
    ) -> Vec<LimitUsage> {
        let catalogue = self.catalogue();
        let mut limited = tenants.clone();
        limited.retain(|tenant| catalogue.limits_of(*tenant).get(Limit::Schedules).is_some());
        let schedules = self.schedule_counts(&limited).await;
        let loads = self.demand().loads(&tenants).await.unwrap_or_default();
        let of_tenant = |(index, tenant): (usize, TenantId)| {
            let limits = catalogue.limits_of(tenant);
            let load = loads.get(index).copied().unwrap_or_default();
            let stored_bytes = stored.get(&tenant).copied().unwrap_or(0);
            let sources = |kind| catalogue.source_count_of(kind, tenant) as f64;
            let used = [
                (Limit::RequestsPerSecond, load.requests_per_second),
                (Limit::BytesPerSecond, load.bytes_per_second),
                (Limit::StoredBytes, stored_bytes as f64),
                (Limit::Queues, catalogue.limited_count_of(tenant) as f64),
                (Limit::Connections, load.connections as f64),
                (Limit::EventBuses, sources(SourceKind::Bus)),
                (Limit::Rules, catalogue.rule_count_of(tenant) as f64),
                (Limit::ScheduleGroups, sources(SourceKind::ScheduleGroup)),
                (
                    Limit::Schedules,
                    schedules.get(&tenant).copied().unwrap_or(0) as f64,
                ),
            ];
            used.into_iter().filter_map(move |(limit, used)| {
                Some(LimitUsage {
                    tenant,
                    limit,
                    value: limits.get(limit)?,
                    used,
                })
            })
        };
        tenants
            .into_iter()
            .enumerate()
            .flat_map(of_tenant)
            .collect()
    }
}

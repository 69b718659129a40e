//! The endpoint of one node: the state that all requests share, and how the server configures it.

mod operating;
mod readiness;
mod reset;
mod routing;
mod serving;
mod tenant_tokens;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use hikyaku_cluster::{ConditionKind, Node};
use hikyaku_delivery::policies::PolicyCache;
use hikyaku_delivery::{Delivery, WebhookUsage};
use hikyaku_metadata::{DEFAULT_WEIGHT, TenantId};
use hikyaku_records::Records;
use hikyaku_tasks::RwLock;
use rustls::ServerConfig;
use tokio::sync::watch;

use crate::auth::authenticate::Access;
use crate::config::GatewayConfig;
use crate::limits::Limiter;
use crate::metrics::{Metrics, MetricsSource, write_events, write_webhooks};
use crate::operator::edit_locks::EditLocks;
use crate::policy_mistakes::PolicyMistakes;
use crate::reset_request::ResetRequests;
use crate::services::ServiceId;
use crate::startup_gate::StartupGate;

/// The host in queue URLs for a request without a `Host` header.
pub(crate) const NO_HOST: &str = "localhost";

/// The AWS-compatible endpoint of one node.
pub struct Gateway {
    /// Set when the node is part of a cluster.
    pub(crate) delivery: OnceLock<Arc<Delivery>>,
    /// What the node waits for until then.
    startup_status: watch::Receiver<String>,
    pub(crate) startup_gate: StartupGate,
    pub(crate) config: GatewayConfig,
    access: RwLock<Arc<Access>>,
    pub(crate) metrics: Metrics,
    sources: RwLock<Vec<MetricsSource>>,
    /// The parsed policies of queues.
    pub(crate) policies: Arc<PolicyCache>,
    pub(crate) policy_mistakes: PolicyMistakes,
    /// The URL of the first listener, for links in what operators publish without a `public_url`.
    own_url: OnceLock<String>,
    edit_locks: EditLocks,
    pub(crate) limiter: Limiter,
    /// The configuration for TLS; without it connections are not encrypted.
    tls: Option<Arc<ServerConfig>>,
    /// Whether load balancers are to send clients to other nodes. Requests are still answered.
    draining: AtomicBool,
    /// Only a development server has it.
    reset_requests: Option<ResetRequests>,
    /// The number of connections that wait for a reset.
    waiting_for_reset: watch::Sender<usize>,
}

impl Gateway {
    /// An endpoint without a node yet: it answers requests with errors that SDKs retry, and `/readyz` with what the
    /// node waits for.
    pub fn without_node(
        startup_status: watch::Receiver<String>,
        config: GatewayConfig,
        access: Access,
    ) -> Self {
        let policies = Arc::new(PolicyCache::new(config.organisation_id.clone()));
        Self {
            edit_locks: EditLocks::default(),
            own_url: OnceLock::new(),
            limiter: Limiter::new(&config.limits),
            metrics: Metrics::new(ServiceId::ALL.map(ServiceId::labels), &config.shown_queues),
            delivery: OnceLock::new(),
            startup_status,
            startup_gate: StartupGate::default(),
            policies,
            policy_mistakes: PolicyMistakes::default(),
            config,
            access: RwLock::new(Arc::new(access)),
            sources: RwLock::default(),
            tls: None,
            draining: AtomicBool::new(false),
            reset_requests: None,
            waiting_for_reset: watch::Sender::new(0),
        }
    }

    /// From now on requests are answered with the node of these records. The caller starts the background work of the result.
    ///
    /// # Panics
    /// When there is a node already.
    pub fn set_node(&self, records: &Arc<Records>) -> Arc<Delivery> {
        let node = records.node();
        node.share_body_memory(self.limiter.bodies.clone());
        node.report_delays_to(Arc::clone(&self.limiter.fair_queue));
        let connections = Arc::clone(&self.limiter.connections);
        node.count_connections_with(move |tenant| connections.of_tenant(tenant));
        let config = &self.config;
        let delivery = Arc::new(Delivery::new(
            Arc::clone(records),
            &config.topics,
            Arc::clone(&self.policies),
            &config.region,
            self.access().uses_signed_region(),
            config.limits.tenant_stored_bytes.map(Into::into),
        ));
        let first = self.delivery.set(Arc::clone(&delivery)).is_ok();
        assert!(first, "an endpoint has one node");
        self.report_policy_mistakes();
        delivery
    }

    /// `None` until the node is part of a cluster.
    pub fn node(&self) -> Option<&Arc<Node>> {
        self.delivery.get().map(|delivery| delivery.node())
    }

    /// Replaces the access keys and users. Requests under way go on.
    pub fn set_access(&self, access: Access) {
        *self.access.write() = Arc::new(access);
        self.report_policy_mistakes();
    }

    fn report_policy_mistakes(&self) {
        let Some(node) = self.node() else { return };
        // Held to the end, so that a reload during startup is reported last.
        let access = self.access.read();
        let kind = ConditionKind::PolicyMistake;
        match access.policy_mistakes() {
            [] => node.conditions().clear(kind),
            mistakes => node.conditions().raise(kind, mistakes.join("; ")),
        }
    }

    pub(crate) fn access(&self) -> Arc<Access> {
        Arc::clone(&self.access.read())
    }

    /// A tenant's weight for fair shares.
    pub(crate) fn weight_of(&self, tenant: TenantId) -> u32 {
        let node = self.node();
        node.map_or(DEFAULT_WEIGHT, |it| {
            it.catalogue().limits_of(tenant).weight()
        })
    }

    /// What the HTTP subscriptions of each tenant hold on this node.
    pub fn webhook_usage(&self) -> BTreeMap<TenantId, WebhookUsage> {
        self.delivery
            .get()
            .map_or_else(BTreeMap::new, |delivery| delivery.webhook_usage())
    }

    /// Adds metrics of another part of the server to `/metrics`.
    pub fn add_metrics(&self, source: MetricsSource) {
        let mut sources = self.sources.write();
        sources.push(source);
    }

    /// Accepts TLS connections alone.
    #[must_use]
    pub fn with_tls(mut self, tls: Arc<ServerConfig>) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Holds requests, and reports not ready, until the gate opens.
    #[must_use]
    pub fn with_startup_gate(mut self, gate: StartupGate) -> Self {
        self.startup_gate = gate;
        self
    }

    /// Lets any client request a reset, unless `requests` is `None`.
    #[must_use]
    pub fn with_reset_requests(mut self, requests: Option<ResetRequests>) -> Self {
        self.reset_requests = requests;
        self
    }

    /// The gate that requests wait for.
    pub fn startup_gate(&self) -> &StartupGate {
        &self.startup_gate
    }

    /// Whether the node is ready, regardless of the startup gate.
    pub fn is_node_ready(&self) -> bool {
        self.node()
            .is_some_and(|node| node.unready_reason().is_none())
    }

    /// Starts to send clients to other nodes: `/readyz` reports that the node is not ready, and each answer closes
    /// its connection, so that a load balancer can open the next one elsewhere. New connections are still served.
    pub fn drain(&self) {
        self.draining.store(true, Ordering::Relaxed);
    }

    /// Open client connections.
    pub fn connections(&self) -> usize {
        self.limiter.connections.count()
    }

    /// The tenants that have open client connections, with their number.
    pub fn connections_by_tenant(&self) -> Vec<(TenantId, usize)> {
        self.limiter.connections.by_tenant()
    }

    /// The number of long polls that were answered early because the server stops.
    pub fn ended_polls(&self) -> u64 {
        self.metrics.ended_polls()
    }

    /// The metrics of this process, in Prometheus's text format. Empty until there is a node.
    pub fn metrics_page(&self) -> String {
        let Some(delivery) = self.delivery.get() else {
            return String::new();
        };
        let node = delivery.node();
        let is_ready = node.unready_reason().is_none() && !self.draining.load(Ordering::Relaxed);
        let connections = self.limiter.connections.count();
        let sources = self.sources.read();
        let mut page = self.metrics.page(delivery, is_ready, connections);
        self.limiter.write_metrics(&mut page);
        self.metrics.exchanges.write(&mut page);
        write_webhooks(&mut page, delivery);
        write_events(&mut page, delivery);
        for source in sources.iter() {
            source(&mut page);
        }
        page
    }
}

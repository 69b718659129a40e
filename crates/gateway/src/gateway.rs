//! The endpoint of one node: the state that all requests share, and how the server configures it.

mod operating;
mod readiness;
mod routing;
mod serving;
mod tenant_tokens;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, RwLock};
use std::time::Duration;

use hikyaku_cluster::{ConditionKind, Node, RelaySettings};
use hikyaku_delivery::policies::PolicyCache;
use hikyaku_delivery::{Topics, WebhookUsage, describe, render};
use hikyaku_metadata::{DEFAULT_WEIGHT, TenantId};
use rustls::ServerConfig;
use tokio::sync::{Notify, watch};

use crate::auth::authenticate::Access;
use crate::config::GatewayConfig;
use crate::limits::Limiter;
use crate::metrics::{Metrics, MetricsSource, write_events, write_webhooks};
use crate::operator::edit_locks::EditLocks;
use crate::services::ServiceId;
use crate::startup_gate::StartupGate;

/// The host in queue URLs for a request without a `Host` header.
pub(crate) const NO_HOST: &str = "localhost";

/// The AWS-compatible endpoint of one node.
pub struct Gateway {
    /// Set when the node is part of a cluster.
    pub(crate) node: OnceLock<Arc<Node>>,
    /// What the node waits for until then.
    startup_status: watch::Receiver<String>,
    pub(crate) startup_gate: StartupGate,
    pub(crate) config: GatewayConfig,
    access: RwLock<Arc<Access>>,
    pub(crate) metrics: Metrics,
    sources: RwLock<Vec<MetricsSource>>,
    /// The parsed policies of queues.
    pub(crate) policies: Arc<PolicyCache>,
    pub(crate) topics: Arc<Topics>,
    /// Notified when `node` is set.
    node_set: Notify,
    /// Held by the listener whose task runs the pushers of HTTP subscriptions.
    pushing: tokio::sync::Mutex<()>,
    /// The URL of the first listener, for links in what operators publish without a `public_url`.
    own_url: OnceLock<String>,
    edit_locks: EditLocks,
    pub(crate) limiter: Limiter,
    /// The configuration for TLS; without it connections are not encrypted.
    tls: Option<Arc<ServerConfig>>,
    /// Whether load balancers are to send clients to other nodes. Requests are still answered.
    draining: AtomicBool,
}

impl Gateway {
    /// The endpoint of a node that is part of a cluster.
    pub fn new(node: Arc<Node>, config: GatewayConfig, access: Access) -> Self {
        let (_, startup_status) = watch::channel(String::new());
        let gateway = Self::without_node(startup_status, config, access);
        gateway.set_node(node);
        gateway
    }

    /// An endpoint without a node yet: it answers requests with errors that SDKs retry, and `/readyz` with what the
    /// node waits for.
    pub fn without_node(
        startup_status: watch::Receiver<String>,
        config: GatewayConfig,
        access: Access,
    ) -> Self {
        let policies = Arc::new(PolicyCache::new(config.organisation_id.clone()));
        let topics = Topics::new(
            &config.topics,
            Arc::clone(&policies),
            &config.region,
            access.uses_signed_region(),
        );
        Self {
            topics: Arc::new(topics),
            node_set: Notify::new(),
            pushing: tokio::sync::Mutex::default(),
            edit_locks: EditLocks::default(),
            own_url: OnceLock::new(),
            limiter: Limiter::new(&config.limits),
            metrics: Metrics::new(ServiceId::ALL.map(ServiceId::labels), &config.shown_queues),
            node: OnceLock::new(),
            startup_status,
            startup_gate: StartupGate::default(),
            policies,
            config,
            access: RwLock::new(Arc::new(access)),
            sources: RwLock::default(),
            tls: None,
            draining: AtomicBool::new(false),
        }
    }

    /// From now on requests are answered with this node.
    ///
    /// # Panics
    /// When there is a node already.
    pub fn set_node(&self, node: Arc<Node>) {
        node.share_body_memory(self.limiter.bodies.clone());
        let connections = Arc::clone(&self.limiter.connections);
        node.count_connections_with(move |tenant| connections.of_tenant(tenant));
        node.start_relays(RelaySettings {
            render,
            describe,
            stored_bytes_max: self.config.limits.tenant_stored_bytes.map(Into::into),
            buffer_capacity: self.config.topics.backlog_messages,
            inherited_grace: Duration::from_millis(self.config.topics.inherited_grace_ms),
        });
        let first = self.node.set(node).is_ok();
        assert!(first, "an endpoint has one node");
        self.report_policy_mistakes();
        self.node_set.notify_one();
    }

    /// Replaces the access keys and users. Requests under way go on.
    pub fn set_access(&self, access: Access) {
        *self.access.write().expect("no panic under this lock") = Arc::new(access);
        self.report_policy_mistakes();
    }

    fn report_policy_mistakes(&self) {
        let Some(node) = self.node.get() else { return };
        // Held to the end, so that a reload during startup is reported last.
        let access = self.access.read().expect("no panic under this lock");
        let kind = ConditionKind::PolicyMistake;
        match access.policy_mistakes() {
            [] => node.conditions().clear(kind),
            mistakes => node.conditions().raise(kind, mistakes.join("; ")),
        }
    }

    pub(crate) fn access(&self) -> Arc<Access> {
        Arc::clone(&self.access.read().expect("no panic under this lock"))
    }

    /// A tenant's weight for fair shares.
    pub(crate) fn weight_of(&self, tenant: TenantId) -> u32 {
        let node = self.node.get();
        node.map_or(DEFAULT_WEIGHT, |it| {
            it.catalogue().limits_of(tenant).weight()
        })
    }

    /// What the HTTP subscriptions of each tenant hold on this node.
    pub fn webhook_usage(&self) -> BTreeMap<TenantId, WebhookUsage> {
        self.topics.webhook_usage()
    }

    /// Adds metrics of another part of the server to `/metrics`.
    pub fn add_metrics(&self, source: MetricsSource) {
        let mut sources = self.sources.write().expect("no panic under this lock");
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

    /// The gate that requests wait for.
    pub fn startup_gate(&self) -> &StartupGate {
        &self.startup_gate
    }

    /// Whether the node is ready, regardless of the startup gate.
    pub fn is_node_ready(&self) -> bool {
        self.node
            .get()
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

    /// The open client connections on which this tenant was the last to authenticate.
    pub fn connections_of(&self, tenant: TenantId) -> usize {
        self.limiter.connections.of_tenant(tenant)
    }

    /// The tenants that have open client connections, with their number.
    pub fn connections_by_tenant(&self) -> Vec<(TenantId, usize)> {
        self.limiter.connections.by_tenant()
    }

    /// The number of long polls that were answered early because the server stops.
    pub fn ended_polls(&self) -> u64 {
        self.metrics.ended_polls()
    }

    /// The metrics of this process, in Prometheus's text format.
    pub fn metrics_page(&self, node: &Node) -> String {
        let is_ready = node.unready_reason().is_none() && !self.draining.load(Ordering::Relaxed);
        let connections = self.limiter.connections.count();
        let sources = self.sources.read().expect("no panic under this lock");
        let mut page = self.metrics.page(node, is_ready, connections);
        self.limiter.write_metrics(&mut page);
        self.metrics.exchanges.write(&mut page);
        write_webhooks(&mut page, &self.topics);
        write_events(&mut page, &self.topics);
        for source in sources.iter() {
            source(&mut page);
        }
        page
    }
}

//! What this process needs to fan published messages out: subscriptions in parsed form, a signing key, an HTTP client.

mod copies;
mod cpu_slots;
mod decision_cache;
pub(crate) mod fan_out;
mod gathering;
pub(crate) mod memory_slots;
pub(crate) mod plans;
pub(crate) mod queue_access;
pub mod records;
pub(crate) mod render;
pub(crate) mod restored;
pub(crate) mod signer;
mod signing_key;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use hikyaku_aws::error::AwsError;
use hikyaku_aws::network::Network;
use hikyaku_cluster::{LogLimit, Node};
use hikyaku_metadata::TenantId;
use hikyaku_records::Records;

use self::cpu_slots::CpuSlots;
use self::gathering::Gathering;
use self::memory_slots::MemorySlots;
use self::plans::Plan;
use self::queue_access::QueueAccess;
use self::signer::{EnvelopeSigner, SigningKeys};
use crate::bus_plan::BusPlan;
use crate::firing::counters::Firing;
use crate::plan_cache::PlanCache;
use crate::policies::PolicyCache;
use crate::ports::Ports;
use crate::relay::shared::Relays;
use crate::webhooks::budget::{Budget, WebhookUsage};
use crate::webhooks::client::Client;
use crate::webhooks::config::WebhookConfig;

/// What the requests for topics, buses and schedules share with the background work of this process.
pub struct Delivery {
    pub(crate) node: Arc<Node>,
    pub(crate) records: Arc<Records>,
    pub(crate) relays: Relays,
    pub(crate) firing: Firing,
    /// The configured limit on the stored bytes of each tenant.
    pub(crate) stored_bytes_max: Option<u64>,
    /// The settings.
    pub config: TopicConfig,
    /// The parsed subscriptions of each topic.
    pub plans: PlanCache<Plan>,
    pub(crate) bus_plans: PlanCache<BusPlan>,
    /// Events that were dropped because their bus does not exist.
    pub events_without_bus: AtomicU64,
    /// For warnings that tenants cause.
    pub log_limit: LogLimit,
    /// For those about dropped and skipped copies, which are frequent enough to hide the others.
    pub(crate) copies_log_limit: LogLimit,
    /// Decides which queues accept a topic.
    pub queues: QueueAccess,
    /// Signs envelopes.
    signing_keys: SigningKeys,
    /// For signatures.
    pub signing_slots: CpuSlots,
    /// Lets publishes go on in groups after their signatures.
    pub signed_publishes: Gathering,
    /// For publishes whose filters take long.
    pub filter_slots: CpuSlots,
    /// For parsed events, and lists of schedules.
    pub event_memory: MemorySlots,
    /// For messages that are parsed for filters. An event may need these too.
    pub filter_memory: MemorySlots,
    /// Posts to HTTP subscriptions.
    pub client: Client,
    pub(crate) webhook_budget: Budget,
    /// Has a slot for each receive whose messages wait for a request.
    pub(crate) prefetch_budget: Budget,
}

/// The settings of topics and their deliveries.
#[derive(Clone, Debug)]
pub struct TopicConfig {
    /// The sources of connections and signatures.
    pub ports: Ports,
    /// The base of `SigningCertURL`, without a slash at the end. `None`: that of the other links.
    pub certificate_url: Option<String>,
    /// Whether a queue needs a policy that allows a topic of its own tenant, as at AWS.
    pub require_queue_policy: bool,
    /// Private, loopback and link-local networks that HTTP subscriptions may connect to.
    pub allowed_networks: Vec<Network>,
    /// The most messages that may wait for one subscription in one partition.
    pub backlog_messages: u32,
    /// The memory for large parsed events, and as much again for large parsed messages, in bytes.
    pub parsed_bytes: usize,
    /// Whether a publish waits briefly until its messages are in the subscribed queues.
    pub await_delivery: bool,
    /// What HTTP subscriptions may hold.
    pub webhooks: WebhookConfig,
}

impl Default for TopicConfig {
    fn default() -> Self {
        Self {
            ports: Ports::default(),
            certificate_url: None,
            require_queue_policy: false,
            allowed_networks: Vec::new(),
            backlog_messages: 1_000_000,
            parsed_bytes: 128 << 20,
            await_delivery: false,
            webhooks: WebhookConfig::default(),
        }
    }
}

impl Delivery {
    /// `any_region`: whether the resources in policies match whatever their region. `stored_bytes_max` limits each tenant.
    pub fn new(
        records: Arc<Records>,
        config: &TopicConfig,
        policies: Arc<PolicyCache>,
        region: &str,
        any_region: bool,
        stored_bytes_max: Option<u64>,
    ) -> Self {
        let node = Arc::clone(records.node());
        Self {
            relays: Relays::new(node.router().routes().len()),
            stored_bytes_max,
            firing: Firing::default(),
            node,
            records,
            plans: PlanCache::default(),
            bus_plans: PlanCache::default(),
            events_without_bus: AtomicU64::default(),
            log_limit: LogLimit::default(),
            copies_log_limit: LogLimit::default(),
            signing_slots: CpuSlots::default(),
            signed_publishes: Gathering::default(),
            filter_slots: CpuSlots::default(),
            event_memory: MemorySlots::new(config.parsed_bytes),
            filter_memory: MemorySlots::new(config.parsed_bytes),
            queues: QueueAccess {
                policies,
                requires_policy: config.require_queue_policy,
                any_region,
                configured_region: region.to_owned(),
                decisions: decision_cache::DecisionCache::default(),
            },
            signing_keys: SigningKeys::new(&config.ports),
            client: Client::new(config.allowed_networks.clone(), config.webhooks)
                .with_dialer(Arc::clone(&config.ports.dialer)),
            webhook_budget: Budget::new(config.webhooks.requests(), config.webhooks.body_bytes),
            prefetch_budget: Budget::new(
                config.webhooks.requests(),
                config.webhooks.prefetch_bytes(),
            ),
            config: config.clone(),
        }
    }

    /// The node that stores and delivers the messages.
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Its usage, audit log and time series.
    pub fn records(&self) -> &Arc<Records> {
        &self.records
    }

    /// The signer of envelopes whose links start with `base_url`.
    pub async fn signer(
        &self,
        base_url: &str,
        uses_sha256: bool,
    ) -> Result<EnvelopeSigner, AwsError> {
        let base_url = self.config.certificate_url.as_deref().unwrap_or(base_url);
        self.signing_keys
            .signer(&self.node, base_url, uses_sha256)
            .await
    }

    /// The tenants whose HTTP subscriptions hold a part of the budget, or wait for one.
    pub fn webhook_usage(&self) -> BTreeMap<TenantId, WebhookUsage> {
        self.webhook_budget.usage()
    }
}

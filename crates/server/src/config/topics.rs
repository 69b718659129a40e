//! The configuration of topics and their deliveries.

use hikyaku_aws::network::Network;
use hikyaku_delivery::ports::Ports;
use hikyaku_delivery::{TopicConfig, WebhookConfig};

use super::clients::PublicUrl;

/// The part of the body memory that HTTP subscriptions may hold: one in so many.
const WEBHOOK_BODIES_PART: usize = 4;

/// The keys of the section `topics`.
#[derive(Clone, Debug)]
pub struct TopicsConfig {
    /// The base of `SigningCertURL`; `None`: that of the other links.
    pub certificate_url: Option<PublicUrl>,
    /// Whether a queue needs a policy that allows a topic of its own tenant.
    pub require_queue_policy: bool,
    /// Internal networks that HTTP subscriptions may connect to.
    pub allowed_networks: Vec<Network>,
    /// The most messages that may wait for one subscription in one partition.
    pub backlog_messages: u32,
    /// Has no effect.
    pub inherited_grace_ms: u64,
    /// Whether a publish waits briefly until its messages are in the subscribed queues.
    pub await_delivery: bool,
    /// File descriptors for HTTP subscriptions. It is not a key, but follows from the open file limit.
    pub webhook_descriptors: usize,
}

impl Default for TopicsConfig {
    fn default() -> Self {
        let defaults = TopicConfig::default();
        Self {
            certificate_url: defaults.certificate_url.map(PublicUrl),
            require_queue_policy: defaults.require_queue_policy,
            allowed_networks: defaults.allowed_networks,
            backlog_messages: defaults.backlog_messages,
            inherited_grace_ms: 300_000,
            await_delivery: defaults.await_delivery,
            webhook_descriptors: defaults.webhooks.descriptors,
        }
    }
}

impl TopicsConfig {
    pub(crate) fn for_gateway(&self, bodies_bytes: usize, ports: Ports) -> TopicConfig {
        TopicConfig {
            ports,
            certificate_url: self.certificate_url.as_ref().map(|it| it.0.clone()),
            require_queue_policy: self.require_queue_policy,
            allowed_networks: self.allowed_networks.clone(),
            backlog_messages: self.backlog_messages,
            parsed_bytes: bodies_bytes / 2,
            await_delivery: self.await_delivery,
            webhooks: WebhookConfig {
                descriptors: self.webhook_descriptors,
                body_bytes: bodies_bytes / WEBHOOK_BODIES_PART,
            },
        }
    }
}

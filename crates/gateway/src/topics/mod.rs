//! What this process needs to fan published messages out: subscriptions in parsed form, a signing key, an HTTP client.

mod cpu_slots;
pub(crate) mod fan_out;
pub(crate) mod plans;
pub(crate) mod queue_access;
pub(crate) mod records;
pub(crate) mod render;
pub(crate) mod restored;
pub(crate) mod signer;
mod signing_key;

use std::sync::Arc;

use self::cpu_slots::CpuSlots;
use self::plans::Plans;
use self::queue_access::QueueAccess;
use self::signer::SigningKeys;
use crate::auth::policies::PolicyCache;
use crate::config::TopicConfig;
use crate::webhooks::client::Client;

/// The state that all requests for topics share.
pub(crate) struct Topics {
    pub(crate) config: TopicConfig,
    pub(crate) plans: Plans,
    pub(crate) queues: QueueAccess,
    pub(crate) signing_keys: SigningKeys,
    /// For publishes whose filters take long.
    pub(crate) filter_slots: CpuSlots,
    pub(crate) client: Client,
}

impl Topics {
    /// `any_region`: whether the resources in policies match whatever their region.
    pub(crate) fn new(config: &TopicConfig, policies: Arc<PolicyCache>, any_region: bool) -> Self {
        Self {
            plans: Plans::default(),
            filter_slots: CpuSlots::default(),
            queues: QueueAccess {
                policies,
                requires_policy: config.require_queue_policy,
                any_region,
            },
            signing_keys: SigningKeys::default(),
            client: Client::new(config.allowed_networks.clone()),
            config: config.clone(),
        }
    }
}

//! Subscribe: adds a subscription, with a buffer if its endpoint is a URL.

use std::collections::BTreeMap;

use hikyaku_queue::QueueId;

use super::error::TopicError;
use super::limits;
use crate::coded::fields;
use crate::command::queue::create_queue::{CreateQueue, CreateQueueError, CreateQueueWithin};
use crate::record::attributes::Attributes;
use crate::record::hidden::{QueueRole, SUBSCRIPTIONS_REVISION};
use crate::record::subscription::{Endpoint, SubscriptionRecord};
use crate::state::ClusterState;

/// How long a buffer keeps a message, in ms: a year. Its pusher gives a message up long before, and counts it.
const BUFFER_RETENTION_MS: u64 = 365 * 86_400_000;

/// Adds a subscription. One that is not confirmed expires in 48 hours, whatever its state says. A buffer counts towards its tenant's limit on
/// queues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscribe {
    /// The subscription.
    pub record: SubscriptionRecord,
    /// The limit on queues in the configuration of the proposing node.
    pub queue_limit: Option<u64>,
}

impl Subscribe {
    /// Returns the version of the topic's descriptor. Fails with [`TopicError::Changed`] if the owner has subscribed the
    /// endpoint already: the caller compares the attributes.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, TopicError> {
        let mut record = self.record;
        let topic = state
            .topic(record.key.topic)
            .ok_or(TopicError::NoSuchTopic)?;
        if !state.takes_queues(record.owner) {
            return Err(CreateQueueError::TenantNotActive.into());
        }
        let is_taken = |it: &SubscriptionRecord| {
            it.key == record.key || (it.owner == record.owner && it.endpoint == record.endpoint)
        };
        if state.subscriptions_of(record.key.topic).any(is_taken) {
            return Err(TopicError::Changed);
        }
        limits::check(state, topic, &record, self.queue_limit)?;
        if let Endpoint::Url(_) = record.endpoint {
            create_buffer(state, &record, self.queue_limit)?;
        }
        record.state = record.state.starting_at(state.now);
        Ok(state.put_subscription(record))
    }
}

fn create_buffer(
    state: &mut ClusterState,
    record: &SubscriptionRecord,
    limit: Option<u64>,
) -> Result<QueueId, CreateQueueError> {
    let mut attributes = Attributes {
        retention_ms: Some(BUFFER_RETENTION_MS),
        spread_width: Some(1),
        ..Attributes::default()
    };
    attributes.tagged.set(SUBSCRIPTIONS_REVISION, Some(vec![0]));
    let create = CreateQueue {
        tenant: record.owner,
        name: QueueRole::Buffer.record_name(record.key.id),
        fifo: false,
        attributes,
        tags: BTreeMap::new(),
    };
    let limit = limit.unwrap_or(u64::MAX);
    Ok(CreateQueueWithin { create, limit }.apply(state)?.queue)
}

fields! { Subscribe { record, queue_limit } }

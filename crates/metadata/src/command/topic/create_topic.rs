//! CreateTopic: creates the hidden queue of a topic.

use hikyaku_queue::{Feature, QueueId};

use super::error::TopicError;
use crate::coded::fields;
use crate::command::queue::create_queue::{CreateQueue, CreateQueueWithin};
use crate::record::hidden::{QueueRole, SUBSCRIPTIONS_REVISION};
use crate::state::ClusterState;

/// The topics of a tenant, as at AWS.
const TOPICS_MAX: u32 = 100_000;
const FIFO_TOPICS_MAX: u32 = 1_000;

/// Creates a topic. It counts towards its tenant's limit on queues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTopic {
    /// The topic, by its own name.
    pub topic: CreateQueue,
    /// The limit on queues in the configuration of the proposing node.
    pub queue_limit: Option<u64>,
}

impl CreateTopic {
    /// Fails with [`TopicError::Changed`] if the name is taken: the caller compares the attributes.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<QueueId, TopicError> {
        if !state.formats.supports(Feature::Topics) {
            return Err(TopicError::NotFinalized);
        }
        let mut create = self.topic;
        create.name = QueueRole::Topic.record_name(&create.name);
        if state.queue_by_name(create.tenant, &create.name).is_some() {
            return Err(TopicError::Changed);
        }
        let limit = if create.fifo {
            FIFO_TOPICS_MAX
        } else {
            TOPICS_MAX
        };
        if state.topic_counts.get(&(create.tenant, create.fifo)) >= Some(&limit) {
            return Err(TopicError::TooManyTopics { limit });
        }
        create
            .attributes
            .tagged
            .set(SUBSCRIPTIONS_REVISION, Some(vec![0]));
        let limit = self.queue_limit.unwrap_or(u64::MAX);
        Ok(CreateQueueWithin { create, limit }.apply(state)?.queue)
    }
}

fields! { CreateTopic { topic, queue_limit } }

//! UpdateTopic: sets attributes of a topic.

use hikyaku_queue::QueueId;

use super::error::TopicError;
use super::limits::check_message_size;
use crate::coded::fields;
use crate::command::queue::set_attributes::{SetAttributes, SetAttributesError};
use crate::record::attributes::Attributes;
use crate::state::ClusterState;

/// Sets attributes of a topic, unless its record has changed since the caller validated them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateTopic {
    /// The topic.
    pub topic: QueueId,
    /// The revision of the record that was read, if the change depends on it.
    pub revision: Option<u64>,
    /// What to set.
    pub attributes: Attributes,
}

impl UpdateTopic {
    /// Returns the version of the topic's descriptor.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, TopicError> {
        let record = state.topic(self.topic).ok_or(TopicError::NoSuchTopic)?;
        if self.revision.is_some_and(|it| it != record.revision) {
            return Err(TopicError::Changed);
        }
        if let Some(bytes) = self.attributes.max_message_bytes {
            let totals = state.subscription_index.of_topic(self.topic);
            check_message_size(bytes, totals.subscriptions, totals.urls)?;
        }
        let (queue, attributes) = (self.topic, self.attributes);
        match (SetAttributes { queue, attributes }).apply(state) {
            Ok(_) => Ok(state.touch_topic(queue)),
            Err(SetAttributesError::NoSuchQueue(_)) => Err(TopicError::NoSuchTopic),
            Err(SetAttributesError::Attributes(error)) => Err(TopicError::Queue(error.into())),
        }
    }
}

fields! { UpdateTopic { topic, revision, attributes } }

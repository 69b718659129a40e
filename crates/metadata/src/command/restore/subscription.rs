//! RestoreSubscription: adds a subscription of a backup to its restored topic.

use hikyaku_queue::Feature;

use super::error::RestoreError;
use crate::coded::fields;
use crate::record::subscription::SubscriptionRecord;
use crate::state::ClusterState;

/// Adds a subscription without its replay, unless the topic has it. The buffer of a URL is restored as a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreSubscription {
    /// The subscription, with the id that its topic has now.
    pub record: SubscriptionRecord,
}

impl RestoreSubscription {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), RestoreError> {
        if !state.formats.supports(Feature::Restore) {
            return Err(RestoreError::NotFinalized);
        }
        let mut record = self.record;
        state.topic(record.key.topic).ok_or(RestoreError::Gone)?;
        if state
            .tenant(record.owner)
            .is_some_and(|it| it.state.is_gone())
        {
            return Err(RestoreError::TenantDeleted(record.owner));
        }
        let is_same = |it: &SubscriptionRecord| {
            it.key == record.key || (it.owner == record.owner && it.endpoint == record.endpoint)
        };
        if !state.subscriptions_of(record.key.topic).any(is_same) {
            let mut attributes = std::mem::take(&mut record.attributes);
            record.set_replay(&mut attributes, None, 0);
            record.attributes = attributes;
            record.state = record.state.starting_at(state.now);
            state.put_subscription(record);
        }
        Ok(())
    }
}

fields! { RestoreSubscription { record } }

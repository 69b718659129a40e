//! ChangeSubscription: changes the attributes or the state of a subscription, or removes it.

use std::collections::BTreeMap;

use hikyaku_queue::Feature;

use super::error::TopicError;
use super::limits;
use crate::coded::{fields, variants};
use crate::record::grant::Standing;
use crate::record::subscription::{SubscriptionKey, SubscriptionState};
use crate::state::ClusterState;

/// Changes a subscription, unless it has changed since the caller read it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSubscription {
    /// The subscription.
    pub key: SubscriptionKey,
    /// The revision of the record that was read.
    pub revision: u64,
    /// The change.
    pub change: SubscriptionChange,
}

/// A change of a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SubscriptionChange {
    /// Replaces all attributes.
    Attributes(BTreeMap<String, String>),
    /// Confirms or restores it.
    Confirm {
        /// Whether only a signed request can end it from now on.
        authenticate: bool,
    },
    /// Starts its wait for a confirmation again.
    Renew,
    /// Stops its deliveries until this token restores it.
    Deactivate {
        /// The secret part of the new token.
        token: u128,
    },
    /// Removes it, with its buffer.
    Remove,
    /// Only records that its owner has subscribed again. Needs [`Feature::RepeatedSubscribes`].
    Repeat,
}

impl ChangeSubscription {
    /// Returns the version of the topic's descriptor.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, TopicError> {
        let record = state.records.subscriptions.get(&self.key);
        let mut record = record.ok_or(TopicError::NoSuchSubscription)?.clone();
        if record.revision != self.revision {
            return Err(TopicError::Changed);
        }
        match self.change {
            SubscriptionChange::Attributes(attributes) => {
                record.attributes = attributes;
                limits::check(state, &state.records.queues[&self.key.topic], &record, None)?;
            }
            SubscriptionChange::Confirm { authenticate } => {
                record.state = SubscriptionState::Confirmed;
                record.is_authenticated |= authenticate;
            }
            SubscriptionChange::Renew => {
                record.state = SubscriptionState::Pending { until: 0 }.starting_at(state.now);
            }
            SubscriptionChange::Deactivate { token } => {
                record.state = SubscriptionState::Deleted { until: 0 }.starting_at(state.now);
                record.token = token;
            }
            SubscriptionChange::Remove => return Ok(state.remove_subscription(self.key)),
            SubscriptionChange::Repeat => {
                if state.formats.supports(Feature::RepeatedSubscribes) {
                    state.record_change(record.repetition_key(), 0, Standing::Held);
                }
                return Ok(state.records.queues[&self.key.topic].descriptor.version);
            }
        }
        Ok(state.put_subscription(record))
    }
}

fields! { ChangeSubscription { key, revision, change } }

variants!(SubscriptionChange, "change of a subscription", {
    1 => Attributes(attributes),
    2 => Confirm { authenticate },
    3 => Renew,
    4 => Deactivate { token },
    5 => Remove,
    6 => Repeat,
});

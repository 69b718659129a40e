//! Topics and subscriptions as SNS sees them, from and to their records in the metadata.

use std::collections::BTreeMap;

use hikyaku_aws::arn::AccountId;
use hikyaku_aws::error::AwsError;
use hikyaku_cluster::{ControlUnavailable, Node};
use hikyaku_metadata::AttributeError;
use hikyaku_metadata::ON_FULL_SUBSCRIBER_TAG;
use hikyaku_metadata::{Attributes, Feature, QueueRecord, SubscriptionRecord, SubscriptionState};
use hikyaku_queue::{DeduplicationScope, ExtensionTag, QueueOptions};
use hikyaku_sns::archive::{self, ARCHIVE_POLICY};
use hikyaku_sns::arn::TopicArn;
use hikyaku_sns::delivery_policy::DeliveryPolicy;
use hikyaku_sns::endpoint::Protocol;
use hikyaku_sns::message::TopicFacts;
use hikyaku_sns::subscription_attributes::SubscriptionAttributes;
use hikyaku_sns::topic_attributes::check_on_full_subscriber;
use hikyaku_sns::topic_attributes::{ON_FULL_SUBSCRIBER, SPREAD, STORED, TopicAttributes};
use hikyaku_sqs::queue_attributes::option_tags::near_miss;

use crate::webhooks::endpoint::redacted;

/// The number of the tag of the first attribute in a topic's descriptor.
const FIRST_TAG: u8 = 16;

fn tags() -> impl Iterator<Item = (&'static str, ExtensionTag)> {
    let numbered = STORED.into_iter().zip(FIRST_TAG..);
    let tags = numbered.map(|(name, number)| (name, ExtensionTag::new(Feature::Topics, number)));
    tags.chain([
        (ARCHIVE_POLICY, QueueOptions::ARCHIVE_POLICY),
        (ON_FULL_SUBSCRIBER, ON_FULL_SUBSCRIBER_TAG),
    ])
}

/// The attributes that were set on a topic.
pub fn attributes_of(topic: &QueueRecord) -> TopicAttributes {
    let tagged = tags().filter_map(|(name, tag)| {
        let value = topic.descriptor.extensions.get(tag)?;
        Some((name, String::from_utf8_lossy(value).into_owned()))
    });
    let all = tagged.chain([("Policy", topic.settings.policy.clone())]);
    let width = topic.settings.spread_width;
    let all = all.chain((width > 0).then(|| (SPREAD, width.to_string())));
    let set = all.filter(|(_, value)| !value.is_empty());
    TopicAttributes(set.map(|(name, value)| (name.to_owned(), value)).collect())
}

/// A change of a topic's attributes. Those that the metadata or a publish needs are also among the settings.
pub fn to_metadata(change: &TopicAttributes) -> Attributes {
    let scope = |is_per_group| match is_per_group {
        true => DeduplicationScope::MessageGroup,
        false => DeduplicationScope::Queue,
    };
    let mut attributes = Attributes {
        policy: change.get("Policy").map(str::to_owned),
        max_message_bytes: change.message_bytes_max(),
        content_based_deduplication: change.deduplicates_by_content(),
        deduplication_scope: change.is_per_group().map(scope),
        spread_width: change.spread(),
        ..Attributes::default()
    };
    for (name, tag) in tags() {
        attributes.tagged.set(tag, change.get(name).map(Vec::from));
    }
    if let Some(policy) = change.get(ARCHIVE_POLICY) {
        let seconds = archive::retention_seconds(policy).ok().flatten();
        let value = seconds.map(|it| it.to_string()).unwrap_or_default();
        attributes
            .tagged
            .set(QueueOptions::HISTORY, Some(value.into_bytes()));
    }
    attributes
}

/// [`QueueRecord::skips_full_subscribers`] at the cluster's format level.
pub fn skips_full_subscribers(node: &Node, source: &QueueRecord) -> bool {
    source.skips_full_subscribers(node.catalogue().formats())
}

/// Checks the tag that sets `Hikyaku.OnFullSubscriber`, if it is among these. `invalid` makes the service's error from a message.
pub async fn check_tags<E: From<AwsError>>(
    node: &Node,
    tags: &BTreeMap<String, String>,
    invalid: fn(String) -> E,
) -> Result<(), E> {
    if let Some(key) = tags
        .keys()
        .find(|key| near_miss(key, [ON_FULL_SUBSCRIBER]).is_some())
    {
        return Err(invalid(format!(
            "{key}: unknown option. Did you mean {ON_FULL_SUBSCRIBER}?"
        )));
    }
    let Some(value) = tags.get(ON_FULL_SUBSCRIBER) else {
        return Ok(());
    };
    check_on_full_subscriber(value).map_err(invalid)?;
    require_feature(node, Feature::FullSubscribers, ON_FULL_SUBSCRIBER, invalid).await
}

/// Rejects the part of a request that `what` names, while a node may run a release without the feature.
pub async fn require_feature<E: From<AwsError>>(
    node: &Node,
    feature: Feature,
    what: &str,
    invalid: fn(String) -> E,
) -> Result<(), E> {
    let level = feature.level();
    match node.confirm_level(level).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(invalid(format!(
            "{what}: {}",
            AttributeError::RequiresLevel(level)
        ))),
        Err(ControlUnavailable) => Err(AwsError::service_unavailable().into()),
    }
}

/// What a topic requires of a message.
pub fn facts_of(topic: &QueueRecord) -> TopicFacts {
    TopicFacts {
        message_bytes_max: topic.settings.max_message_bytes,
        is_fifo: topic.is_fifo(),
        deduplicates_by_content: topic.settings.content_based_deduplication,
    }
}

/// The ARN of a topic in a region.
pub fn arn_of(topic: &QueueRecord, region: &str) -> TopicArn {
    let account = AccountId::try_new(&topic.tenant.to_string());
    TopicArn {
        region: region.to_owned(),
        account: account.expect("a tenant is written as twelve digits"),
        name: topic.topic_name().unwrap_or_default().to_owned(),
    }
}

/// The delivery policy in effect for a subscription.
pub fn delivery_policy_of(
    topic: &QueueRecord,
    subscription: &SubscriptionRecord,
) -> DeliveryPolicy {
    let own = SubscriptionAttributes(&subscription.attributes).delivery_policy();
    DeliveryPolicy::effective(attributes_of(topic).get("DeliveryPolicy"), own)
}

/// The protocol of a subscription.
pub fn protocol_of(subscription: &SubscriptionRecord) -> Protocol {
    Protocol::of_endpoint(subscription.endpoint.as_str())
}

/// The endpoint of a subscription, without a password.
pub fn shown_endpoint(endpoint: &str) -> String {
    match Protocol::of_endpoint(endpoint) {
        Protocol::Sqs => endpoint.to_owned(),
        Protocol::Http | Protocol::Https => redacted(endpoint),
    }
}

/// The name of a subscription's state, which listings show instead of the ARN unless it is confirmed.
pub const fn state_name(state: SubscriptionState) -> &'static str {
    match state {
        SubscriptionState::Pending { .. } => "PendingConfirmation",
        SubscriptionState::Confirmed => "Confirmed",
        SubscriptionState::Deleted { .. } => "Deleted",
    }
}

//! The actions on topics: their creation and deletion, attributes, policies and tags.

use std::sync::Arc;

use hikyaku_aws::error::AwsError;
use hikyaku_cluster::ControlError;
use hikyaku_delivery::records::{attributes_of, to_metadata};
use hikyaku_delivery::records::{check_tags, require_feature};
use hikyaku_metadata::{
    CreateQueue, CreateTopic, DeleteQueueError, Feature, QueueRecord, SubscriptionState, TagQueue,
    TagQueueError, UntagQueue, UpdateTopic,
};
use hikyaku_sns::archive::timestamp;
use hikyaku_sns::arn::{FIFO_SUFFIX, TopicArn};
use hikyaku_sns::error::{ErrorCode, SnsError};
use hikyaku_sns::policy::check_restrictions;
use hikyaku_sns::request::GivenAttributes;
use hikyaku_sns::response::{AttributeMap, PAGE, Topic, Topics, end_page};
use hikyaku_sns::tags::{self, Tags};
use hikyaku_sns::topic_attributes::{SPREAD, TopicAttributes};

use super::call::{ATTEMPTS, Call};
use super::errors::{is_conflict, of_change, unavailable};
use super::{backlogs, replays};

/// Creates a topic, or finds one that has the given attributes and tags.
pub(crate) async fn create(
    call: &Call<'_>,
    name: &str,
    given: GivenAttributes,
    tags: Tags,
) -> Result<TopicArn, SnsError> {
    let given = TopicAttributes::of_new(name, given)?;
    check_tags(call.node, &tags, SnsError::invalid).await?;
    if given.spread().is_some() {
        require_feature(call.node, Feature::FifoHandover, SPREAD, SnsError::invalid).await?;
    }
    let arn = TopicArn {
        region: call.region.to_owned(),
        account: call.tenant.account.clone(),
        name: name.to_owned(),
    };
    let mut attributes = to_metadata(&given);
    attributes.max_message_bytes = Some(given.message_bytes_max_or_default());
    call.set_home_region(&mut attributes);
    let command = CreateTopic {
        topic: CreateQueue {
            tenant: call.tenant.id,
            name: name.to_owned(),
            fifo: name.ends_with(FIFO_SUFFIX),
            attributes,
            tags,
        },
        queue_limit: call.limits.tenant_queues.map(|it| it.get().into()),
    };
    for _ in 0..ATTEMPTS {
        if let Some(existing) = call.node.catalogue().topic(call.tenant.id, name) {
            let arn = call.topic_arn(&existing);
            let current = in_shown_region(call, attributes_of(&existing));
            if !current.agree_with(&in_shown_region(call, given), &arn) {
                return Err(SnsError::invalid_attribute(
                    "Topic already exists with different attributes",
                ));
            }
            if command
                .topic
                .tags
                .iter()
                .any(|(key, value)| existing.tags.get(key) != Some(value))
            {
                return Err(SnsError::invalid(
                    "Tags Reason: Topic already exists with different tags",
                ));
            }
            return Ok(arn);
        }
        check_restrictions(given.get("Policy"), None)?;
        let created = call.delivery.create_topic(command.clone()).await;
        if !is_conflict(&created) {
            created.map_err(|error| of_change(call, error))?;
            warn_if_unprotected(call, &arn, &given.0);
            return Ok(arn);
        }
        call.refresh().await?;
    }
    Err(AwsError::throttled().into())
}

/// The attributes of a topic with the ARNs in its policy as the caller sees them.
fn in_shown_region(call: &Call<'_>, mut attributes: TopicAttributes) -> TopicAttributes {
    if let Some(policy) = attributes.0.get_mut("Policy") {
        *policy = call.document_in_shown_region(policy);
    }
    attributes
}

/// Deletes the topic, if it exists.
pub(crate) async fn delete(call: &Call<'_>) -> Result<(), SnsError> {
    let Ok(topic) = call.topic() else {
        return Ok(());
    };
    if topic.options().history_seconds.is_some() {
        let message = "Invalid state: Cannot delete a topic with an ArchivePolicy";
        return Err(SnsError::new(ErrorCode::InvalidState, message));
    }
    let id = topic.descriptor.id;
    let found = call.node.catalogue().topic_with_subscriptions(id);
    let subscriptions = found.map(|(_, records)| records).unwrap_or_default();
    let backlog = backlogs::count(call, &subscriptions).await;
    match call.node.delete_queue(id).await {
        Ok(()) => {
            backlogs::warn_of_discarded(call, backlog);
            Ok(())
        }
        Err(ControlError::Refused(DeleteQueueError::NoSuchQueue(_))) => Ok(()),
        Err(ControlError::Unavailable(_)) => Err(unavailable()),
    }
}

pub(super) fn list(call: &Call<'_>, after: Option<&str>) -> Topics {
    let mut topics = call
        .node
        .catalogue()
        .topics(call.tenant.id, "", after, PAGE + 1);
    let next_token = end_page(&mut topics, PAGE, |it| call.topic_arn(it).name);
    let arns = topics.iter().map(|it| call.topic_arn(it).to_string());
    let topics = arns.map(|topic_arn| Topic { topic_arn }).collect();
    Topics { topics, next_token }
}

pub(super) fn attributes(call: &Call<'_>) -> Result<AttributeMap, SnsError> {
    let found = call
        .node
        .catalogue()
        .topic_with_subscriptions(call.topic()?.descriptor.id);
    let (topic, subscriptions) = found.ok_or_else(|| SnsError::no_topic(call.action))?;
    let [mut confirmed, mut pending, mut deleted] = [0; 3];
    for subscription in subscriptions {
        match subscription.state {
            SubscriptionState::Confirmed => confirmed += 1,
            SubscriptionState::Pending { .. } => pending += 1,
            SubscriptionState::Deleted { .. } => deleted += 1,
        }
    }
    let mut all = in_shown_region(call, attributes_of(&topic))
        .describe(&call.topic_arn(&topic), [confirmed, pending, deleted]);
    let now_ms = call.node.clock().wall_ms();
    if let Some(start_ms) = super::replays::archive_beginning_ms(&topic, now_ms) {
        all.insert("BeginningArchiveTime".to_owned(), timestamp(start_ms));
    }
    Ok(all.into())
}

/// Sets attributes of the topic, all or none.
pub(crate) async fn set_attributes(
    call: &Call<'_>,
    given: GivenAttributes,
) -> Result<(), SnsError> {
    let depends_on_record = given.contains_key("FifoThroughputScope");
    let change = |topic: &QueueRecord| {
        let stored = attributes_of(topic);
        let changes = stored.change(given.clone(), topic.is_fifo())?;
        check_restrictions(changes.get("Policy"), stored.get("Policy"))?;
        Ok(Some(changes))
    };
    replays::check_archive_deletion(call, &given).await?;
    update(call, depends_on_record, change).await?;
    replays::warn_if_archive_is_deleted(call);
    warn_if_unprotected(call, &call.topic_arn(call.topic()?), &given);
    Ok(())
}

fn warn_if_unprotected(call: &Call<'_>, topic: &TopicArn, given: &GivenAttributes) {
    let policy = given.get("Policy").map(String::as_str);
    let has_key = given
        .get("KmsMasterKeyId")
        .is_some_and(|key| !key.is_empty());
    call.warn_if_unprotected(&topic.to_string(), policy, has_key);
}

/// Replaces the topic's policy by what `edit` makes of it, if anything.
pub(super) async fn edit_policy(
    call: &Call<'_>,
    edit: impl Fn(&str) -> Result<Option<String>, SnsError>,
) -> Result<(), SnsError> {
    let change = |topic: &QueueRecord| {
        let policy = edit(&attributes_of(topic).policy(&call.topic_arn(topic)))?;
        Ok(policy.map(|it| TopicAttributes([("Policy".to_owned(), it)].into())))
    };
    update(call, true, change).await
}

/// A change that depends on the record is made again if that has changed meanwhile.
async fn update(
    call: &Call<'_>,
    depends_on_record: bool,
    change: impl Fn(&QueueRecord) -> Result<Option<TopicAttributes>, SnsError>,
) -> Result<(), SnsError> {
    let mut record = Arc::clone(call.topic()?);
    let topic = record.descriptor.id;
    for _ in 0..ATTEMPTS {
        let Some(attributes) = change(&record)? else {
            return Ok(());
        };
        let command = UpdateTopic {
            topic,
            revision: depends_on_record.then_some(record.revision),
            attributes: to_metadata(&attributes),
        };
        let changed = call.delivery.update_topic(command).await;
        if !is_conflict(&changed) {
            return changed.map_err(|error| of_change(call, error));
        }
        call.refresh().await?;
        record = call
            .node
            .catalogue()
            .get(topic)
            .ok_or_else(|| SnsError::no_topic(call.action))?;
    }
    Err(AwsError::throttled().into())
}

pub(crate) async fn tag(call: &Call<'_>, tags: Tags) -> Result<(), SnsError> {
    let queue = call.topic()?.descriptor.id;
    check_tags(call.node, &tags, SnsError::invalid).await?;
    call.node
        .tag_queue(TagQueue { queue, tags })
        .await
        .map_err(|error| match error {
            ControlError::Refused(TagQueueError::NoSuchQueue(_)) => SnsError::no_topic(call.action),
            ControlError::Refused(TagQueueError::TooManyTags(_)) => tags::too_many(),
            ControlError::Unavailable(_) => unavailable(),
        })
}

pub(crate) async fn untag(call: &Call<'_>, keys: Vec<String>) -> Result<(), SnsError> {
    let (queue, keys) = (call.topic()?.descriptor.id, keys.into_iter().collect());
    call.node
        .untag_queue(UntagQueue { queue, keys })
        .await
        .map_err(|error| match error {
            ControlError::Refused(_) => SnsError::no_topic(call.action),
            ControlError::Unavailable(_) => unavailable(),
        })
}

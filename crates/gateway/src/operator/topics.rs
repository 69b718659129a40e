//! The admin operations on topics. They run the actions of SNS as the tenant's root, whatever a topic's policy says.

use hikyaku_admin_api::topics::{
    CreateTopic, DeleteTopic, DeliveryError, DescribeTopic, ListTopics, Publish, Published,
    ResourceArn, Subscribe, SubscriptionDescription, TopicDescription, TopicPage, TopicSummary,
    Unsubscribe, UpdateSubscription, UpdateTopic,
};
use hikyaku_metadata::{QueueRecord, SubscriptionRecord};
use hikyaku_queue::{SubscriptionId, SubscriptionStatus};
use hikyaku_sns::action::Action;
use hikyaku_sns::arn::{FIFO_SUFFIX, SubscriptionArn, TopicArn};
use hikyaku_sns::endpoint::Protocol;
use hikyaku_sns::error::{ErrorCode, SnsError};
use hikyaku_sns::request::{WireAttribute, WireMessage};
use hikyaku_sns::response::{end_page, page_start};
use hikyaku_sns::subscription_attributes::SubscriptionAttributes;
use hikyaku_sns::tags::{self, Tags};
use hikyaku_sqs::error::{ErrorCode as QueueErrorCode, SqsError};

use crate::services::sns::call::{Call, Resources};
use crate::services::sns::{publish, subscriptions, topics};
use crate::topics::queue_access::NamedQueue;
use crate::topics::records::{attributes_of, protocol_of, shown_endpoint, state_name};

/// The topics in one page.
const PAGE: usize = 1_000;

/// An error as the admin port returns it.
pub(super) fn to_admin_error(error: SnsError) -> SqsError {
    let code = match error.code {
        ErrorCode::NotFound | ErrorCode::ResourceNotFound => QueueErrorCode::ResourceNotFound,
        ErrorCode::InvalidState => QueueErrorCode::UnsupportedOperation,
        ErrorCode::Throttled => QueueErrorCode::RequestThrottled,
        ErrorCode::OverLimit
        | ErrorCode::TopicLimitExceeded
        | ErrorCode::SubscriptionLimitExceeded
        | ErrorCode::FilterPolicyLimitExceeded => QueueErrorCode::OverLimit,
        ErrorCode::Common(code) => code.into(),
        _ => QueueErrorCode::InvalidParameterValue,
    };
    SqsError::new(code, error.message)
}

/// Points the call at one of the tenant's topics, which need not exist.
async fn select_topic(call: &mut Call<'_>, action: Action, name: &str) -> Result<(), SnsError> {
    call.refresh().await?;
    call.action = action;
    call.granted = Some(Resources {
        topic: call.node.catalogue().topic(call.tenant.id, name),
        subscription: None,
    });
    Ok(())
}

/// Points the call at a subscription that the tenant has made or, to end it, at one to the tenant's topics.
async fn select_subscription(
    call: &mut Call<'_>,
    action: Action,
    arn: &str,
) -> Result<(), SnsError> {
    let id = SubscriptionId(SubscriptionArn::parse(arn, None)?.id);
    call.refresh().await?;
    let (catalogue, tenant) = (call.node.catalogue(), call.tenant.id);
    call.action = action;
    call.granted = catalogue.subscription(id).and_then(|subscription| {
        let topic = catalogue.get(subscription.key.topic)?;
        let is_own = subscription.owner == tenant
            || (topic.tenant == tenant && action == Action::Unsubscribe);
        is_own.then_some(Resources {
            topic: Some(topic),
            subscription: Some(subscription),
        })
    });
    Ok(())
}

fn checked(given: &Tags) -> Result<Tags, SnsError> {
    tags::parse(given.iter().map(|(key, value)| (&**key, &**value)))
}

pub(super) async fn list(request: ListTopics, call: Call<'_>) -> Result<TopicPage, SnsError> {
    let after = request.next_token.as_deref().map(page_start).transpose()?;
    call.refresh().await?;
    let catalogue = call.node.catalogue();
    let mut records = catalogue.topics(call.tenant.id, &request.prefix, after.as_deref(), PAGE + 1);
    let next_token = end_page(&mut records, PAGE, |it| call.topic_arn(it).name);
    let summaries = records.iter().filter_map(|record| {
        let (_, subscriptions) = catalogue.topic_with_subscriptions(record.descriptor.id)?;
        let arn = call.topic_arn(record);
        Some(TopicSummary {
            arn: arn.to_string(),
            name: arn.name,
            subscriptions: subscriptions.len() as u64,
        })
    });
    let topics = summaries.collect();
    Ok(TopicPage { topics, next_token })
}

pub(super) async fn describe(
    request: DescribeTopic,
    mut call: Call<'_>,
) -> Result<TopicDescription, SnsError> {
    select_topic(&mut call, Action::GetTopicAttributes, &request.name).await?;
    let (node, catalogue) = (call.node, call.node.catalogue());
    let found = catalogue.topic_with_subscriptions(call.topic()?.descriptor.id);
    let (topic, records) = found.ok_or_else(|| SnsError::no_topic(call.action))?;
    let buffer_of =
        |record: &SubscriptionRecord| catalogue.buffer_of(record).map(|it| it.descriptor.id);
    let buffers: Vec<_> = records.iter().filter_map(|it| buffer_of(it)).collect();
    let mut statistics = node.topic_statistics(&topic).await;
    let buffered = match buffers.is_empty() {
        true => None,
        false => Some(node.buffer_statistics(&buffers).await),
    };
    let arn = call.topic_arn(&topic);
    let subscriptions = records.iter().map(|record| {
        let mut description = describe_subscription(
            record,
            &arn,
            statistics.subscriptions.remove(&record.key.id),
        );
        let numbers = buffered
            .as_ref()
            .and_then(|it| it.queues.get(&buffer_of(record)?));
        description.backlog += numbers.map_or(0, |it| it.counts.visible + it.counts.in_flight);
        if let (Some(error), Some(fault)) = (
            &mut description.last_error,
            dead_letter_fault(&call, &topic, record),
        ) {
            error.message = format!(
                "{}; the dead-letter queue is unusable: {fault}",
                error.message
            );
        }
        description
    });
    let mut subscriptions: Vec<_> = subscriptions.collect();
    subscriptions.sort_by(|one, other| one.endpoint.cmp(&other.endpoint));
    Ok(TopicDescription {
        name: request.name,
        arn: arn.to_string(),
        attributes: attributes_of(&topic).without_defaults(&arn),
        tags: topic.tags.clone(),
        published: statistics.published,
        complete: statistics.is_complete && buffered.is_none_or(|it| it.is_complete),
        subscriptions,
    })
}

/// Why the dead-letter queue of a subscription would not take a message now, if it has one.
fn dead_letter_fault(
    call: &Call<'_>,
    topic: &QueueRecord,
    record: &SubscriptionRecord,
) -> Option<String> {
    SubscriptionAttributes(&record.attributes).dead_letter_queue()?;
    let Some(named) = NamedQueue::dead_letter(topic, record) else {
        return Some("a FIFO queue cannot take the messages of a standard topic".to_owned());
    };
    let queue = call
        .topics
        .queues
        .resolve(call.node, &named, &call.topic_arn(topic).to_string());
    queue.err().map(|it| it.to_string())
}

fn describe_subscription(
    record: &SubscriptionRecord,
    topic: &TopicArn,
    status: Option<SubscriptionStatus>,
) -> SubscriptionDescription {
    let (counts, backlog) = status
        .as_ref()
        .map(|it| (it.counts, it.waiting))
        .unwrap_or_default();
    SubscriptionDescription {
        arn: topic.subscription(record.key.id.0).to_string(),
        protocol: protocol_of(record).name().to_owned(),
        endpoint: shown_endpoint(record.endpoint.as_str()),
        state: state_name(record.state).to_owned(),
        attributes: SubscriptionAttributes(&record.attributes).without_defaults(),
        delivered: counts.delivered,
        filtered: counts.filtered,
        denied: counts.denied,
        failed: counts.failed,
        dead_lettered: counts.dead_lettered,
        backlog,
        last_error: status
            .and_then(|it| it.last_failure)
            .map(|(timestamp, failure)| DeliveryError {
                timestamp,
                message: failure.to_string(),
            }),
    }
}

pub(super) async fn create(
    mut request: CreateTopic,
    mut call: Call<'_>,
) -> Result<ResourceArn, SnsError> {
    if request.name.ends_with(FIFO_SUFFIX) {
        request
            .attributes
            .entry("FifoTopic".to_owned())
            .or_insert_with(|| "true".to_owned());
    }
    select_topic(&mut call, Action::CreateTopic, &request.name).await?;
    let arn = topics::create(
        &call,
        &request.name,
        request.attributes,
        checked(&request.tags)?,
    )
    .await?;
    Ok(ResourceArn {
        arn: arn.to_string(),
    })
}

pub(super) async fn update(request: UpdateTopic, mut call: Call<'_>) -> Result<(), SnsError> {
    select_topic(&mut call, Action::SetTopicAttributes, &request.name).await?;
    let mut after = call.topic()?.tags.clone();
    after.retain(|key, _| !request.remove_tags.contains(key));
    after.extend(request.tags.clone());
    checked(&after)?;
    if !request.attributes.is_empty() {
        topics::set_attributes(&call, request.attributes).await?;
    }
    if !request.remove_tags.is_empty() {
        topics::untag(&call, request.remove_tags).await?;
    }
    if !request.tags.is_empty() {
        topics::tag(&call, request.tags).await?;
    }
    Ok(())
}

pub(super) async fn delete(request: DeleteTopic, mut call: Call<'_>) -> Result<(), SnsError> {
    select_topic(&mut call, Action::DeleteTopic, &request.name).await?;
    call.topic()?;
    topics::delete(&call).await
}

pub(super) async fn subscribe(
    request: Subscribe,
    mut call: Call<'_>,
) -> Result<ResourceArn, SnsError> {
    select_topic(&mut call, Action::Subscribe, &request.topic).await?;
    let endpoint = match request.endpoint.contains(':') {
        true => request.endpoint,
        false => format!(
            "arn:aws:sqs:{}:{}:{}",
            call.region, call.tenant.account, request.endpoint
        ),
    };
    let protocol = Protocol::of_endpoint(&endpoint).name();
    let (arn, _) =
        subscriptions::subscribe(&call, protocol, &endpoint, &request.attributes).await?;
    Ok(ResourceArn {
        arn: arn.to_string(),
    })
}

pub(super) async fn update_subscription(
    request: UpdateSubscription,
    mut call: Call<'_>,
) -> Result<(), SnsError> {
    select_subscription(&mut call, Action::SetSubscriptionAttributes, &request.arn).await?;
    let changes = request.attributes.into_iter();
    let changes = changes.map(|(name, value)| (name, Some(value).filter(|it| !it.is_empty())));
    subscriptions::set_attributes(&call, &changes.collect()).await
}

pub(super) async fn unsubscribe(request: Unsubscribe, mut call: Call<'_>) -> Result<(), SnsError> {
    select_subscription(&mut call, Action::Unsubscribe, &request.arn).await?;
    call.subscription()?;
    subscriptions::remove(&call).await
}

pub(super) async fn publish(request: Publish, mut call: Call<'_>) -> Result<Published, SnsError> {
    select_topic(&mut call, Action::Publish, &request.topic).await?;
    let attributes = request
        .message_attributes
        .iter()
        .map(|(name, value)| WireAttribute {
            name,
            data_type: Some(&value.data_type),
            string_value: value.string_value.as_deref(),
            binary_value: value.binary_value.as_deref(),
        });
    let message = WireMessage {
        message: &request.message,
        subject: request.subject.as_deref(),
        message_group_id: request.message_group_id.as_deref(),
        message_deduplication_id: request.message_deduplication_id.as_deref(),
        attributes: attributes.collect(),
        ..WireMessage::default()
    };
    let published = publish::publish_one(&call.topic_arn(call.topic()?), &message, &call).await?;
    Ok(Published {
        message_id: published.message_id,
        sequence_number: published.sequence_number,
    })
}

//! Checks a publish against the storage limits of the tenants that will store it, and names a subscriber that is full.

use hikyaku_delivery::records::protocol_of;
use hikyaku_delivery::{Allowances, FanOut, FullSubscriber, cpu_bound};
use hikyaku_metadata::QueueRecord;
use hikyaku_sns::arn::TopicArn;
use hikyaku_sns::endpoint::Protocol;
use hikyaku_sns::error::{ErrorCode, SnsError};
use hikyaku_sns::message::Message;
use hikyaku_sns::publication::{Occasion, Publication};
use hikyaku_sns::redaction::redacted_subscription;
use hikyaku_sns::topic_attributes::ON_FULL_SUBSCRIBER;
use hikyaku_sqs::message::stored::MessageId;
use hikyaku_sqs::message::trace::counted_trace_bytes;

use super::call::Call;
use crate::limits::quotas::{self, QuotaExceeded};

/// The bytes that each message counts per subscriber until it is delivered, and the room for these copies.
pub(super) type Admitted<'a> = (Vec<usize>, Allowances<'a>);

/// Admits the copies of these messages for their receivers, or none. The routes of full subscribers are changed.
pub(super) async fn admit_copies<'a>(
    topic: &QueueRecord,
    topic_arn: &str,
    fan_out: &mut FanOut,
    messages: &[&Message<'_>],
    call: &Call<'a>,
) -> Result<Admitted<'a>, FullSubscriber> {
    // The client chooses both headers, and each message stores them.
    let header_bytes: usize = call
        .trace_header
        .into_iter()
        .chain([call.base_url])
        .map(counted_trace_bytes)
        .sum();
    let mut sizes: Vec<usize> = messages
        .iter()
        .map(|message| message.size_bytes + header_bytes)
        .collect();
    let mut allowances = call.delivery.allowances(&fan_out.receivers()).await;
    if allowances.is_unlimited() {
        return Ok((sizes, allowances));
    }
    let occasion = Occasion {
        topic_arn,
        base_url: call.base_url,
        timestamp_ms: call.node.clock().wall_ms(),
        trace_header: call.trace_header,
    };
    let unsigned = messages
        .iter()
        .map(|message| Publication::new(MessageId([0; 16]), message, occasion));
    let unsigned: Vec<_> = unsigned.collect();
    cpu_bound::run(sizes.iter().sum(), || {
        // A partition has one size for each message, and an archive must not be charged for envelopes.
        if topic.options().history_seconds.is_none() {
            for (position, size) in sizes.iter_mut().enumerate() {
                let (copies, delivered) =
                    fan_out.copies_of(position, &unsigned[position], topic.is_fifo());
                *size = (*size).max(delivered.checked_div(copies).unwrap_or(0) as usize);
            }
        }
        fan_out.admit(&mut allowances, (&unsigned, topic.is_fifo()), &sizes)
    })?;
    Ok((sizes, allowances))
}

/// Admits messages of these sizes for the topic's archive, if it has one. They count like sends of its owner.
pub(super) async fn admit_to_archive(
    topic: &QueueRecord,
    sizes: &[usize],
    call: &Call<'_>,
) -> Result<(), QuotaExceeded> {
    if topic.options().history_seconds.is_none() {
        return Ok(());
    }
    let total = std::iter::once(sizes.iter().sum::<usize>() as u64);
    quotas::admit_messages(call, topic.tenant, total)
        .await
        .into_iter()
        .collect()
}

/// The error for a publish that a subscriber has no room for.
pub(super) fn rejection(
    full: FullSubscriber,
    topic: &QueueRecord,
    arn: &TopicArn,
    call: &Call<'_>,
) -> SnsError {
    // The caller may only have the right to publish. A URL can hold a secret, and the ARN can be enough to unsubscribe.
    let record = call.node.catalogue().subscription(full.id);
    let mut subscriber = arn.subscription(full.id.0).to_string();
    if !record
        .as_ref()
        .is_some_and(|record| record.is_authenticated)
    {
        subscriber = redacted_subscription(&subscriber);
    }
    if let Some(record) = record
        .filter(|record| topic.tenant == call.tenant.id && protocol_of(record) == Protocol::Sqs)
    {
        subscriber = format!("{subscriber} ({})", record.endpoint.as_str());
    }
    let remedies = format!(
        "The backlog of the subscription {subscriber} is full. Consume its messages, shorten its history, raise any Hikyaku.MaxMessages or Hikyaku.MaxBytes of its queue or dead-letter queue, \
             give it a dead-letter queue with room, unsubscribe it, \
         or set {ON_FULL_SUBSCRIBER}=Skip on the topic."
    );
    match quotas::own_storage_exceeded(call, full, topic.tenant).map(SnsError::from) {
        Some(error) => SnsError::new(error.code, format!("{} {remedies}", error.message)),
        None => SnsError::new(ErrorCode::Throttled, remedies),
    }
}

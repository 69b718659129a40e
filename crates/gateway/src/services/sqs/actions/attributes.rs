//! Converts queue attributes between the SQS protocol and the metadata.
//!
//! Attributes that predate the extension block have fields of their own, and are mapped here by name. All others are
//! stored under the tag in their definition, as the string that the API returns, and need no code here.

use hikyaku_cluster::ControlError;
use hikyaku_metadata::{
    AttributeError, AttributeName, Attributes, Feature, FifoThroughputLimit, QueueRecord,
    RedriveTarget, SetAttributesError,
};
use hikyaku_queue::{DeduplicationScope, Extensions};
use hikyaku_sqs::error::{ErrorCode, SqsError};
use hikyaku_sqs::message::QueueFacts;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Name;
use hikyaku_sqs::queue_attributes::values::{
    PER_MESSAGE_GROUP, PER_QUEUE, SCOPE_MESSAGE_GROUP, SCOPE_QUEUE, Value,
};

use crate::services::sqs::errors;

/// Each kind of encryption replaces the other, so a change of one of these sets all of them.
const ENCRYPTION: [Name; 3] = [
    Name::KmsMasterKeyId,
    Name::KmsDataKeyReusePeriodSeconds,
    Name::SqsManagedSseEnabled,
];

/// The attributes to set in the metadata for a client's changes. `result` has the queue's attributes after them.
pub(crate) fn to_metadata(changes: &AttributeChanges, result: &QueueAttributes) -> Attributes {
    let encrypts = ENCRYPTION.into_iter().any(|name| changes.mentions(name));
    let is_set = |name| changes.mentions(name) || (encrypts && ENCRYPTION.contains(&name));
    let integer = |name| is_set(name).then(|| result.integer(name).unwrap_or(0));
    let boolean = |name| result.boolean(name).filter(|_| is_set(name));
    // An empty string removes the attribute.
    let string =
        |name| is_set(name).then(|| result.get(name).map(Value::to_string).unwrap_or_default());
    let target = result.redrive_policy().map(|policy| RedriveTarget {
        queue: policy.target().name.as_str().to_owned(),
        max_receive_count: policy.max_receive_count(),
    });
    Attributes {
        visibility_timeout_ms: integer(Name::VisibilityTimeout).map(to_ms),
        delay_ms: integer(Name::DelaySeconds).map(to_ms),
        retention_ms: integer(Name::MessageRetentionPeriod).map(to_ms),
        max_message_bytes: integer(Name::MaximumMessageSize),
        receive_wait_seconds: integer(Name::ReceiveMessageWaitTimeSeconds),
        content_based_deduplication: boolean(Name::ContentBasedDeduplication),
        deduplication_scope: string(Name::DeduplicationScope).map(|scope| match &*scope {
            SCOPE_MESSAGE_GROUP => DeduplicationScope::MessageGroup,
            _ => DeduplicationScope::Queue,
        }),
        fifo_throughput_limit: string(Name::FifoThroughputLimit).map(|limit| match &*limit {
            PER_MESSAGE_GROUP => FifoThroughputLimit::PerMessageGroupId,
            _ => FifoThroughputLimit::PerQueue,
        }),
        policy: string(Name::Policy),
        redrive_policy: string(Name::RedrivePolicy),
        redrive_allow_policy: string(Name::RedriveAllowPolicy),
        kms_master_key_id: string(Name::KmsMasterKeyId),
        kms_data_key_reuse_seconds: integer(Name::KmsDataKeyReusePeriodSeconds),
        sqs_managed_sse: boolean(Name::SqsManagedSseEnabled),
        redrive_target: is_set(Name::RedrivePolicy).then_some(target),
        spread_width: integer(Name::Spread),
        tagged: tagged(changes),
    }
}

/// Like [`to_metadata`], for an existing queue. It writes back no encryption attribute that was only read, which would
/// undo a concurrent change; the metadata replaces one kind of encryption by the other itself.
pub(crate) fn to_update(changes: &AttributeChanges, result: &QueueAttributes) -> Attributes {
    let mut update = to_metadata(changes, result);
    if !changes.mentions(Name::KmsMasterKeyId) {
        update.kms_master_key_id = None;
    }
    if !changes.mentions(Name::SqsManagedSseEnabled) {
        update.sqs_managed_sse = None;
    }
    let sets_period = match result.get(Name::KmsMasterKeyId) {
        Some(_) => changes.mentions(Name::KmsDataKeyReusePeriodSeconds),
        // Removing the key resets its period.
        None => update.kms_master_key_id.is_some() || update.sqs_managed_sse == Some(true),
    };
    if !sets_period {
        update.kms_data_key_reuse_seconds = None;
    }
    update
}

/// A default is stored as no field, so that older routers can still serve the queue.
fn tagged(changes: &AttributeChanges) -> Extensions {
    let mut tagged = Extensions::default();
    for (name, tag) in Name::tagged().filter(|(name, _)| changes.mentions(*name)) {
        let value = changes.values().get(name);
        let value = value.filter(|value| Some(*value) != Value::default_of(name).as_ref());
        let text = value.map(Value::to_string).unwrap_or_default();
        tagged.set(tag, Some(text.into_bytes()));
    }
    tagged
}

/// The attributes of a queue in the protocol's types.
pub(crate) fn of_record(record: &QueueRecord) -> QueueAttributes {
    QueueAttributes::from_stored(record.is_fifo(), |name| stored(record, name))
}

fn stored(record: &QueueRecord, name: Name) -> Option<Value> {
    let (descriptor, settings) = (&record.descriptor, &record.settings);
    let seconds = |ms| Some(Value::Integer(to_seconds(ms)));
    let string = |text: &str| (!text.is_empty()).then(|| Value::String(text.to_owned()));
    match name {
        Name::VisibilityTimeout => seconds(descriptor.visibility_timeout_ms),
        Name::DelaySeconds => seconds(descriptor.delay_ms),
        Name::MessageRetentionPeriod => seconds(descriptor.retention_ms),
        Name::MaximumMessageSize => Some(Value::Integer(settings.max_message_bytes)),
        Name::ReceiveMessageWaitTimeSeconds => Some(Value::Integer(settings.receive_wait_seconds)),
        Name::ContentBasedDeduplication => {
            Some(Value::Boolean(settings.content_based_deduplication))
        }
        Name::DeduplicationScope => string(match settings.deduplication_scope {
            DeduplicationScope::Queue => SCOPE_QUEUE,
            DeduplicationScope::MessageGroup => SCOPE_MESSAGE_GROUP,
        }),
        Name::FifoThroughputLimit => string(match settings.fifo_throughput_limit {
            FifoThroughputLimit::PerQueue => PER_QUEUE,
            FifoThroughputLimit::PerMessageGroupId => PER_MESSAGE_GROUP,
        }),
        Name::Policy => string(&settings.policy),
        Name::RedrivePolicy => parse_stored(name, &settings.redrive_policy),
        Name::RedriveAllowPolicy => parse_stored(name, &settings.redrive_allow_policy),
        Name::KmsMasterKeyId => string(&settings.kms_master_key_id),
        Name::KmsDataKeyReusePeriodSeconds => {
            Some(Value::Integer(settings.kms_data_key_reuse_seconds))
        }
        Name::SqsManagedSseEnabled => Some(Value::Boolean(settings.sqs_managed_sse)),
        Name::Spread => {
            (settings.spread_width > 0).then_some(Value::Integer(settings.spread_width))
        }
        _ => {
            let bytes = descriptor.extensions.get(name.definition().tag?)?;
            parse_stored(name, &String::from_utf8_lossy(bytes))
        }
    }
}

fn parse_stored(name: Name, text: &str) -> Option<Value> {
    Value::parse(name, text).unwrap_or_else(|error| {
        let attribute = name.as_str();
        tracing::error!(attribute, %error, "failed to parse a stored queue attribute; ignoring it");
        None
    })
}

/// The attributes of a queue that messages for it are checked with.
pub(crate) fn facts_of(record: &QueueRecord) -> QueueFacts {
    QueueFacts {
        maximum_message_size: record.settings.max_message_bytes,
        fifo: record.is_fifo(),
        content_based_deduplication: record.settings.content_based_deduplication,
        retention_seconds: to_seconds(record.descriptor.retention_ms),
        options: record.options(),
    }
}

/// The SQS error for a change of attributes that failed.
pub(crate) fn of_change(error: ControlError<SetAttributesError>) -> SqsError {
    match error {
        ControlError::Refused(SetAttributesError::NoSuchQueue(_)) => {
            SqsError::queue_does_not_exist()
        }
        ControlError::Refused(SetAttributesError::Attributes(error)) => refusal(error),
        ControlError::Unavailable(unavailable) => errors::of_control(unavailable),
    }
}

/// The SQS error for attributes that the metadata refused.
pub(crate) fn refusal(error: AttributeError) -> SqsError {
    match error {
        AttributeError::FifoOnly(name) => SqsError::attribute_is_for_fifo(&name.to_string()),
        AttributeError::StandardOnly(AttributeName::Spread) => {
            refusal(AttributeError::RequiresLevel(Feature::FifoHandover.level()))
        }
        AttributeError::KeepsWidth(reason) => SqsError::invalid_option_value(
            Name::Spread.as_str(),
            &format!("the queue keeps its width, because {reason}"),
        ),
        AttributeError::StandardOnly(name) => {
            SqsError::attribute_is_for_standard(&name.to_string())
        }
        AttributeError::TwoEncryptions => SqsError::two_encryptions(),
        AttributeError::ThroughputLimitNeedsMessageGroupScope => {
            SqsError::throughput_limit_needs_message_group_scope()
        }
        AttributeError::GroupLimitWithPriorities
        | AttributeError::FlowControlWithSpread
        | AttributeError::DebounceWithDeduplication
        | AttributeError::QueueLimitOnSpreadFifo => SqsError::new(
            ErrorCode::InvalidAttributeValue,
            format!("Invalid combination of attributes. Reason: {error}."),
        ),
        AttributeError::RequiresLevel(level) => SqsError::new(
            ErrorCode::UnsupportedOperation,
            format!(
                "An attribute in the request requires format level {level}. Upgrade all nodes, then run \
                 `hikyaku cluster finalize`."
            ),
        ),
    }
}

/// Seconds as milliseconds.
pub(crate) fn to_ms(seconds: u32) -> u64 {
    u64::from(seconds) * 1_000
}

fn to_seconds(ms: u64) -> u32 {
    u32::try_from(ms / 1_000).expect("durations of queues are at most 14 days")
}

#[cfg(test)]
mod tests;

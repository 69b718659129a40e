//! The limits on subscriptions.

use super::error::TopicError;
use crate::record::limits::Limit;
use crate::record::queue::QueueRecord;
use crate::record::subscription::SubscriptionRecord;
use crate::state::ClusterState;
use crate::state::subscription_index::Totals;

/// The subscriptions of a standard topic. A publish names all of them in one log entry.
const PER_TOPIC: u64 = 5_000;

/// Those of a FIFO topic, or one for large messages, as at AWS.
const PER_SMALL_TOPIC: u64 = 100;

/// Those of a tenant, and per unit of its limit on queues.
const PER_TENANT: u64 = 100_000;
const PER_ALLOWED_QUEUE: u64 = 10;

/// Filter policies, as at AWS.
const FILTERS_PER_TOPIC: u32 = 200;
const FILTERS_PER_TENANT: u32 = 10_000;

/// The texts of a tenant's subscriptions, in bytes. Every process holds them in memory.
const BYTES_PER_TENANT: u32 = 32 << 20;

/// A topic whose maximum message size is above this is one for large messages.
const DEFAULT_MESSAGE_BYTES: u32 = 256 << 10;

/// Checks that a topic with these subscriptions may have this maximum message size.
pub(super) fn check_message_size(
    bytes: u32,
    subscriptions: usize,
    urls: usize,
) -> Result<(), TopicError> {
    match bytes > DEFAULT_MESSAGE_BYTES && (urls > 0 || subscriptions as u64 > PER_SMALL_TOPIC) {
        true => Err(TopicError::LargeMessages),
        false => Ok(()),
    }
}

/// Checks that there is room for a new or changed subscription. `queue_limit` is that of the configuration.
pub(super) fn check(
    state: &ClusterState,
    topic: &QueueRecord,
    record: &SubscriptionRecord,
    queue_limit: Option<u64>,
) -> Result<(), TopicError> {
    let of_topic = state.subscription_index.of_topic(record.key.topic);
    let of_tenant = state.subscription_index.of_tenant(record.owner);
    let before = state.records.subscriptions.get(&record.key).map(Totals::of);
    let after = Totals::of(record);
    if before.is_none() {
        let own_limit = state.records.limits_of(record.owner).get(Limit::Queues);
        let by_queues = own_limit.into_iter().chain(queue_limit);
        let by_queues = by_queues.map(|it| it.saturating_mul(PER_ALLOWED_QUEUE));
        let per_topic = if topic.is_fifo() {
            PER_SMALL_TOPIC
        } else {
            PER_TOPIC
        };
        for (totals, limit) in [
            (of_topic, per_topic),
            (of_tenant, by_queues.fold(PER_TENANT, u64::min)),
        ] {
            if totals.subscriptions as u64 >= limit {
                return Err(TopicError::TooManySubscriptions { limit });
            }
        }
        check_message_size(
            topic.settings.max_message_bytes,
            of_topic.subscriptions + 1,
            after.urls,
        )?;
    }
    let before = before.unwrap_or_default();
    for (totals, limit) in [
        (of_topic, FILTERS_PER_TOPIC),
        (of_tenant, FILTERS_PER_TENANT),
    ] {
        if after.filters > before.filters && totals.filters >= limit as usize {
            return Err(TopicError::TooManyFilters { limit });
        }
    }
    let limit = BYTES_PER_TENANT;
    match of_tenant.text_bytes - before.text_bytes + after.text_bytes > limit as usize {
        true => Err(TopicError::TooManyBytes { limit }),
        false => Ok(()),
    }
}

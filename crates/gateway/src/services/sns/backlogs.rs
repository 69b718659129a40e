//! Warns of the messages that are discarded with HTTP subscriptions, since the responses of SNS have no room for that.

use std::sync::Arc;

use hikyaku_metadata::{Endpoint, SubscriptionRecord, SubscriptionState};

use super::call::Call;

/// The messages that are buffered for the endpoints of these subscriptions; `None` if all buffers are known to be empty.
pub(super) async fn count(call: &Call<'_>, records: &[Arc<SubscriptionRecord>]) -> Option<u64> {
    let mut buffers = Vec::new();
    for record in records {
        if matches!(record.endpoint, Endpoint::Url(_))
            && record.state == SubscriptionState::Confirmed
            && let Some(buffer) = call.node.catalogue().buffer_of(record)
        {
            buffers.push(buffer.descriptor.id);
        }
    }
    if buffers.is_empty() {
        return None;
    }
    let numbers = Box::pin(call.delivery.buffer_statistics(&buffers)).await;
    let messages: u64 = numbers
        .queues
        .values()
        .map(|buffer| buffer.counts.visible + buffer.counts.in_flight)
        .sum();
    (messages > 0 || !numbers.is_complete()).then_some(messages)
}

/// Logs what [`count`] found before the subscriptions to the call's topic were removed.
pub(super) fn warn_of_discarded(call: &Call<'_>, backlog: Option<u64>) {
    if let Some(at_least) = backlog
        && let Ok(topic) = call.topic()
        && call.delivery.log_limit.allows(topic.tenant)
    {
        tracing::warn!(tenant = %topic.tenant, topic = topic.own_name(), at_least, "discarded the undelivered messages of removed HTTP subscriptions");
    }
}

//! `GetQueueAttributes`: the current attributes of a queue and its numbers of messages.

use hikyaku_delivery::routing::skipped;
use hikyaku_queue::QueueId;
use hikyaku_sqs::actions::get_queue_attributes::{GetQueueAttributes, GetQueueAttributesResponse};
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::description::{MessageCounts, QueueDescription, Traffic};
use hikyaku_sqs::queue_attributes::table::QueueAttributeName;

use crate::services::sqs::actions::attributes;
use crate::services::sqs::call::Call;
use crate::services::sqs::errors;

/// The attributes whose JSON names resources.
const DOCUMENTS_WITH_ARNS: [QueueAttributeName; 3] = [
    QueueAttributeName::Policy,
    QueueAttributeName::RedrivePolicy,
    QueueAttributeName::RedriveAllowPolicy,
];

pub(super) async fn run(
    request: GetQueueAttributes<'_>,
    call: &Call<'_>,
) -> Result<Vec<u8>, SqsError> {
    let queue = call.read_queue(&request.queue).await?;
    let selection = request.check()?;
    let counts = if selection.wants_counts() {
        let counts = call.node.counts(&queue).await.map_err(errors::of_call)?;
        MessageCounts {
            visible: counts.visible,
            not_visible: counts.in_flight,
            delayed: counts.delayed,
            held: counts.held,
        }
    } else {
        MessageCounts::default()
    };
    let traffic = if selection.wants_traffic() {
        traffic_of(queue.descriptor.id, call).await?
    } else {
        Traffic::default()
    };
    let skipped = match selection.wants_skipped() {
        true => Box::pin(skipped::for_queue(call.delivery, &queue))
            .await
            .ok_or_else(SqsError::service_unavailable)?,
        false => 0,
    };
    let description = QueueDescription {
        attributes: &attributes::of_record(&queue),
        arn: &call.arn_of(&queue),
        created_seconds: queue.created_at_ms / 1_000,
        last_modified_seconds: queue.modified_at_ms / 1_000,
        counts,
        traffic,
        skipped,
    };
    let mut attributes = selection.of(&description);
    for (name, value) in &mut attributes {
        if DOCUMENTS_WITH_ARNS.contains(name) {
            *value = call.document_in_shown_region(value);
        }
    }
    let reports_encryption = attributes
        .iter()
        .any(|(name, value)| *name == QueueAttributeName::SqsManagedSseEnabled && value == "true");
    if reports_encryption {
        call.warn_if_encryption_is_only_reported(queue.tenant);
    }
    Ok(call.answer(&GetQueueAttributesResponse { attributes }))
}

/// Fails while the leader of one of its partitions does not respond: an autoscaler would take zeros for an idle queue.
async fn traffic_of(queue: QueueId, call: &Call<'_>) -> Result<Traffic, SqsError> {
    let mut all = call.node.numbers_of_queues(&[queue]).await;
    if !all.is_complete() {
        return Err(SqsError::service_unavailable());
    }
    let numbers = all.queues.remove(&queue).unwrap_or_default();
    Ok(Traffic {
        oldest_age_seconds: numbers.oldest_ms / 1_000,
        sent_per_second: numbers.rates.sent,
        deleted_per_second: numbers.rates.deleted,
    })
}

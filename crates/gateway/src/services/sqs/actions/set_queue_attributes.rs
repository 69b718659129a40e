//! `SetQueueAttributes`: changes attributes of a queue, all or none.

use hikyaku_metadata::{Feature, QueueRecord, SetAttributes};
use hikyaku_sqs::actions::set_queue_attributes::SetQueueAttributes;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName;
use hikyaku_sqs::queue_attributes::values::SCOPE_QUEUE;
use hikyaku_sqs::queue_attributes::{QueueAttributes, option_tags};

use crate::services::sqs::actions::{attributes, dead_letter_target, queue_options, queue_policy};
use crate::services::sqs::call::{Call, NO_OUTPUT};

pub(super) async fn run(
    request: SetQueueAttributes<'_>,
    call: &Call<'_>,
) -> Result<Vec<u8>, SqsError> {
    let queue = call.read_queue(&request.queue).await?;
    let changes = request.changes()?;
    let current = attributes::of_record(&queue);
    let changed = current.with(&changes)?;
    queue_policy::check(call, &changes, Some(&queue.settings.policy))?;
    dead_letter_target::check(call, &request.queue.name, &changes, Some(&current)).await?;
    queue_policy::warn_if_unprotected(call, &call.arn_of(&queue), &changes);
    if changes.mentions_option() && queue_options::tags_apply(call, &queue).await? {
        let edited = queue_options::edit(call, &request.queue, |current, tags| {
            option_tags::check_controlled(&changes, current, tags)?;
            Ok(changes.clone())
        });
        let output = edited.await?;
        warn_if_scope_changes(call, &queue, &current, &changed);
        return Ok(output);
    }
    let change = SetAttributes {
        queue: queue.descriptor.id,
        attributes: attributes::to_update(&changes, &changed),
    };
    let stored = call.node.set_attributes(change).await;
    stored.map_err(attributes::of_change)?;
    queue_options::warn_if_history_shrinks(&queue, &changed);
    warn_if_scope_changes(call, &queue, &current, &changed);
    Ok(NO_OUTPUT)
}

/// AWS accepts the change too, and the response has no room for a warning.
fn warn_if_scope_changes(
    call: &Call<'_>,
    record: &QueueRecord,
    current: &QueueAttributes,
    changed: &QueueAttributes,
) {
    let name = QueueAttributeName::DeduplicationScope;
    let (tenant, queue, scope) = (record.tenant, record.name.as_str(), changed.string(name));
    let keeps_ids = call
        .node
        .catalogue()
        .formats()
        .supports(Feature::FifoHandover);
    if keeps_ids || scope == current.string(name) || !call.delivery.log_limit.allows(tenant) {
        return;
    }
    tracing::warn!(%tenant, queue, "a new DeduplicationScope forgets the deduplication ids, so retries of earlier sends are accepted as new");
    if scope == Some(SCOPE_QUEUE) && record.descriptor.spread.len() > 1 {
        tracing::warn!(%tenant, queue, "the queue has several partitions and deduplicates only within each until `hikyaku cluster finalize`");
    }
}

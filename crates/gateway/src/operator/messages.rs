//! The operations that read, delete or release selected messages where they are.

use hikyaku_admin_api::operations::{
    PeekMessages, PeekedMessages, ReleaseMessages, ReleasedMessages, RemoveMessages,
    RemovedMessages,
};
use hikyaku_sqs::error::SqsError;

use super::call::Call;
use super::error::of_operation;
use super::selection::{Match, batches, select, select_in_outboxes};

pub(super) async fn peek(
    request: PeekMessages,
    call: &Call<'_>,
) -> Result<PeekedMessages, SqsError> {
    let mut selected = select(&request.0, call).await?;
    let in_outboxes = select_in_outboxes(&request.0, &selected, call).await?;
    selected.messages.extend(in_outboxes);
    Ok(PeekedMessages {
        messages: selected.messages.into_iter().map(|it| it.message).collect(),
        progress: selected.progress,
    })
}

pub(super) async fn remove(
    request: RemoveMessages,
    call: &Call<'_>,
) -> Result<RemovedMessages, SqsError> {
    if request.0.message_ids.is_empty() {
        return Err(SqsError::missing_parameter("MessageIds"));
    }
    let selected = select(&request.0, call).await?;
    let mut removed = Vec::new();
    for found in select_in_outboxes(&request.0, &selected, call).await? {
        let removal = call.node.remove_outbox_head(
            &selected.queue,
            found.peeked.partition,
            found.peeked.place,
        );
        removal.await.map_err(of_operation)?;
        removed.push(found.id());
    }
    let (slots, stored): (Vec<Match>, Vec<Match>) = selected
        .messages
        .into_iter()
        .partition(|found| found.peeked.is_removed());
    // Only the slot of such a message remains, and a release frees it.
    for (partition, batch) in batches(&slots) {
        let deliveries: Vec<_> = batch
            .iter()
            .map(|slot| (slot.peeked.place.name, slot.peeked.receive_number))
            .collect();
        let release = call
            .node
            .release_messages(&selected.queue, partition, &deliveries);
        let results = batch.into_iter().zip(release.await.map_err(of_operation)?);
        let freed = results.filter(|(_, is_freed)| *is_freed);
        removed.extend(freed.map(|(slot, _)| slot.id()));
    }
    for (partition, batch) in batches(&stored) {
        let chosen = batch.iter().map(|it| it.chosen()).collect();
        let removal = call
            .node
            .remove_messages(&selected.queue, partition, chosen);
        let results = batch.into_iter().zip(removal.await.map_err(of_operation)?);
        let found = results.filter(|(_, was_found)| *was_found);
        removed.extend(found.map(|(it, _)| it.id()));
    }
    Ok(RemovedMessages {
        removed,
        progress: selected.progress,
    })
}

/// Why a message that was found in flight is not released.
const DELIVERY_ENDED: &str = "it was received again, or its delivery has already ended";

pub(super) async fn release(
    mut request: ReleaseMessages,
    call: &Call<'_>,
) -> Result<ReleasedMessages, SqsError> {
    let (ids, numbers) = (&request.selection.message_ids, &request.receive_numbers);
    if ids.is_empty() {
        return Err(SqsError::missing_parameter("MessageIds"));
    }
    if !ids.iter().all(|id| numbers.contains_key(id)) {
        let reason = "It must have an entry for each of MessageIds";
        return Err(SqsError::invalid_value_for("ReceiveNumbers", reason));
    }
    request.selection.in_flight = true;
    let selected = select(&request.selection, call).await?;
    let delivery = |it: &&Match| (it.peeked.place.name, numbers[&it.message.message_id]);
    let (mut released, mut left) = (Vec::new(), Vec::new());
    for (partition, batch) in batches(&selected.messages) {
        let deliveries: Vec<_> = batch.iter().map(delivery).collect();
        let results = call
            .node
            .release_messages(&selected.queue, partition, &deliveries);
        for (message, is_released) in batch.iter().zip(results.await.map_err(of_operation)?) {
            match is_released {
                true => released.push(message.id()),
                false => left.push(message.skipped(DELIVERY_ENDED.to_owned())),
            }
        }
    }
    Ok(ReleasedMessages {
        released,
        left,
        progress: selected.progress,
    })
}

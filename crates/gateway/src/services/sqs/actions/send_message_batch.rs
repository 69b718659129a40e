//! `SendMessageBatch`: sends several messages to a queue, those of one message group in their order.

use std::collections::BTreeMap;

use hikyaku_cluster::{RequestClass, SendFailure};
use hikyaku_sqs::actions::send_message_batch::{
    SendMessageBatch, SendMessageBatchResponse, SendMessageBatchSuccess,
};
use hikyaku_sqs::batch::BatchEntry;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::message::CheckedMessage;
use hikyaku_sqs::message::stored::MessageId;

use super::send_message::{count_sent, outgoing, refusal};
use crate::limits::quotas::QuotaExceeded;
use crate::services::sqs::actions::attributes::facts_of;
use crate::services::sqs::actions::batch_weight::count_batch;
use crate::services::sqs::actions::storage_quota::{self, size_bytes};
use crate::services::sqs::call::Call;
use crate::services::sqs::errors;

pub(super) async fn run(
    request: SendMessageBatch<'_>,
    call: &Call<'_>,
) -> Result<Vec<u8>, SqsError> {
    let queue = call.find_queue(&request.queue).await?;
    let mut entries = request.check(facts_of(&queue))?;
    count_batch(call, &queue, RequestClass::Send, entries.len());
    let room = storage_quota::admit(call, &queue, &valid(&entries)).await;
    refuse(&mut entries, room, queue.is_fifo());
    let valid = valid(&entries);
    let messages = if queue.is_fifo() && queue.descriptor.spread.len() > 1 {
        // They go to different partitions, and one that is slow must not hold the memory of all.
        let each = valid.chunks(1).flat_map(|one| outgoing(one, &queue, call));
        each.collect()
    } else {
        outgoing(&valid, &queue, call)
    };
    let results = call.node.send(&queue, messages).await;
    if let Some(whole) = errors::of_sends(&results) {
        return Err(whole);
    }
    let mut results = results.into_iter();
    let mut response = SendMessageBatchResponse::with_capacity(entries.len());
    let mut accepted = Vec::with_capacity(entries.len());
    for entry in entries {
        let id = entry.id;
        let outcome = entry.checked.and_then(|message| {
            match results.next().expect("one result per message") {
                Ok(sent) => {
                    accepted.push((size_bytes(&message), sent));
                    Ok(SendMessageBatchSuccess::new(
                        id,
                        MessageId(sent.id.0),
                        message.digests(),
                        sent.sequence,
                    ))
                }
                Err(SendFailure::Refused(error)) => {
                    storage_quota::release(call, &queue, &message);
                    Err(errors::of_entry(refusal(&message, &queue, error)))
                }
                Err(SendFailure::Call(error)) => Err(errors::of_entry_call(error)),
            }
        });
        response.push(id, outcome);
    }
    count_sent(&accepted, &queue, call);
    call.count_failed_entries(&response.failed);
    Ok(call.answer(&response))
}

type Entry<'a> = BatchEntry<'a, CheckedMessage<'a>>;

/// The messages of the valid entries.
fn valid<'a>(entries: &'a [Entry<'_>]) -> Vec<&'a CheckedMessage<'a>> {
    let valid = entries.iter().map(|entry| entry.checked.as_ref());
    valid.flatten().collect()
}

/// Rejects the valid entries whose messages exceed the storage quota, and on a FIFO queue the rest of their groups.
fn refuse(entries: &mut [Entry<'_>], room: Vec<Result<(), QuotaExceeded>>, is_fifo: bool) {
    let mut failed_groups = BTreeMap::new();
    let valid = entries.iter_mut().filter(|entry| entry.checked.is_ok());
    for (entry, room) in valid.zip(room) {
        let group = entry
            .checked
            .as_ref()
            .ok()
            .filter(|_| is_fifo)
            .and_then(|message| message.message_group.as_ref());
        let group = group.map(|group| group.as_str());
        let earlier = group.and_then(|group| failed_groups.get(group)).copied();
        if let Some(full) = room.err().or(earlier) {
            failed_groups.extend(group.map(|group| (group.to_owned(), full)));
            entry.checked = Err(full.into());
        }
    }
}

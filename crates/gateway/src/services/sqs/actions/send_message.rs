//! `SendMessage`: sends a message to a queue.

use bytes::Bytes;
use hikyaku_cluster::{Outgoing, SendFailure, draw_uuids};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{self as queue, LengthBound, SendError, Sent};
use hikyaku_sqs::actions::send_message::{SendMessage, SendMessageResponse};
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::message::CheckedMessage;
use hikyaku_sqs::message::stored::MessageId;
use smallvec::SmallVec;

use crate::services::sqs::actions::attributes::{facts_of, to_ms};
use crate::services::sqs::actions::storage_quota::{self, size_bytes};
use crate::services::sqs::call::Call;
use crate::services::sqs::errors;

pub(super) async fn run(request: SendMessage<'_>, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    let queue = call.find_queue(&request.queue).await?;
    let message = request.check(facts_of(&queue))?;
    for room in storage_quota::admit(call, &queue, &[&message]).await {
        room?;
    }
    let messages = outgoing(&[&message], &queue, call);
    let mut sent = call.node.send(&queue, messages).await;
    match sent.pop().expect("one result per message") {
        Ok(sent) => {
            count_sent(&[(size_bytes(&message), sent)], &queue, call);
            // For a duplicate, id and sequence number are those of the first send. There is no recorded answer of
            // AWS with a sequence number for this case.
            let id = MessageId(sent.id.0);
            let response = SendMessageResponse::new(id, message.digests(), sent.sequence);
            Ok(call.answer(&response))
        }
        Err(SendFailure::Refused(error)) => {
            storage_quota::release(call, &queue, &message);
            Err(refusal(&message, &queue, error))
        }
        Err(SendFailure::Call(error)) => Err(errors::of_call(error)),
    }
}

/// The messages in the cluster's form, with new ids. Their bodies share one allocation.
pub(super) fn outgoing(
    messages: &[&CheckedMessage<'_>],
    queue: &QueueRecord,
    call: &Call<'_>,
) -> Vec<Outgoing> {
    let sender_id = call.tenant.principal.id();
    let ids = draw_uuids(call.node.entropy(), messages.len());
    let stored = messages.iter().zip(ids).map(|(message, id)| {
        let body_bytes = message.body.as_str().len();
        let prefix = call
            .node
            .digest_prefix(body_bytes, || message.md5_of_body().0);
        let stored = message.to_stored(MessageId(id), sender_id);
        (prefix.len() + stored.encoded_len(), prefix, stored)
    });
    let stored: SmallVec<_, 1> = stored.collect();
    let mut bodies = Vec::with_capacity(stored.iter().map(|(bytes, ..)| bytes).sum());
    for (_, prefix, stored) in &stored {
        bodies.extend_from_slice(prefix);
        bodies = stored.encode_after(bodies);
    }
    let mut bodies = Bytes::from(bodies);
    let outgoing = messages
        .iter()
        .zip(&stored)
        .map(|(message, (bytes, _, stored))| {
            let stored_bytes = storage_quota::stored_bytes(call, queue, message);
            Outgoing {
                id: queue::MessageId(stored.id.0),
                body: bodies.split_to(*bytes),
                size_bytes: u32::try_from(stored_bytes).expect("a message is at most a few MiB"),
                delay_ms: message.delay.map(|delay| to_ms(delay.seconds())),
                message_group: stored.message_group.as_deref().map(str::to_owned),
                deduplication_id: stored.deduplication_id.as_deref().map(str::to_owned),
                options: message.options,
            }
        });
    outgoing.collect()
}

/// Counts the accepted messages of a request, each given with its size, for metrics and usage.
pub(super) fn count_sent(accepted: &[(usize, Sent)], queue: &QueueRecord, call: &Call<'_>) {
    call.metrics.messages.sent(queue, accepted);
    call.tally
        .sent_all(accepted.iter().map(|(bytes, _)| *bytes));
}

/// The SQS error for a message that the partition refused. The same rules were checked here, but the partition's copy of
/// the queue's descriptor may be another version.
pub(super) fn refusal(
    message: &CheckedMessage<'_>,
    queue: &QueueRecord,
    error: SendError,
) -> SqsError {
    match error {
        SendError::NoMessageGroup => SqsError::missing_parameter("MessageGroupId"),
        SendError::NoDeduplicationId => SqsError::missing_deduplication_id(),
        SendError::TooManyGroups => SqsError::too_many_message_groups(),
        SendError::EarlierMessageFailed => SqsError::earlier_entry_failed(),
        SendError::QueueFull(bound) => SqsError::queue_full(&describe_limit(queue, bound)),
        SendError::DelayOnFifo => {
            SqsError::delay_on_fifo(message.delay.map_or(0, |delay| delay.seconds()))
        }
    }
}

/// The name and the value of a length limit. This node's copy of the queue may not have the value yet.
fn describe_limit(queue: &QueueRecord, bound: LengthBound) -> String {
    match (
        queue.options().length.get(bound),
        queue.descriptor.spread.len(),
    ) {
        (None, _) => bound.to_string(),
        (Some(value), 1) => format!("{bound} = {value}"),
        (Some(value), width) => format!("{bound} = {value}, divided among {width} partitions"),
    }
}

//! `SendMessage`: sends a message to a queue.

use hikyaku_cluster::{Outgoing, SendFailure, draw_uuid};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{self as queue, SendError};
use hikyaku_sqs::actions::send_message::{SendMessage, SendMessageResponse};
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::message::CheckedMessage;
use hikyaku_sqs::message::stored::MessageId;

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
    let id = draw_uuid(call.node.entropy());
    let messages = vec![outgoing(&message, id, &queue, call)];
    let mut sent = call.node.send(&queue, messages).await;
    match sent.pop().expect("one result per message") {
        Ok(sent) => {
            let messages = &call.metrics.messages;
            messages.sent(&queue, size_bytes(&message), &sent);
            call.tally.sent(size_bytes(&message));
            // For a duplicate, id and sequence number are those of the first send. There is no recorded answer of
            // AWS with a sequence number for this case.
            let id = MessageId(sent.id.0);
            let response = SendMessageResponse::new(id, message.digests(), sent.sequence);
            Ok(call.answer(&response))
        }
        Err(SendFailure::Refused(error)) => Err(refusal(&message, error)),
        Err(SendFailure::Call(error)) => Err(errors::of_call(error)),
    }
}

/// The message in the cluster's form.
pub(super) fn outgoing(
    message: &CheckedMessage<'_>,
    id: [u8; 16],
    queue: &QueueRecord,
    call: &Call<'_>,
) -> Outgoing {
    let stored_bytes = storage_quota::stored_bytes(call, queue, message);
    let sender_id = call.tenant.principal.id();
    let message_group = message.message_group.as_ref();
    let deduplication_id = message.deduplication_id.as_ref();
    let body_bytes = message.body.as_str().len();
    let prefix = call
        .node
        .digest_prefix(body_bytes, || message.md5_of_body().0);
    Outgoing {
        id: queue::MessageId(id),
        body: message
            .to_stored(MessageId(id), sender_id)
            .encode_after(prefix)
            .into(),
        size_bytes: u32::try_from(stored_bytes).expect("a message is at most a few MiB"),
        delay_ms: message.delay.map(|delay| to_ms(delay.seconds())),
        message_group: message_group.map(|group| group.as_str().to_owned()),
        deduplication_id: deduplication_id.map(|id| id.as_str().to_owned()),
        options: message.options,
    }
}

/// The SQS error for a message that the partition refused. The same rules were checked here, but the partition's copy of
/// the queue's descriptor may be another version.
pub(super) fn refusal(message: &CheckedMessage<'_>, error: SendError) -> SqsError {
    match error {
        SendError::NoMessageGroup => SqsError::missing_parameter("MessageGroupId"),
        SendError::NoDeduplicationId => SqsError::missing_deduplication_id(),
        SendError::TooManyGroups => SqsError::too_many_message_groups(),
        SendError::EarlierMessageFailed => SqsError::earlier_entry_failed(),
        SendError::DelayOnFifo => {
            SqsError::delay_on_fifo(message.delay.map_or(0, |delay| delay.seconds()))
        }
    }
}

//! `ReceiveMessage`: receives messages, and may wait for the first.
//!
//! When the server stops or the connection is evicted, a waiting poll returns without messages. Any that the cluster hands
//! to it at that moment return to their queue without a higher receive count; unless that is confirmed, the poll fails.

use std::time::Duration;

use hikyaku_cluster::{
    Consumer, GuardedMessages, ReceiveError, ReceiveRequest, Received, RequestClass,
};
use hikyaku_delivery::cpu_bound;
use hikyaku_metadata::QueueRecord;
use hikyaku_sns::policy::SERVICE_PRINCIPAL;
use hikyaku_sqs::actions::receive_message::{
    CheckedReceive, Delivery, ReceiveMessage, ReceiveMessageResponse, ReceivedMessage,
};
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::message::md5::Md5Hex;
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};
use hikyaku_sqs::queue_name::QueueName;
use smallvec::SmallVec;

use crate::limits::tenant_limits::admit_long_poll;
use crate::services::sqs::actions::attributes::{facts_of, to_ms};
use crate::services::sqs::actions::batch_weight::count_batch;
use crate::services::sqs::call::Call;
use crate::services::sqs::errors;

/// What a message usually adds to a response besides its body: ids, a receipt handle and a few attributes.
const MESSAGE_MEMBERS_BYTES: usize = 512;

pub(super) async fn run(request: ReceiveMessage<'_>, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    let queue = call.find_queue(&request.queue).await?;
    let receive = request.check(facts_of(&queue))?;
    let mut received = take(&queue, &receive, call).await?;
    call.metrics.messages.received(&queue, received.len());
    count_batch(call, &queue, RequestClass::Receive, received.len());
    call.keep(received.iter().map(|message| message.permit.clone()));
    let sources: SmallVec<Option<QueueArn>, 1> = received
        .iter()
        .map(|message| source_of(message, &queue, call))
        .collect();
    let bytes: usize = received.iter().map(|message| message.body.len()).sum();
    Ok(cpu_bound::run(bytes, || {
        let mut deliveries = Vec::with_capacity(received.len());
        for (message, source) in received.iter_mut().zip(&sources) {
            let digest = message.digest.map(Md5Hex);
            deliveries.extend(
                decode(message, source.as_ref(), &queue).map(|delivery| (delivery, digest)),
            );
        }
        let messages = receive.present_all(deliveries);
        call.tally
            .received(messages.iter().map(ReceivedMessage::size_bytes));
        // Escaped characters make a body longer, so the buffer gets a quarter more than the bodies need.
        let capacity = bytes + bytes / 4 + messages.len() * MESSAGE_MEMBERS_BYTES;
        let response = ReceiveMessageResponse { messages };
        call.protocol
            .answer_with_capacity(call.action, &response, capacity)
    }))
}

async fn take(
    queue: &QueueRecord,
    receive: &CheckedReceive<'_>,
    call: &Call<'_>,
) -> Result<Vec<Received>, SqsError> {
    let wait_seconds = receive
        .wait_time
        .map_or(queue.settings.receive_wait_seconds, |wait| wait.seconds());
    let role = call
        .tenant
        .session
        .as_ref()
        .map(|session| match call.tenant.id == queue.tenant {
            true => session.role.name.clone(),
            false => format!("{}/{}", call.tenant.id, session.role.name),
        });
    let request = ReceiveRequest {
        max: receive.max_number_of_messages.get(),
        visibility_timeout_ms: receive
            .visibility_timeout
            .map(|timeout| to_ms(timeout.seconds())),
        attempt_id: receive.attempt_id.as_ref().map(|id| id.as_str().to_owned()),
        wait: Duration::from_secs(wait_seconds.into()),
        consumer: Some(
            Consumer::new(call.source.address, call.access_key, call.user_agent)
                .with_role(role.as_deref()),
        ),
    };
    if let Some(connection) = call.connection.filter(|_| wait_seconds > 0) {
        admit_long_poll(call.node, connection)?;
    }
    let stopping = async {
        if wait_seconds == 0 {
            return std::future::pending().await;
        }
        // This runs once the receive has begun to wait. Only an attempt goes to the leader of an idle queue.
        if call.turn.is_taken()
            && receive.attempt_id.is_none()
            && call.node.has_idle_polls(queue.tenant, &queue.descriptor)
        {
            call.turn.lapse();
        }
        tokio::select! {
            biased;
            () = call.turn.lapse_when_parked() => call.stopping().await,
            () = call.stopping() => {}
        }
        if !call.connection.is_some_and(|it| it.is_evicted()) {
            call.metrics.count_ended_poll();
        }
    };
    match call.node.receive_until(queue, request, stopping).await {
        Ok(received) => Ok(confirm_when_written(received, call)),
        Err(ReceiveError::Call(error)) => Err(errors::of_receive(error)),
        // AWS returns this error only for short polls.
        Err(ReceiveError::OverInFlightLimit) if wait_seconds > 0 => Ok(Vec::new()),
        Err(ReceiveError::OverInFlightLimit) => Err(SqsError::too_many_in_flight()),
        Err(ReceiveError::AttemptSpent) => Err(SqsError::attempt_not_retryable(
            receive.attempt_id.as_ref().map_or("", |id| id.as_str()),
        )),
    }
}

/// Leaves the guards to the connection. An operator's request has none, so its receive counts at once.
fn confirm_when_written(received: GuardedMessages, call: &Call<'_>) -> Vec<Received> {
    let Some(phase) = call.phase else {
        return received.confirm();
    };
    phase.confirm_after_flush(received.guards);
    received.messages
}

/// The source queue of a dead letter; it has the same owner.
fn source_of(message: &Received, queue: &QueueRecord, call: &Call<'_>) -> Option<QueueArn> {
    let name = QueueName::try_new(message.dead_letter_source.as_deref()?)?;
    Some(QueueArn {
        name,
        ..call.arn_of(queue)
    })
}

/// A message that cannot be decoded is left out, and becomes visible again after its visibility timeout.
fn decode<'m>(
    message: &'m mut Received,
    source: Option<&'m QueueArn>,
    queue: &QueueRecord,
) -> Option<Delivery<'m>> {
    let mut stored = match StoredMessage::decode(&message.body) {
        Ok(stored) => stored,
        Err(error) => {
            tracing::error!(%error, "failed to decode a stored message");
            return None;
        }
    };
    if let Some(redriven) = message.redriven {
        stored.id = MessageId(redriven.id(hikyaku_queue::MessageId(stored.id.0)).0);
    }
    // On SQS, the ids of a FIFO topic do not reach a standard queue.
    if stored.deduplication_id.is_some()
        && stored.sender_id == SERVICE_PRINCIPAL
        && !queue.is_fifo()
    {
        let options = queue.options();
        stored
            .message_group
            .take_if(|_| !options.limits.is_per_group());
        stored
            .deduplication_id
            .take_if(|_| !options.uses_deduplication_ids());
    }
    let moved = source.is_some() || message.redriven.is_some();
    if moved && stored.deduplication_id.is_some() {
        // Two moved messages with the same deduplication id must not look like duplicates of each other.
        stored.deduplication_id = Some(stored.id.to_string().into());
    }
    Some(Delivery {
        receipt_handle: std::mem::take(&mut message.receipt_handle),
        stored,
        sent_ms: message.sent_at_ms,
        receive_count: message.receive_count,
        first_received_ms: message.first_received_at_ms,
        sequence_number: message.sequence,
        dead_letter_source: source,
        is_expired: message.is_expired,
    })
}

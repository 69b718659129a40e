//! Sends received messages to the destination, and reads the result of each.

use hikyaku_client::retry::is_rejection;
use hikyaku_client::{BatchResult, CallError, SQS_BATCH_SIZE, TOO_MANY_ENTRIES};
use serde_json::{Value, json};

use crate::error::WorkerError;
use crate::message::Message;
use crate::queue::{Queue, until_rejected};

/// The errors with which servers reject a whole batch for its size, or for one of its messages.
const CONTENT_ERRORS: [&str; 5] = [
    "BatchRequestTooLong",
    "InvalidAttributeValue",
    "InvalidMessageContents",
    "InvalidParameterValue",
    "MessageAttributesInvalid",
];

/// The most bytes of the messages of a batch.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// What became of one message.
#[derive(Debug)]
pub(super) enum Outcome {
    Acknowledged,
    /// Another attempt may succeed.
    Failed(CallError),
    /// The destination does not accept this message.
    Rejected(CallError),
}

/// Sends a batch of messages in any order, and returns an outcome for each. Retries throughout an outage.
pub(super) async fn send(
    queue: &Queue,
    messages: &[&Message],
) -> Result<Vec<Outcome>, WorkerError> {
    let (mut outcomes, mut size_max) = (Vec::new(), messages.len());
    while outcomes.len() < messages.len() {
        let unsent = &messages[outcomes.len()..];
        let size = fitting(&unsent[..size_max.min(unsent.len())]);
        let batch = &unsent[..size];
        let entries = batch.iter().map(|message| entry(message, queue));
        let request = queue.batch("SendMessageBatch", entries);
        let mut is_tolerated = until_rejected();
        let is_too_many =
            |error: &CallError| size > SQS_BATCH_SIZE && error.code().ends_with(TOO_MANY_ENTRIES);
        let should_retry = |error: &CallError| {
            !is_too_many(error) && !is_about_content(error) && is_tolerated(error)
        };
        match queue.sqs.retry(&request, should_retry).await {
            Ok(result) => {
                outcomes.extend((0..size).map(|index| outcome(&result, &index.to_string())))
            }
            Err(error) if is_too_many(&error) => {
                queue.reset_batch_size();
                size_max = SQS_BATCH_SIZE;
            }
            Err(error) if !is_about_content(&error) => return Err(queue.rejected(&request, error)),
            Err(error) if size == 1 => outcomes.push(Outcome::Rejected(error)),
            Err(_) if size > SQS_BATCH_SIZE => size_max = SQS_BATCH_SIZE,
            Err(_) => size_max = 1,
        }
    }
    Ok(outcomes)
}

/// How many of the first messages certainly fit into a batch, at least one. A record is larger than its message.
fn fitting(messages: &[&Message]) -> usize {
    let mut bytes = 0;
    let fitting = messages.iter().take_while(|message| {
        bytes += message.record_bytes;
        bytes <= BATCH_BYTES_MAX
    });
    fitting.count().max(1)
}

fn is_about_content(error: &CallError) -> bool {
    matches!(error, CallError::Refused { status: 413, .. })
        || CONTENT_ERRORS
            .iter()
            .any(|code| error.code().contains(code))
}

fn entry(message: &Message, queue: &Queue) -> Value {
    let (is_fifo, settings) = (queue.is_fifo(), queue.settings());
    let mut entry = json!({ "MessageBody": message.body });
    for (name, attribute) in &message.message_attributes {
        let data_type = &attribute.data_type;
        entry["MessageAttributes"][name] = match data_type.starts_with("Binary") {
            true => json!({ "DataType": data_type, "BinaryValue": attribute.binary_value }),
            false => json!({ "DataType": data_type, "StringValue": attribute.string_value }),
        };
    }
    if let Some(header) = message.attribute("AWSTraceHeader") {
        entry["MessageSystemAttributes"]["AWSTraceHeader"] =
            json!({ "DataType": "String", "StringValue": header });
    }
    let id = message.id.as_str();
    if let Some(group) = message
        .attribute("MessageGroupId")
        .or(is_fifo.then_some(id))
    {
        entry["MessageGroupId"] = group.into();
    }
    if is_fifo || settings.deduplicates {
        // The original deduplication id would drop messages that were sent hours apart.
        entry["MessageDeduplicationId"] = id.into();
    }
    if !is_fifo {
        // The message has had its delay in the source.
        entry["DelaySeconds"] = 0.into();
    }
    entry
}

fn outcome(result: &BatchResult, id: &str) -> Outcome {
    let Some(failure) = result.failure(id) else {
        return match result.is_successful(id) {
            true => Outcome::Acknowledged,
            false => Outcome::Failed(CallError::NotUnderstood(
                "an entry has no result".to_owned(),
            )),
        };
    };
    let error = CallError::Refused {
        status: if failure.sender_fault { 400 } else { 500 },
        code: failure.code.clone(),
        message: failure.message.clone().unwrap_or_default(),
    };
    match is_rejection(&error) {
        true => Outcome::Rejected(error),
        false => Outcome::Failed(error),
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Acknowledged, Failed, Rejected};
    use super::{BatchResult, outcome};

    #[test]
    fn only_a_listed_success_is_acknowledged_and_a_limit_is_no_rejection() {
        let response = br#"{"Successful": [{"Id": "0"}], "Failed": [
            {"Id": "1", "Code": "InvalidParameterValue", "SenderFault": true},
            {"Id": "2", "Code": "OverLimit", "SenderFault": true},
            {"Id": "3", "Code": "InternalError", "SenderFault": false}]}"#;
        let result = BatchResult::from_json(response).unwrap();
        let outcomes = ["0", "1", "2", "3", "4"].map(|id| outcome(&result, id));
        assert!(matches!(
            outcomes,
            [Acknowledged, Rejected(_), Failed(_), Failed(_), Failed(_)]
        ));
    }
}

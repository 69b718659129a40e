//! `SendMessageBatch`: sends several messages, in their order on FIFO queues.

use hikyaku_aws::protocol::members::{Entries, Text};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize, Serializer};

use super::send_message::SendMessageResponse;
use crate::action::Action;
use crate::batch::{BatchEntry, BatchEntryId, BatchResponse, check_ids};
use crate::error::{ErrorCode, SqsError};
use crate::message::stored::MessageId;
use crate::message::wire::WireMessage;
use crate::message::{
    CheckedMessage, MessageDigests, QueueFacts, check_message, check_queue_needs,
    check_request_size,
};
use crate::queue_attributes::MAX_MESSAGE_BYTES;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireSendMessageBatch<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow, default)]
    entries: Entries<WireMessage<'a>>,
}

has_queue_url!(WireSendMessageBatch);

/// The request.
pub type SendMessageBatch<'a> = OnQueue<'a, WireSendMessageBatch<'a>>;

impl SendMessageBatch<'_> {
    /// The entries, each with its message if it fits a queue with these properties.
    pub fn check(
        &self,
        facts: QueueFacts,
    ) -> Result<Vec<BatchEntry<'_, CheckedMessage<'_>>>, SqsError> {
        let entries = &self.members.entries.0;
        let ids = entries.iter().map(|entry| entry.id.as_ref());
        let ids = check_ids(
            "SendMessageBatchRequestEntry",
            facts.options.batch_size(),
            ids,
            self.members.entries.1,
        )?;
        self.check_total_size()?;
        self.check_trace_header()?;
        for entry in entries {
            entry.refuse_lists(Action::SendMessageBatch)?;
            check_queue_needs(entry, facts).map_err(of_fifo_batch)?;
        }
        let mut all = Vec::with_capacity(entries.len());
        for ((number, entry), id) in (1..).zip(entries).zip(ids) {
            match self.check_entry(number, entry, facts) {
                Err(error) if facts.fifo => return Err(of_fifo_batch(error)),
                checked => all.push(BatchEntry { id, checked }),
            }
        }
        CheckedMessage::digest_together(all.iter().filter_map(|entry| entry.checked.as_ref().ok()));
        Ok(all)
    }

    /// The sum is bounded by the largest message there can be, whatever the queue's own limit.
    fn check_total_size(&self) -> Result<(), SqsError> {
        let total: usize = self
            .members
            .entries
            .0
            .iter()
            .map(WireMessage::size_bytes)
            .sum();
        if u32::try_from(total).is_ok_and(|total| total <= MAX_MESSAGE_BYTES) {
            return Ok(());
        }
        check_request_size(total)?;
        let message = format!(
            "Batch requests cannot be longer than {MAX_MESSAGE_BYTES} bytes. You have sent {total} \
             bytes."
        );
        Err(SqsError::new(ErrorCode::BatchRequestTooLong, message))
    }

    /// Each message stores its own trace header or the request's, so a long one could exceed the size of a log entry.
    fn check_trace_header(&self) -> Result<(), SqsError> {
        let entries = self.members.entries.0.len();
        let longest = MAX_MESSAGE_BYTES as usize / entries;
        let mut headers = self
            .members
            .entries
            .0
            .iter()
            .flat_map(|entry| &entry.message_system_attributes.0)
            .filter_map(|(_, value)| value.string_value.as_deref())
            .chain(self.trace_header);
        if headers.all(|header| header.len() <= longest) {
            return Ok(());
        }
        let message = format!(
            "A trace header in a batch of {entries} entries cannot be longer than {longest} bytes."
        );
        Err(SqsError::new(ErrorCode::BatchRequestTooLong, message))
    }

    /// Checks an entry by its number in the request, from 1.
    fn check_entry<'e>(
        &'e self,
        number: usize,
        entry: &'e WireMessage<'e>,
        facts: QueueFacts,
    ) -> Result<CheckedMessage<'e>, SqsError> {
        if entry.message_body.as_deref() == Some("") {
            let message =
                format!("No Value Found for SendMessageBatchRequestEntry.{number}.MessageBody.");
            return Err(SqsError::new(ErrorCode::EmptyValue, message));
        }
        let checked = check_message(entry, facts, self.trace_header)?;
        if checked.is_larger_than(facts.maximum_message_size) {
            let message = format!(
                "One or more parameters cannot be validated. Reason: Message must be shorter than \
                 {} bytes.",
                facts.maximum_message_size
            );
            return Err(SqsError::new(ErrorCode::InvalidParameterValue, message));
        }
        Ok(checked)
    }
}

/// On a FIFO queue a faulty entry refuses the whole batch, so that no message overtakes it, and always as
/// an invalid value.
fn of_fifo_batch(error: SqsError) -> SqsError {
    SqsError::new(ErrorCode::InvalidParameterValue, error.message)
}

/// One entry of the answer: its id and what a single send would answer.
#[derive(Debug)]
pub struct SendMessageBatchSuccess<'a> {
    id: BatchEntryId<'a>,
    sent: SendMessageResponse,
}

impl Serialize for SendMessageBatchSuccess<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let members = 1 + SendMessageResponse::MEMBERS;
        let mut success = serializer.serialize_struct("SendMessageBatchResultEntry", members)?;
        success.serialize_field("Id", &self.id)?;
        self.sent.serialize_members(&mut success)?;
        success.end()
    }
}

impl<'a> SendMessageBatchSuccess<'a> {
    /// The answer about an entry that was stored, or is the duplicate of one that was.
    #[must_use]
    pub fn new(
        id: BatchEntryId<'a>,
        message_id: MessageId,
        digests: MessageDigests,
        sequence_number: Option<u128>,
    ) -> Self {
        Self {
            id,
            sent: SendMessageResponse::new(message_id, digests, sequence_number),
        }
    }
}

/// The answer.
pub type SendMessageBatchResponse<'a> = BatchResponse<'a, SendMessageBatchSuccess<'a>>;

//! The size of a batch, and the response to a batch action, in SQS's JSON or SNS's XML.

use serde::Deserialize;

use crate::error::CallError;
use crate::query::{elements, unescape};

/// The most messages of a request in SQS and SNS.
pub const SQS_BATCH_SIZE: usize = 10;

/// The queue attribute with which Hikyaku accepts more.
pub const BATCH_SIZE_ATTRIBUTE: &str = "Hikyaku.MaximumBatchSize";

/// The highest value of that attribute.
pub const BATCH_SIZE_MAX: usize = 1_000;

/// The error for a batch above its queue's size, without the prefix of its query code.
pub const TOO_MANY_ENTRIES: &str = "TooManyEntriesInBatchRequest";

/// The entries as the response lists them. A faulty server may omit or repeat one.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct BatchResult {
    successful: Option<Vec<BatchEntry>>,
    failed: Option<Vec<BatchEntry>>,
}

/// The result of one entry.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BatchEntry {
    /// The entry's id in the request.
    pub id: String,
    /// The id of a message that was sent.
    pub message_id: Option<String>,
    /// The sequence number of a FIFO message that was sent.
    pub sequence_number: Option<String>,
    /// The name of the error; empty after a success.
    pub code: String,
    /// The explanation of the error.
    pub message: Option<String>,
    /// Whether the error is the client's.
    pub sender_fault: bool,
}

impl BatchResult {
    /// Reads a response of SQS.
    pub fn from_json(json: &[u8]) -> Result<Self, CallError> {
        serde_json::from_slice(json).map_err(|error| CallError::NotUnderstood(error.to_string()))
    }

    /// Reads a response of SNS. Any other text has no entries.
    pub fn from_xml(xml: &[u8]) -> Self {
        let xml = String::from_utf8_lossy(xml);
        let entries = |list| {
            let members = elements(&xml, list).flat_map(|list| elements(list, "member"));
            Some(members.map(entry_from_xml).collect())
        };
        Self {
            successful: entries("Successful"),
            failed: entries("Failed"),
        }
    }

    /// The entries that succeeded.
    pub fn successful(&self) -> impl Iterator<Item = &BatchEntry> {
        self.successful.iter().flatten()
    }

    /// The entries that failed.
    pub fn failed(&self) -> impl Iterator<Item = &BatchEntry> {
        self.failed.iter().flatten()
    }

    /// Whether the entry with this id succeeded. Fast where ids are positions and the response keeps their order.
    pub fn is_successful(&self, id: &str) -> bool {
        let successful = self.successful.as_deref().unwrap_or_default();
        let end = id
            .parse::<usize>()
            .map_or(0, |position| position.saturating_add(1));
        let (before, after) = successful.split_at(end.min(successful.len()));
        before.iter().rev().chain(after).any(|entry| entry.id == id)
    }

    /// Adds the result of another part of the same batch.
    pub fn merge(&mut self, other: Self) {
        self.successful
            .get_or_insert_default()
            .extend(other.successful.into_iter().flatten());
        self.failed
            .get_or_insert_default()
            .extend(other.failed.into_iter().flatten());
    }

    /// The failure of the entry with this id.
    pub fn failure(&self, id: &str) -> Option<&BatchEntry> {
        self.failed().find(|entry| entry.id == id)
    }
}

/// The most messages of a request to a queue with this value of [`BATCH_SIZE_ATTRIBUTE`].
pub fn batch_size(attribute: Option<&str>) -> usize {
    let size = attribute.and_then(|text| text.parse().ok());
    size.unwrap_or(SQS_BATCH_SIZE)
        .clamp(SQS_BATCH_SIZE, BATCH_SIZE_MAX)
}

fn entry_from_xml(member: &str) -> BatchEntry {
    let mut entry = BatchEntry::default();
    for (tag, content) in member.split('<').filter_map(|part| part.split_once('>')) {
        let text = || unescape(content).map(String::from);
        match tag {
            "Id" => entry.id = text().unwrap_or_default(),
            "MessageId" => entry.message_id = text(),
            "SequenceNumber" => entry.sequence_number = text(),
            "Code" => entry.code = text().unwrap_or_default(),
            "Message" => entry.message = text(),
            "SenderFault" => entry.sender_fault = content == "true",
            _ => {}
        }
    }
    entry
}

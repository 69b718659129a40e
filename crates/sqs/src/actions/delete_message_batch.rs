//! `DeleteMessageBatch`: deletes several received messages.

use hikyaku_aws::protocol::members::{Entries, Text, required};
use serde::Deserialize;

use crate::batch::{BatchEntry, BatchResponse, BatchSuccess, check_ids};
use crate::error::SqsError;
use crate::message::QueueFacts;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireDeleteMessageBatch<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow, default)]
    entries: Entries<WireEntry<'a>>,
}

has_queue_url!(WireDeleteMessageBatch);

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct WireEntry<'a> {
    #[serde(borrow)]
    id: Option<Text<'a>>,
    #[serde(borrow)]
    receipt_handle: Option<Text<'a>>,
}

/// The request.
pub type DeleteMessageBatch<'a> = OnQueue<'a, WireDeleteMessageBatch<'a>>;

impl DeleteMessageBatch<'_> {
    /// The entries with their receipt handles, not yet opened.
    pub fn check(&self, facts: QueueFacts) -> Result<Vec<BatchEntry<'_, &str>>, SqsError> {
        let entries = &self.members.entries.0;
        let ids = entries.iter().map(|entry| entry.id.as_ref());
        let ids = check_ids(
            "DeleteMessageBatchRequestEntry",
            facts.options.batch_size(),
            ids,
            self.members.entries.1,
        )?;
        let checked = entries
            .iter()
            .map(|entry| required("ReceiptHandle", entry.receipt_handle.as_ref()));
        Ok(ids
            .into_iter()
            .zip(checked)
            .map(|(id, checked)| BatchEntry {
                id,
                checked: checked.map_err(SqsError::from),
            })
            .collect())
    }
}

/// The answer.
pub type DeleteMessageBatchResponse<'a> = BatchResponse<'a, BatchSuccess<'a>>;

//! `ChangeMessageVisibilityBatch`: sets the visibility timeouts of several messages in flight.

use hikyaku_aws::protocol::members::{Entries, Text};
use serde::Deserialize;

use super::change_message_visibility::{VisibilityChange, WireChange};
use crate::batch::{BatchEntry, BatchResponse, BatchSuccess, check_ids};
use crate::error::SqsError;
use crate::message::QueueFacts;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireChangeMessageVisibilityBatch<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow, default)]
    entries: Entries<WireChange<'a>>,
}

has_queue_url!(WireChangeMessageVisibilityBatch);

/// The request.
pub type ChangeMessageVisibilityBatch<'a> = OnQueue<'a, WireChangeMessageVisibilityBatch<'a>>;

impl ChangeMessageVisibilityBatch<'_> {
    /// The changes asked for.
    pub fn check(
        &self,
        facts: QueueFacts,
    ) -> Result<Vec<BatchEntry<'_, VisibilityChange<'_>>>, SqsError> {
        let entries = &self.members.entries.0;
        let ids = entries.iter().map(|entry| entry.id.as_ref());
        let ids = check_ids(
            "ChangeMessageVisibilityBatchRequestEntry",
            facts.options.batch_size(),
            ids,
            self.members.entries.1,
        )?;
        let checked = entries.iter().map(WireChange::check);
        Ok(ids
            .into_iter()
            .zip(checked)
            .map(|(id, checked)| BatchEntry { id, checked })
            .collect())
    }
}

/// The answer.
pub type ChangeMessageVisibilityBatchResponse<'a> = BatchResponse<'a, BatchSuccess<'a>>;

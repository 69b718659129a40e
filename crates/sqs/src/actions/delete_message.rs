//! `DeleteMessage`: deletes one received message. No output.

use hikyaku_aws::protocol::members::{Text, required};
use serde::Deserialize;

use crate::error::SqsError;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireDeleteMessage<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    receipt_handle: Option<Text<'a>>,
}

has_queue_url!(WireDeleteMessage);

/// The request.
pub type DeleteMessage<'a> = OnQueue<'a, WireDeleteMessage<'a>>;

impl DeleteMessage<'_> {
    /// The receipt handle, not yet opened.
    pub fn check(&self) -> Result<&str, SqsError> {
        Ok(required(
            "ReceiptHandle",
            self.members.receipt_handle.as_ref(),
        )?)
    }
}

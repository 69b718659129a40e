//! `ChangeMessageVisibility`: sets the visibility timeout of one message in flight. No output.

use hikyaku_aws::protocol::members::{Integer, Text, required};
use serde::Deserialize;

use crate::error::SqsError;
use crate::quantities::VisibilityTimeout;
use crate::target::{OnQueue, has_queue_url};

/// The members of the operation and of an entry of its batch, which has an `Id` instead of a
/// `QueueUrl`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireChange<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    pub(super) id: Option<Text<'a>>,
    #[serde(borrow)]
    receipt_handle: Option<Text<'a>>,
    visibility_timeout: Option<Integer>,
}

has_queue_url!(WireChange);

impl WireChange<'_> {
    pub(super) fn check(&self) -> Result<VisibilityChange<'_>, SqsError> {
        let receipt_handle = required("ReceiptHandle", self.receipt_handle.as_ref())?;
        let timeout = self.visibility_timeout;
        let timeout = timeout.ok_or_else(|| SqsError::missing_parameter("VisibilityTimeout"))?;
        Ok(VisibilityChange {
            receipt_handle,
            timeout: VisibilityTimeout::parse_change(timeout)?,
        })
    }
}

/// A new visibility timeout for the message of a receipt handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VisibilityChange<'a> {
    /// The receipt handle, not yet opened.
    pub receipt_handle: &'a str,
    /// The timeout from now on.
    pub timeout: VisibilityTimeout,
}

/// The request.
pub type ChangeMessageVisibility<'a> = OnQueue<'a, WireChange<'a>>;

impl ChangeMessageVisibility<'_> {
    /// The change asked for.
    pub fn check(&self) -> Result<VisibilityChange<'_>, SqsError> {
        self.members.check()
    }
}

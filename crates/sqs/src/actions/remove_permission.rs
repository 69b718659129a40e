//! `RemovePermission`: removes a statement from the queue's policy. No output.

use hikyaku_aws::protocol::members::Text;
use serde::Deserialize;

use crate::error::SqsError;
use crate::policy::permission::Label;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireRemovePermission<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    label: Option<Text<'a>>,
}

has_queue_url!(WireRemovePermission);

/// The request.
pub type RemovePermission<'a> = OnQueue<'a, WireRemovePermission<'a>>;

impl RemovePermission<'_> {
    /// The label of the statement to remove.
    pub fn check(&self) -> Result<Label, SqsError> {
        Label::parse(self.members.label.as_deref().unwrap_or_default())
    }
}

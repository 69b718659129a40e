//! `SetQueueAttributes`: changes attributes of a queue. No output.

use hikyaku_aws::protocol::members::{Members, Text};
use serde::Deserialize;

use crate::error::SqsError;
use crate::queue_attributes::QueueAttributes;
use crate::queue_attributes::changes::AttributeChanges;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireSetQueueAttributes<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow, default)]
    attributes: Members<'a, Text<'a>>,
}

has_queue_url!(WireSetQueueAttributes);

/// The request.
pub type SetQueueAttributes<'a> = OnQueue<'a, WireSetQueueAttributes<'a>>;

impl SetQueueAttributes<'_> {
    /// The attributes that the queue has after the change.
    pub fn check(&self, current: &QueueAttributes) -> Result<QueueAttributes, SqsError> {
        current.with(&self.changes()?)
    }

    /// The changes alone, for a caller who looks at one of them.
    pub fn changes(&self) -> Result<AttributeChanges, SqsError> {
        if self.members.attributes.0.is_empty() {
            return Err(SqsError::missing_parameter("Attribute.Name"));
        }
        let pairs = self
            .members
            .attributes
            .0
            .iter()
            .map(|(name, value)| (&**name, &**value));
        AttributeChanges::parse(pairs)
    }
}

//! `GetQueueAttributes`: reads attributes of a queue.

use hikyaku_aws::protocol::members::{Items, Text};
use serde::{Deserialize, Serialize, Serializer};

use crate::error::SqsError;
use crate::queue_attributes::description::AttributeSelection;
use crate::queue_attributes::table::QueueAttributeName;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireGetQueueAttributes<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow, default)]
    attribute_names: Items<Text<'a>>,
}

has_queue_url!(WireGetQueueAttributes);

/// The request.
pub type GetQueueAttributes<'a> = OnQueue<'a, WireGetQueueAttributes<'a>>;

impl GetQueueAttributes<'_> {
    /// The attributes asked for; without names, none.
    pub fn check(&self) -> Result<AttributeSelection, SqsError> {
        AttributeSelection::parse(self.members.attribute_names.0.iter().map(|name| &**name))
    }
}

/// The answer; without attributes it has no members.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct GetQueueAttributesResponse {
    /// What [`AttributeSelection::of`] selected.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "as_map")]
    pub attributes: Vec<(QueueAttributeName, String)>,
}

fn as_map<S: Serializer>(
    attributes: &[(QueueAttributeName, String)],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let entries = attributes.iter();
    serializer.collect_map(entries.map(|(name, value)| (name.as_str(), value)))
}

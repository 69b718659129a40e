//! `TagQueue`: adds or overwrites tags of a queue. No output.

use hikyaku_aws::protocol::members::{Members, Text};
use serde::Deserialize;

use crate::error::SqsError;
use crate::tags::Tags;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireTagQueue<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow, default)]
    tags: Members<'a, Text<'a>>,
}

has_queue_url!(WireTagQueue);

/// The request.
pub type TagQueue<'a> = OnQueue<'a, WireTagQueue<'a>>;

impl TagQueue<'_> {
    /// The tags as the request has them.
    pub(crate) fn tags(&self) -> Vec<(&str, Option<&str>)> {
        let tags = self.members.tags.0.iter();
        tags.map(|(key, value)| (&**key, Some(&**value))).collect()
    }

    /// The tags to add. The caller checks how many the queue then has.
    pub fn check(&self) -> Result<Tags, SqsError> {
        if self.members.tags.0.is_empty() {
            return Err(SqsError::missing_parameter("Tags"));
        }
        let tags = Tags::parse(&self.members.tags)?;
        tags.check_count(self.queue.name.as_str())?;
        Ok(tags)
    }
}

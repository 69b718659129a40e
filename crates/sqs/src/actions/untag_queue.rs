//! `UntagQueue`: removes tags of a queue. No output.

use std::collections::BTreeSet;

use hikyaku_aws::protocol::members::{Items, Text};
use serde::Deserialize;

use crate::error::SqsError;
use crate::tags;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireUntagQueue<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow, default)]
    tag_keys: Items<Text<'a>>,
}

has_queue_url!(WireUntagQueue);

/// The request.
pub type UntagQueue<'a> = OnQueue<'a, WireUntagQueue<'a>>;

impl UntagQueue<'_> {
    /// The keys as the request has them.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.members.tag_keys.0.iter().map(|key| &**key)
    }

    /// The keys of the tags to remove; a missing one is no error.
    pub fn check(&self) -> Result<BTreeSet<String>, SqsError> {
        if self.members.tag_keys.0.is_empty() {
            return Err(SqsError::missing_parameter("TagKeys"));
        }
        let keys = self.members.tag_keys.0.iter().map(|key| {
            tags::check_key(key)?;
            Ok(key.0.to_string())
        });
        keys.collect()
    }
}

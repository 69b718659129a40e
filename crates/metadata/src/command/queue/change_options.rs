//! ChangeOptions: changes attributes and tags together, so that an option never differs from the tag that sets it.

use std::collections::BTreeMap;

use hikyaku_queue::{Feature, QueueId};

use super::set_attributes::set;
use crate::coded::{fields, variants};
use crate::record::attributes::{AttributeError, Attributes};
use crate::state::ClusterState;

/// Sets attributes of a queue and replaces its tags, all or nothing, unless its record has changed since it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeOptions {
    /// The queue.
    pub queue: QueueId,
    /// The revision of the record that was read.
    pub revision: u64,
    /// What to set.
    pub attributes: Attributes,
    /// All tags after the change, which the gateway has checked.
    pub tags: BTreeMap<String, String>,
}

/// Why nothing was changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChangeOptionsError {
    /// The queue was changed or deleted since it was read.
    #[error("the queue was changed concurrently")]
    Outdated,
    /// The attributes contradict each other or the queue's other ones.
    #[error(transparent)]
    Attributes(#[from] AttributeError),
}

impl ChangeOptions {
    /// Returns the version of the descriptor.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, ChangeOptionsError> {
        if !state.formats.supports(Feature::OptionTags) {
            return Err(AttributeError::RequiresLevel(Feature::OptionTags.level()).into());
        }
        let record = state.queue(self.queue);
        let record = record.filter(|record| record.revision == self.revision);
        let mut record = record.ok_or(ChangeOptionsError::Outdated)?.clone();
        record.tags = self.tags;
        Ok(set(&self.attributes, record, state)?)
    }
}

fields! { ChangeOptions { queue, revision, attributes, tags } }

variants!(ChangeOptionsError, "error of changing options", {
    1 => Outdated,
    2 => Attributes(error),
});

//! Orders the tag changes of a queue. A tag that sets an option must be valid at the time when it is written.

use crate::definitions::file_entry::Strings;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::option_tags::{changes_of, resets_of};

/// The tag changes of a queue, in their order.
#[derive(Debug, Default)]
pub struct TagSteps {
    /// First, because the old and the new tags together may exceed the limit, and a tag prevents changes of its option.
    pub remove: Vec<String>,
    /// Options to set before the attributes. A new queue is created with them, because they can decide its partitions.
    pub early: Strings,
    /// Ordinary tags, and options that depend on another change, to set after all attributes.
    pub late: Strings,
}

impl TagSteps {
    /// Also returns the queue's attributes after the removals and the early tags.
    pub fn new(
        set: Strings,
        remove: Vec<String>,
        attributes: &QueueAttributes,
        tags: &Strings,
    ) -> Result<(Self, QueueAttributes), SqsError> {
        let resets = resets_of(&remove.iter().cloned().collect(), attributes, tags);
        let mut attributes = attributes.with(&resets)?;
        let mut steps = Self {
            remove,
            ..Self::default()
        };
        for pair in set {
            let tag = Strings::from([pair]);
            let changes = changes_of(&tag)?;
            match attributes.with(&changes) {
                Ok(changed) if changes.mentions_option() => {
                    attributes = changed;
                    steps.early.extend(tag);
                }
                Ok(_) | Err(_) => steps.late.extend(tag),
            }
        }
        Ok((steps, attributes))
    }
}

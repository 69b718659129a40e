//! Tags of queues: case-sensitive keys, values that may be empty.
//!
//! How AWS words its refusals of long keys and values is not recorded; those texts are of the form that
//! others saw.

use std::collections::BTreeMap;

use hikyaku_aws::protocol::members::{Members, Text};

use crate::error::{ErrorCode, SqsError};

/// The most tags a queue may have.
const MAX_TAGS: usize = 50;
/// The longest key, in characters.
const MAX_TAG_KEY: usize = 128;
/// The longest value, in characters.
const MAX_TAG_VALUE: usize = 256;
/// What the keys of AWS's own tags begin with.
const SYSTEM_PREFIX: &[u8] = b"aws:";

/// Valid tags, by key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tags(BTreeMap<String, String>);

impl Tags {
    /// Validates all tags of a queue.
    pub fn new(queue_name: &str, tags: BTreeMap<String, String>) -> Result<Self, SqsError> {
        for (key, value) in &tags {
            check_tag(key, value)?;
        }
        let tags = Self(tags);
        tags.check_count(queue_name)?;
        Ok(tags)
    }

    pub(crate) fn parse(members: &Members<'_, Text<'_>>) -> Result<Self, SqsError> {
        let mut tags = BTreeMap::new();
        for (key, value) in &members.0 {
            check_tag(key, value)?;
            tags.insert(key.0.to_string(), value.0.to_string());
        }
        Ok(Self(tags))
    }

    /// Tags that were valid when they were stored.
    #[must_use]
    pub fn from_stored(tags: BTreeMap<String, String>) -> Self {
        Self(tags)
    }

    /// The tags by key.
    #[must_use]
    pub fn as_map(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// The tags by key, for storing.
    #[must_use]
    pub fn into_map(self) -> BTreeMap<String, String> {
        self.0
    }

    /// Rejects more tags than a queue may have.
    pub fn check_count(&self, queue_name: &str) -> Result<(), SqsError> {
        if self.0.len() <= MAX_TAGS {
            return Ok(());
        }
        Err(SqsError::too_many_tags(queue_name))
    }
}

fn check_tag(key: &str, value: &str) -> Result<(), SqsError> {
    check_key(key)?;
    if value.chars().count() > MAX_TAG_VALUE {
        let text = "Tag values must be between 0 and 256 characters in length.";
        return Err(SqsError::new(ErrorCode::InvalidParameterValue, text));
    }
    Ok(())
}

/// Refuses a key of a length that no tag has, and those that AWS keeps for itself in any case.
pub(crate) fn check_key(key: &str) -> Result<(), SqsError> {
    let refuse = |text: &'static str| Err(SqsError::new(ErrorCode::InvalidParameterValue, text));
    if !(1..=MAX_TAG_KEY).contains(&key.chars().count()) {
        return refuse("Tag keys must be between 1 and 128 characters in length.");
    }
    let prefix = key.as_bytes().get(..SYSTEM_PREFIX.len());
    if prefix.is_some_and(|prefix| prefix.eq_ignore_ascii_case(SYSTEM_PREFIX)) {
        return refuse("Caller is an end user and not allowed to mutate system tags");
    }
    Ok(())
}

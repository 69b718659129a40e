//! The tags of a topic.

use std::collections::BTreeMap;

use crate::error::{ErrorCode, SnsError};

/// Tags by key.
pub type Tags = BTreeMap<String, String>;

/// The most tags of a topic, and the longest key and value, in characters.
const TAGS_MAX: usize = 50;
const KEY_MAX: usize = 128;
const VALUE_MAX: usize = 256;

/// Checks the tags of one request.
pub fn parse<'a>(given: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Tags, SnsError> {
    let mut tags = Tags::new();
    for (key, value) in given {
        if !(1..=KEY_MAX).contains(&key.chars().count()) || value.chars().count() > VALUE_MAX {
            return Err(SnsError::invalid(format_args!(
                "Tags Reason: A key must have 1 to {KEY_MAX} characters, and a value at most {VALUE_MAX}"
            )));
        }
        if key
            .get(..4)
            .is_some_and(|start| start.eq_ignore_ascii_case("aws:"))
        {
            return Err(SnsError::invalid(
                "Tags Reason: The prefix aws: is reserved",
            ));
        }
        if tags.insert(key.to_owned(), value.to_owned()).is_some() {
            return Err(SnsError::invalid("Duplicated keys are not allowed."));
        }
    }
    match tags.len() > TAGS_MAX {
        true => Err(too_many()),
        false => Ok(tags),
    }
}

/// The error for more than 50 tags.
#[must_use]
pub fn too_many() -> SnsError {
    SnsError::new(
        ErrorCode::TagLimitExceeded,
        "Could not complete request: tag quota of per resource exceeded",
    )
}

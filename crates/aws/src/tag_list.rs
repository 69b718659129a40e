//! Tags as JSON services write them: `[{"Key": …, "Value": …}]`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::constraint::Member;
use crate::error::{AwsError, CommonCode};

/// Tags by key.
pub type Tags = BTreeMap<String, String>;

/// The most tags of a resource.
pub const TAGS_MAX: usize = 50;

/// The longest key and value, in characters.
const KEY_MAX: usize = 128;
const VALUE_MAX: usize = 256;

/// A tag in a request or a response.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Tag {
    key: Option<String>,
    value: Option<String>,
}

/// The response of `ListTagsForResource`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct TagList {
    tags: Vec<Tag>,
}

impl TagList {
    /// The list of these tags, sorted by key.
    #[must_use]
    pub fn of(tags: &Tags) -> Self {
        let tags = tags.iter().map(|(key, value)| Tag {
            key: Some(key.clone()),
            value: Some(value.clone()),
        });
        Self {
            tags: tags.collect(),
        }
    }
}

/// Checks the tags of a request. The service checks their number, because it has its own error for that.
pub fn parse(given: Vec<Tag>) -> Result<Tags, AwsError> {
    let mut tags = Tags::new();
    for (position, tag) in (1_usize..).zip(given) {
        let member = |name: &str| Member(format!("tags.{position}.member.{name}"));
        let key = member("key").required(tag.key)?;
        member("key").length(&key, 1, KEY_MAX)?;
        let value = member("value").required(tag.value)?;
        member("value").length(&value, 0, VALUE_MAX)?;
        let invalid = |reason: &str| {
            AwsError::new(
                CommonCode::InvalidParameterValue,
                format!("The tag key {key} {reason}."),
            )
        };
        if key.to_ascii_lowercase().starts_with("aws:") {
            return Err(invalid("has a reserved prefix"));
        }
        if tags.contains_key(&key) {
            return Err(invalid("is repeated"));
        }
        tags.insert(key, value);
    }
    Ok(tags)
}

/// Checks the keys of `UntagResource`.
pub fn check_keys(keys: &[String]) -> Result<(), AwsError> {
    keys.iter()
        .try_for_each(|key| Member("tagKeys").length(key, 1, KEY_MAX))
}

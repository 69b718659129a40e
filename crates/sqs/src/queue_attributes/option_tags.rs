//! Tags that set the option of the same name, for tools that cannot send unknown attributes.
//!
//! A tag *controls* its option while both have the same value. One that an earlier release stored was never applied, so
//! it may have another value, or an invalid one. It is an ordinary tag until it is written again.

use std::collections::{BTreeMap, BTreeSet};

use super::QueueAttributes;
use super::changes::AttributeChanges;
use super::table::QueueAttributeName as Name;
use super::values::Value;
use crate::error::{ErrorCode, SqsError};

type TagMap = BTreeMap<String, String>;

const OPTION_PREFIX: &str = "Hikyaku.";
const LETTERS_PER_TYPING_ERROR: usize = 9;
/// Keys without the prefix are more likely to be meant as they are.
const LETTERS_PER_TYPING_ERROR_WITHOUT_PREFIX: usize = 15;

/// The option that a tag with this key sets.
#[must_use]
pub fn option_of(key: &str) -> Option<Name> {
    Name::options().find(|name| name.as_str() == key)
}

/// The option that a tag's key nearly names. Such a tag would silently set nothing.
#[must_use]
pub fn misspelt_option(key: &str) -> Option<&'static str> {
    near_miss(key, Name::options().map(Name::as_str))
}

/// The name that a key differs from only in case, punctuation, a suffix or a few typing errors; `None` if it is among the names.
#[must_use]
pub fn near_miss(key: &str, names: impl IntoIterator<Item = &'static str>) -> Option<&'static str> {
    let letters = |text: &str| {
        text.replace(|character: char| !character.is_alphanumeric(), "")
            .to_lowercase()
    };
    let (given, has_prefix) = (letters(key), key.starts_with(OPTION_PREFIX));
    let letters_per_error = if has_prefix {
        LETTERS_PER_TYPING_ERROR
    } else {
        LETTERS_PER_TYPING_ERROR_WITHOUT_PREFIX
    };
    let given_length = given.chars().count();
    let close = names.into_iter().filter_map(|name| {
        let wanted = letters(name);
        let errors_max = wanted.len() / letters_per_error;
        let starts_with_name = has_prefix && given.starts_with(&wanted);
        // The distance takes quadratic time, and is at least the difference of the lengths.
        if !starts_with_name && given_length.abs_diff(wanted.chars().count()) > errors_max {
            return None;
        }
        let distance = strsim::osa_distance(&given, &wanted);
        (starts_with_name || distance <= errors_max).then_some((distance, name))
    });
    close
        .min()
        .map(|(_, name)| name)
        .filter(|name| *name != key)
}

/// The changes of options that writing these tags makes.
pub fn changes_of(tags: &TagMap) -> Result<AttributeChanges, SqsError> {
    let mut pairs = Vec::new();
    for (key, value) in tags {
        if option_of(key).is_some() {
            pairs.push((key.as_str(), value.as_str()));
        } else if let Some(option) = misspelt_option(key) {
            let message = format!("Unknown Attribute {key}. Did you mean {option}?");
            return Err(SqsError::new(ErrorCode::InvalidAttributeName, message));
        }
    }
    AttributeChanges::parse(pairs)
}

/// The changes of options that removing these keys from a queue's tags makes.
#[must_use]
pub fn resets_of(
    keys: &BTreeSet<String>,
    current: &QueueAttributes,
    tags: &TagMap,
) -> AttributeChanges {
    let removed = keys.iter().filter_map(|key| option_of(key));
    let mut changes = AttributeChanges::default();
    for name in removed.filter(|name| is_controlled(*name, current, tags)) {
        changes.set(name, Value::default_of(name));
    }
    changes
}

/// Whether one of a queue's tags controls this attribute.
#[must_use]
pub fn is_controlled(name: Name, current: &QueueAttributes, tags: &TagMap) -> bool {
    let is_current = |text: &String| {
        Value::parse(name, text).is_ok_and(|value| value.as_ref() == current.get(name))
    };
    name.is_own()
        && name.definition().is_settable(current.is_fifo())
        && tags.get(name.as_str()).is_some_and(is_current)
}

/// Rejects attributes that would give an option another value than the tag that controls it.
pub fn check_controlled(
    changes: &AttributeChanges,
    current: &QueueAttributes,
    tags: &TagMap,
) -> Result<(), SqsError> {
    for name in changes.mentioned.iter().copied() {
        if is_controlled(name, current, tags) && changes.values().get(name) != current.get(name) {
            return Err(conflict(name));
        }
    }
    Ok(())
}

/// The attributes that are given for a new queue, together with those that its tags set.
pub fn merge(
    given: &AttributeChanges,
    by_tags: &AttributeChanges,
) -> Result<AttributeChanges, SqsError> {
    let mut merged = given.clone();
    for name in by_tags.mentioned.iter().copied() {
        let value = by_tags.values().get(name);
        if given.mentions(name) && given.values().get(name) != value {
            return Err(conflict(name));
        }
        merged.set(name, value.cloned());
    }
    Ok(merged)
}

fn conflict(name: Name) -> SqsError {
    let reason = "the queue's tag of this name sets another value; change or remove the tag";
    SqsError::invalid_option_value(name.as_str(), reason)
}

//! The keys, values and errors that the queues and the topics of a queues file have in common.

use anyhow::{anyhow, bail};
use hikyaku_sqs::queue_url::QueueRef;
use std::collections::BTreeMap;
use toml::Value;

/// Short forms of `RedrivePolicy`, which has an ARN.
pub const DEAD_LETTER_QUEUE: &str = "DeadLetterQueue";
pub const MAX_RECEIVE_COUNT: &str = "MaxReceiveCount";
pub const TAGS: &str = "tags";

/// The largest edit distance at which a key is suggested for an unknown one.
const SUGGESTION_DISTANCE: usize = 3;

/// Attributes or tags, by name.
pub type Strings = BTreeMap<String, String>;

/// An invalid entry of a file.
#[derive(Debug)]
pub struct Problem {
    pub table: String,
    pub key: String,
    pub cause: String,
}

impl Problem {
    /// A problem with a key of a table; with the table itself if the key is empty.
    pub fn new(table: &str, key: &str, cause: impl ToString) -> Self {
        Self {
            table: table.to_owned(),
            key: key.to_owned(),
            cause: cause.to_string(),
        }
    }
}

/// The error for a key that is not among the known ones.
pub fn unknown_attribute<'a>(key: &str, known: impl Iterator<Item = &'a str>) -> anyhow::Error {
    // The prefix of our own attributes is easily forgotten.
    let plain = |name: &str| name.to_lowercase().replacen("hikyaku.", "", 1);
    let distance = |known: &str| strsim::levenshtein(&plain(known), &plain(key));
    match known.map(|it| (distance(it), it)).min() {
        Some((..=SUGGESTION_DISTANCE, nearest)) => {
            anyhow!("unknown attribute; did you mean {nearest}?")
        }
        Some(_) | None => anyhow!("unknown attribute"),
    }
}

/// The unit of a numeric attribute.
#[derive(Clone, Copy, Debug)]
pub enum Unit {
    Seconds,
    Bytes,
}

impl Unit {
    /// The unit that the name of an attribute implies.
    pub fn of(attribute: &str) -> Option<Self> {
        let suffixes = [
            ("Seconds", Self::Seconds),
            ("Timeout", Self::Seconds),
            ("Period", Self::Seconds),
            ("Size", Self::Bytes),
            ("Bytes", Self::Bytes),
        ];
        let mut suffixes = suffixes.into_iter();
        suffixes.find_map(|(suffix, unit)| attribute.ends_with(suffix).then_some(unit))
    }
}

/// Converts a duration or size with a unit to the number that the API takes for the attribute. Other values are unchanged.
pub fn without_unit(attribute: &str, value: String) -> anyhow::Result<String> {
    let has_unit = value.starts_with(char::is_numeric) && value.ends_with(char::is_alphabetic);
    Ok(match Unit::of(attribute).filter(|_| has_unit) {
        Some(Unit::Seconds) => hikyaku_units::seconds::<u64>(&value)?.to_string(),
        Some(Unit::Bytes) => hikyaku_units::bytes::<u64>(&value)?.to_string(),
        None => value,
    })
}

/// The name of a dead-letter queue.
pub fn parse_target(value: Value) -> anyhow::Result<String> {
    let value = text(value)?;
    let queue = QueueRef::parse(&value).map_err(|_| anyhow!("{value:?} is not a queue name"))?;
    Ok(queue.name.to_string())
}

/// The texts of a table of tags.
pub fn tag_texts(value: Value) -> anyhow::Result<Strings> {
    let Value::Table(tags) = value else {
        bail!("expected a table, such as {{ team = \"mail\" }}");
    };
    tags.into_iter()
        .map(|(tag, value)| Ok((tag, text(value)?)))
        .collect()
}

/// The text that the API takes for a value: policies may be written as tables.
pub fn text(value: Value) -> anyhow::Result<String> {
    match value {
        Value::String(text) => Ok(text),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Boolean(flag) => Ok(flag.to_string()),
        Value::Table(_) | Value::Array(_) => Ok(serde_json::to_string(&quote_times(value))?),
        Value::Float(_) | Value::Datetime(_) => bail!("expected a string or an integer"),
    }
}

/// Replaces the times in a value by strings, because JSON has no such type.
fn quote_times(value: Value) -> Value {
    match value {
        Value::Datetime(time) => Value::String(time.to_string()),
        Value::Array(items) => Value::Array(items.into_iter().map(quote_times).collect()),
        Value::Table(table) => {
            let members = table.into_iter().map(|(key, it)| (key, quote_times(it)));
            Value::Table(members.collect())
        }
        Value::String(_) | Value::Integer(_) | Value::Float(_) | Value::Boolean(_) => value,
    }
}

//! The parser of a queue's attributes, for the queues file and for the `NAME=VALUE` arguments of commands.
//!
//! Each value is validated by itself, with the server's own parser. The names and ranges come from the server's table.

use super::file_entry::{
    DEAD_LETTER_QUEUE, MAX_RECEIVE_COUNT, Strings, Unit, parse_target, text, unknown_attribute,
    without_unit,
};
use super::subscriber::REDRIVE_POLICY;
use anyhow::{Context, Error, anyhow, bail};
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::definition::ValueType;
use hikyaku_sqs::queue_attributes::redrive::MAX_RECEIVE_COUNT as RECEIVES_MAX;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use serde_json::json;
use toml::{Table, Value};

/// How often a message is received before it is a dead letter, unless `MaxReceiveCount` is given.
const DEFAULT_RECEIVES: u32 = 3;

/// Why a standard queue cannot have an attribute, which SQS reports as unknown.
pub const ONLY_FIFO: &str = "only FIFO queues have this attribute";

/// The valid attributes of a queue, and what is wrong with the others.
#[derive(Debug, Default)]
pub struct ParsedAttributes {
    /// As the API takes them.
    pub attributes: Strings,
    /// The name of the dead-letter queue, and after how many receives messages go there.
    pub dead_letters: Option<(String, u32)>,
    /// Each with its key.
    pub problems: Vec<(String, Error)>,
}

impl ParsedAttributes {
    /// `other_keys` are those that the caller has taken out. They are suggested for a misspelt key too.
    pub fn parse(table: Table, other_keys: &[&str]) -> Self {
        let mut parsed = Self::default();
        let has_target = table.contains_key(DEAD_LETTER_QUEUE);
        let removes_target = table.get(DEAD_LETTER_QUEUE).and_then(Value::as_str) == Some("");
        let mut target = None;
        let mut receives = DEFAULT_RECEIVES;
        for (key, value) in table {
            let result = match key.as_str() {
                DEAD_LETTER_QUEUE if removes_target => {
                    parsed.add(REDRIVE_POLICY, value, other_keys)
                }
                DEAD_LETTER_QUEUE => parse_target(value).map(|name| target = Some(name)),
                MAX_RECEIVE_COUNT if !has_target || removes_target => {
                    Err(anyhow!("requires {DEAD_LETTER_QUEUE}"))
                }
                MAX_RECEIVE_COUNT => parse_receives(value).map(|count| receives = count),
                REDRIVE_POLICY if has_target => Err(anyhow!("conflicts with {DEAD_LETTER_QUEUE}")),
                _ => parsed.add(&key, value, other_keys),
            };
            if let Err(cause) = result {
                parsed.problems.push((key, cause));
            }
        }
        parsed.dead_letters = target.map(|target| (target, receives));
        parsed
    }

    fn add(&mut self, key: &str, value: Value, other_keys: &[&str]) -> anyhow::Result<()> {
        let Some(attribute) = Attribute::from_name(key) else {
            let settable = Attribute::ALL
                .into_iter()
                .filter(|attribute| attribute.definition().value_type.is_some());
            let known = settable
                .map(|attribute| attribute.as_str())
                .chain([DEAD_LETTER_QUEUE, MAX_RECEIVE_COUNT])
                .chain(other_keys.iter().copied());
            return Err(unknown_attribute(key, known));
        };
        let Some(value_type) = attribute.definition().value_type else {
            bail!("the attribute is read-only");
        };
        let value = without_unit(key, text(value)?)?;
        if let Err(error) = AttributeChanges::parse([(key, &*value)]) {
            return Err(expected_form(key, value_type).map_or_else(|| explain(error), Error::msg));
        }
        self.attributes.insert(key.to_owned(), value);
        Ok(())
    }
}

/// A `RedrivePolicy` as the only attribute. The API requires `target` to be an ARN.
pub fn redrive_policy(target: &str, receives: u32) -> Strings {
    let policy = json!({ "deadLetterTargetArn": target, "maxReceiveCount": receives });
    Strings::from([(REDRIVE_POLICY.to_owned(), policy.to_string())])
}

/// An error of the SQS parsers, with the detail that AWS's message omits.
pub fn explain(error: SqsError) -> Error {
    match error.detail {
        Some(detail) => anyhow!("{} ({detail})", error.message.trim_end_matches('.')),
        None => anyhow!(error.message),
    }
}

fn parse_receives(value: Value) -> anyhow::Result<u32> {
    let count = text(value)?.parse().ok();
    let count = count.filter(|count| (1..=RECEIVES_MAX).contains(count));
    count.with_context(|| format!("expected an integer from 1 to {RECEIVES_MAX}"))
}

/// The values of a simple type, which SQS does not name in its errors.
fn expected_form(key: &str, value_type: ValueType) -> Option<String> {
    let form = match (value_type, Unit::of(key)) {
        (ValueType::Integer(lowest, highest), Some(Unit::Seconds)) => format!(
            "an integer from {lowest} to {highest}, or a duration from {} to {}",
            duration_text(lowest),
            duration_text(highest)
        ),
        (ValueType::Integer(lowest, highest), Some(Unit::Bytes) | None) => {
            format!("an integer from {lowest} to {highest}")
        }
        (ValueType::Bytes(highest), _) => {
            format!("a size from 1 to {highest} bytes, such as 512MiB")
        }
        (ValueType::Boolean, _) => "true or false".to_owned(),
        (ValueType::OneOf(strings), _) => strings.join(" or "),
        _ => return None,
    };
    Some(format!("expected {form}"))
}

/// A duration in the largest unit that gives a whole number.
fn duration_text(seconds: u32) -> String {
    let mut units = [(86_400, 'd'), (3_600, 'h'), (60, 'm')].into_iter();
    match units.find(|(length, _)| seconds > 0 && seconds.is_multiple_of(*length)) {
        Some((length, unit)) => format!("{}{unit}", seconds / length),
        None => format!("{seconds}s"),
    }
}

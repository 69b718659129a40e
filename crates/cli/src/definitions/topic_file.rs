//! The topics of a queues file. Their tables are named `topic:NAME`, which no queue can be.
//!
//! Only the form is checked here. Values depend on each other and on the existing topic, so they are validated when the
//! changes are planned.

use super::file_entry::{
    DEAD_LETTER_QUEUE, Problem, Strings, TAGS, parse_target, tag_texts, text, unknown_attribute,
};
use super::subscriber::masked;
use super::topic_rules::{check_tags, settable_attributes};
use anyhow::{anyhow, ensure};
use hikyaku_sns::arn::{FIFO_SUFFIX, is_topic_name};
use hikyaku_sns::subscription_attributes;
use std::collections::BTreeMap;
use toml::{Table, Value};

pub const TOPIC_PREFIX: &str = "topic:";
pub const SUBSCRIPTIONS: &str = "subscriptions";

/// A topic as the file declares it.
#[derive(Clone, Debug, Default)]
pub struct WantedTopic {
    pub attributes: Strings,
    /// All tags, if the file has any for the topic.
    pub tags: Option<Strings>,
    /// The attributes of each subscription by its endpoint, both as written.
    pub subscriptions: BTreeMap<String, Strings>,
}

/// The name of a topic's table.
pub fn table_name(topic: &str) -> String {
    format!("{TOPIC_PREFIX}{topic}")
}

/// What a table declares, such as `topic`, and its name.
pub fn kind_and_name(table: &str) -> (&str, &str) {
    match table.split_once(':') {
        Some((kind @ ("topic" | "bus" | "schedule"), name)) => (kind, name),
        Some(_) | None => ("queue", table),
    }
}

/// What a table declares, as messages name it.
pub fn subject(table: &str) -> String {
    let (kind, name) = kind_and_name(table);
    format!("{kind} {name}")
}

/// How errors and plans name a key of a subscription; the subscription itself if the key is empty.
pub fn subscription_key(endpoint: &str, key: &str) -> String {
    let separator = if key.is_empty() { "" } else { ": " };
    format!("subscription {}{separator}{key}", masked(endpoint))
}

/// Parses a topic's table, and adds what is wrong with it to `problems`.
pub fn parse_topic(name: &str, table: Table, problems: &mut Vec<Problem>) -> WantedTopic {
    let mut wanted = WantedTopic::default();
    let mut report = |key: &str, cause: anyhow::Error| {
        problems.push(Problem::new(&table_name(name), key, cause))
    };
    if !is_topic_name(name) {
        report(
            "",
            anyhow!("invalid name: expected 1 to 256 letters, digits, hyphens or underscores"),
        );
        return wanted;
    }
    for (key, value) in table {
        let parsed = match (key.as_str(), value) {
            (SUBSCRIPTIONS, Value::Table(subscriptions)) => {
                for (endpoint, value) in subscriptions {
                    let attributes = parse_subscription(&endpoint, value, &mut report);
                    wanted.subscriptions.insert(endpoint, attributes);
                }
                Ok(())
            }
            (SUBSCRIPTIONS, _) => Err(anyhow!(
                "expected a table by endpoint, such as {{ orders = {{}} }}"
            )),
            (TAGS, value) => tag_texts(value)
                .and_then(|tags| check_tags(wanted.tags.insert(tags)).map_err(anyhow::Error::msg)),
            ("fifo" | "FifoTopic", value) => check_type(name, &value),
            (_, value) => {
                let known = settable_attributes().chain([TAGS, SUBSCRIPTIONS]);
                parse_attribute(&key, value, known)
                    .map(|it| wanted.attributes.extend([(key.clone(), it)]))
            }
        };
        if let Err(cause) = parsed {
            report(&key, cause);
        }
    }
    wanted
}

fn parse_subscription(
    endpoint: &str,
    value: Value,
    report: &mut impl FnMut(&str, anyhow::Error),
) -> Strings {
    let mut attributes = Strings::new();
    let Value::Table(table) = value else {
        let cause = anyhow!("expected a table of attributes, which may be empty: {{}}");
        report(&subscription_key(endpoint, ""), cause);
        return attributes;
    };
    for (key, value) in table {
        let parsed = match key.as_str() {
            DEAD_LETTER_QUEUE => parse_target(value),
            "fifo" => Err(anyhow!(
                "quote a name that contains a dot: \"{}.fifo\"",
                masked(endpoint)
            )),
            _ => parse_attribute(
                &key,
                value,
                subscription_attributes::NAMES
                    .into_iter()
                    .chain([DEAD_LETTER_QUEUE]),
            ),
        };
        match parsed {
            Ok(text) => attributes.extend([(key, text)]),
            Err(cause) => report(&subscription_key(endpoint, &key), cause),
        }
    }
    attributes
}

fn parse_attribute(
    key: &str,
    value: Value,
    known: impl Iterator<Item = &'static str>,
) -> anyhow::Result<String> {
    let known: Vec<_> = known.collect();
    if !known.contains(&key) {
        return Err(unknown_attribute(key, known.into_iter()));
    }
    text(value)
}

/// The name decides the type of a topic; a key may only confirm it.
fn check_type(name: &str, value: &Value) -> anyhow::Result<()> {
    let is_fifo = name.ends_with(FIFO_SUFFIX);
    let confirms = text(value.clone())?.eq_ignore_ascii_case(&is_fifo.to_string());
    ensure!(
        confirms,
        "a topic is FIFO exactly if its quoted name ends with .fifo, as in [\"{TOPIC_PREFIX}events.fifo\"]"
    );
    Ok(())
}

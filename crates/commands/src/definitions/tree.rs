//! The topics, buses and schedules of a queues file, as trees of attribute maps.
//!
//! Only the form is checked here. Values depend on each other and on what exists, so they are validated when the changes
//! are planned.

use super::file_entry::{
    DEAD_LETTER_QUEUE, Problem, Strings, TAGS, parse_target, tag_texts, text, unknown_attribute,
    without_unit,
};
use super::place::{Kind, Place};
use super::subscriber::masked;
use super::topic_rules::{check_tags, settable_attributes};
use anyhow::{bail, ensure};
use hikyaku_admin_api::attribute_table::{AttributeTable, TARGET};
use hikyaku_sns::arn::{FIFO_SUFFIX, is_topic_name};
use hikyaku_sns::subscription_attributes;
use std::collections::BTreeMap;
use toml::{Table, Value};

/// A resource with everything below it.
#[derive(Clone, Debug, Default)]
pub struct Definition {
    pub attributes: Strings,
    /// All tags, if the file has any for it.
    pub tags: Option<Strings>,
    /// Its subscriptions, rules or targets, by their names as written.
    pub children: BTreeMap<String, Definition>,
}

impl Definition {
    pub fn new(attributes: Strings) -> Self {
        Self {
            attributes,
            ..Self::default()
        }
    }

    /// Parses the table of a resource, and adds what is wrong with it to `problems`.
    pub fn parse(place: &Place, table: Table, problems: &mut Vec<Problem>) -> Self {
        let mut definition = Self::default();
        if place.kind == Kind::Topic && !is_topic_name(&place.name) {
            let cause = "invalid name: expected 1 to 256 letters, digits, hyphens or underscores";
            problems.push(place.problem("", cause));
            return definition;
        }
        if place.kind == Kind::Target {
            definition
                .attributes
                .insert(TARGET.to_owned(), place.name.clone());
        }
        for (key, value) in table {
            if place
                .kind
                .children()
                .is_some_and(|(children, _)| children == key)
            {
                for (name, value) in expect_table(place, &key, value, problems) {
                    let child = place.child(&name);
                    let table = expect_table(&child, "", value, problems);
                    definition
                        .children
                        .insert(name, Self::parse(&child, table, problems));
                }
            } else if let Err(cause) = definition.parse_key(place, &key, value) {
                problems.push(place.problem(&key, cause));
            }
        }
        definition
    }

    fn parse_key(&mut self, place: &Place, key: &str, value: Value) -> anyhow::Result<()> {
        let known = known_keys(place.kind);
        let text = match (place.kind, key, value) {
            (Kind::Topic, TAGS, value) => {
                return check_tags(self.tags.insert(tag_texts(value)?)).map_err(anyhow::Error::msg);
            }
            (Kind::Topic, "fifo" | "FifoTopic", value) => {
                return check_topic_type(&place.name, value);
            }
            (Kind::Subscription, "fifo", _) => {
                bail!(
                    "quote a name that contains a dot: \"{}.fifo\"",
                    masked(&place.name)
                )
            }
            (Kind::Subscription, DEAD_LETTER_QUEUE, value) => parse_target(value)?,
            _ if !known.contains(&key) => return Err(unknown_attribute(key, known.into_iter())),
            (Kind::Bus | Kind::Rule | Kind::Target | Kind::Schedule, _, Value::Datetime(time)) => {
                time.to_string()
            }
            (_, _, value) => without_unit(key, text(value)?)?,
        };
        self.attributes.insert(key.to_owned(), text);
        Ok(())
    }
}

fn known_keys(kind: Kind) -> Vec<&'static str> {
    let mut keys: Vec<_> = match kind {
        Kind::Queue => unreachable!("queues have a parser of their own"),
        Kind::Topic => settable_attributes().chain([TAGS]).collect(),
        Kind::Subscription => [&subscription_attributes::NAMES[..], &[DEAD_LETTER_QUEUE]].concat(),
        Kind::Bus => AttributeTable::BUS.names().collect(),
        Kind::Rule => AttributeTable::RULE.names().collect(),
        Kind::Target => AttributeTable::TARGET.names().collect(),
        Kind::Schedule => AttributeTable::SCHEDULE.names().collect(),
    };
    keys.extend(kind.children().map(|(key, _)| key));
    keys
}

fn expect_table(place: &Place, key: &str, value: Value, problems: &mut Vec<Problem>) -> Table {
    let hint = match (value, place.kind) {
        (Value::Table(table), _) => return table,
        (_, Kind::Topic) => " by endpoint, such as { orders = {} }",
        (_, Kind::Subscription) => " of attributes, which may be empty: {}",
        _ => "",
    };
    problems.push(place.problem(key, format!("expected a table{hint}")));
    Table::new()
}

/// The name decides the type of a topic; a key may only confirm it.
fn check_topic_type(name: &str, value: Value) -> anyhow::Result<()> {
    let is_fifo = name.ends_with(FIFO_SUFFIX);
    let confirms = text(value)?.eq_ignore_ascii_case(&is_fifo.to_string());
    ensure!(
        confirms,
        "a topic is FIFO exactly if its quoted name ends with .fifo, as in [\"topic:events.fifo\"]"
    );
    Ok(())
}

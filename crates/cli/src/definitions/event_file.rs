//! The buses and schedules of a queues file. Their tables are named `bus:NAME` and `schedule:[GROUP/]NAME`.
//!
//! Only the form is checked here. Values are validated when the changes are planned.

use super::file_entry::{Problem, Strings, text, unknown_attribute};
use hikyaku_admin_api::attribute_table::{AttributeTable, TARGET};
use std::collections::BTreeMap;
use toml::{Table, Value};
use toml_edit::{Item, TableLike};

pub const BUS_PREFIX: &str = "bus:";
pub const SCHEDULE_PREFIX: &str = "schedule:";
pub const RULES: &str = "rules";
pub const TARGETS: &str = "targets";

/// The nesting of a schedule's table.
pub const SCHEDULE_LEVELS: &[Level] = &[(AttributeTable::SCHEDULE, None)];

/// The nesting of a bus's table.
pub const BUS_LEVELS: &[Level] = &[
    (AttributeTable::BUS, Some(RULES)),
    (AttributeTable::RULE, Some(TARGETS)),
    (AttributeTable::TARGET, None),
];

/// The attributes of a table, and the key of its children.
pub type Level = (AttributeTable, Option<&'static str>);

/// A schedule, a bus with its rules, a rule with its targets, or a target.
#[derive(Clone, Debug, Default)]
pub struct Definition {
    pub attributes: Strings,
    pub children: BTreeMap<String, Definition>,
}

impl Definition {
    /// Parses what is at `path` in the table `name`, and adds what is wrong with it to `problems`.
    pub fn parse(
        name: &str,
        path: &str,
        table: Table,
        levels: &[Level],
        problems: &mut Vec<Problem>,
    ) -> Self {
        let (known, children_key) = levels[0];
        let mut definition = Self::default();
        for (key, value) in table {
            let path = nested_key(path, &key);
            if children_key != Some(key.as_str()) {
                match parse_attribute(known, children_key, &key, value) {
                    Ok(text) => definition.attributes.extend([(key, text)]),
                    Err(cause) => problems.push(Problem::new(name, &path, cause)),
                }
                continue;
            }
            for (child, value) in expect_table(name, &path, value, problems) {
                let path = nested_key(&path, &child);
                let table = expect_table(name, &path, value, problems);
                let mut parsed = Self::parse(name, &path, table, &levels[1..], problems);
                if key == TARGETS {
                    parsed
                        .attributes
                        .entry(TARGET.to_owned())
                        .or_insert_with(|| child.clone());
                }
                definition.children.insert(child, parsed);
            }
        }
        definition
    }
}

fn expect_table(name: &str, path: &str, value: Value, problems: &mut Vec<Problem>) -> Table {
    if let Value::Table(table) = value {
        return table;
    }
    problems.push(Problem::new(name, path, "expected a table"));
    Table::new()
}

fn parse_attribute(
    known: AttributeTable,
    children_key: Option<&'static str>,
    key: &str,
    value: Value,
) -> anyhow::Result<String> {
    if known.names().all(|name| name != key) {
        return Err(unknown_attribute(key, known.names().chain(children_key)));
    }
    match value {
        Value::Datetime(time) => Ok(time.to_string()),
        other => text(other),
    }
}

/// The `NAME=VALUE` arguments of a command.
pub fn given_attributes(
    known: AttributeTable,
    given: Vec<(String, String)>,
) -> anyhow::Result<Strings> {
    let mut attributes = Strings::new();
    for (key, value) in given {
        if known.names().all(|name| name != key) {
            return Err(unknown_attribute(&key, known.names()).context(key));
        }
        anyhow::ensure!(!attributes.contains_key(&key), "{key} is given twice");
        attributes.insert(key, value);
    }
    Ok(attributes)
}

/// How errors and plans name a key below `path`, as in `rules.paid.State`.
pub fn nested_key(path: &str, key: &str) -> String {
    let separator = if path.is_empty() { "" } else { "." };
    format!("{path}{separator}{key}")
}

/// The line numbers of all keys below `path`.
pub fn nested_lines(
    path: &str,
    item: &Item,
    line_of: &impl Fn(&Item, &str) -> usize,
) -> Vec<(String, usize)> {
    let mut lines = Vec::new();
    for (key, child) in item.as_table_like().into_iter().flat_map(TableLike::iter) {
        let path = nested_key(path, key);
        lines.extend(nested_lines(&path, child, line_of));
        lines.push((path, line_of(item, key)));
    }
    lines
}

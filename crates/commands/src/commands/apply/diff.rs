//! What the comparisons of all kinds of resources have in common: rows of the output, and the requests that follow. No I/O.
//!
//! Values are compared as the server would store them, so that applying a file twice changes nothing.

use crate::definitions::file_entry::{Problem, Strings};
use crate::definitions::place::{Kind, Place};
use clap::Args;
use hikyaku_admin_api::operations::QueueOperation;
use serde_json::{Value, json};
use std::collections::BTreeMap;

// How to treat queues and settings that the file omits.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Pruning {
    /// Delete queues that are not in the file, including their messages. Dead-letter queues in use are kept. If the file
    /// has topics, also delete the topics and subscriptions that are not in it; likewise buses, rules and targets, and the
    /// recurring schedules of the groups that it uses.
    #[arg(long)]
    pub delete_others: bool,

    /// Reset attributes that the file omits to their defaults, and remove tags that it omits.
    #[arg(long)]
    pub reset_omitted: bool,
}

/// The differences between a file and a tenant.
#[derive(Debug, Default)]
pub struct Diff {
    pub pruning: Pruning,
    /// The `REGION:ACCOUNT` of the destinations of rules and schedules.
    pub home: String,
    /// The rows of the output.
    pub changes: Vec<Change>,
    /// Settings that the file omits and that are not reset.
    pub omitted: Vec<Change>,
    pub warnings: Vec<String>,
    /// Whether an endpoint has denied listing what may use the queues and topics to delete.
    pub has_unknown_references: bool,
    /// Whether the file has a password for an existing subscription. Servers mask theirs, so it may differ.
    pub has_uncompared_password: bool,
    pub problems: Vec<Problem>,
    /// The changes that name a new destination, which has to exist.
    pub required: Vec<Change>,
    /// The tables that rules and schedules send to afterwards, each with a table that refers to it.
    pub references: BTreeMap<String, String>,
    pub updates: Vec<Step>,
    pub deletions: Vec<Step>,
    /// The kind of each resource to delete.
    pub deleted: Vec<Kind>,
}

/// A difference in one setting or resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The name of the file's table.
    pub table: String,
    pub what: String,
    pub before: String,
    pub after: String,
}

impl Change {
    pub fn new(place: &Place, key: &str, before: &str, after: &str) -> Self {
        Self {
            table: place.table.clone(),
            what: place.label(key),
            before: before.to_owned(),
            after: after.to_owned(),
        }
    }
}

/// An SQS action or an admin operation. A redrive policy in it may have a queue's name instead of its ARN, which is
/// unknown until that queue exists.
#[derive(Debug)]
pub struct Step {
    pub place: Place,
    pub operation: &'static str,
    pub request: Value,
}

impl Step {
    pub fn new(place: &Place, operation: &'static str, request: Value) -> Self {
        Self {
            place: place.clone(),
            operation,
            request,
        }
    }
}

impl Diff {
    pub fn update<O: QueueOperation>(&mut self, place: &Place, request: &O) {
        self.updates
            .push(Step::new(place, O::DECLARATION.name, json!(request)));
    }

    pub fn delete<O: QueueOperation>(&mut self, place: &Place, request: &O) {
        self.list_deletion(place);
        self.deletions
            .push(Step::new(place, O::DECLARATION.name, json!(request)));
    }

    pub fn list_creation(&mut self, place: &Place) {
        self.changes.push(Change::new(place, "created", "", ""));
    }

    pub fn list_deletion(&mut self, place: &Place) {
        self.deleted.push(place.kind);
        self.changes.push(Change::new(place, "deleted", "", ""));
    }

    pub fn warn(&mut self, place: &Place, text: &str) {
        self.warnings.push(format!("{}: {text}", place.subject()));
    }

    /// How many resources of these kinds are to be deleted.
    pub fn count_deleted(&self, kinds: &[Kind]) -> usize {
        self.deleted
            .iter()
            .filter(|kind| kinds.contains(kind))
            .count()
    }

    /// The attributes to set. Those that are omitted get an empty value, or else are listed as omitted.
    pub fn with_resets(&mut self, place: &Place, declared: &Strings, current: &Strings) -> Strings {
        let mut wanted = declared.clone();
        for (key, value) in current
            .iter()
            .filter(|(key, _)| !declared.contains_key(*key))
        {
            if self.pruning.reset_omitted {
                wanted.insert(key.clone(), String::new());
            } else {
                self.omitted.push(Change::new(place, key, value, ""));
            }
        }
        wanted
    }

    /// Adds a row for each of the keys whose value differs, and returns their new values.
    pub fn list_changes<'a>(
        &mut self,
        place: &Place,
        keys: impl IntoIterator<Item = &'a str>,
        before: &Strings,
        after: &Strings,
    ) -> Strings {
        let mut changed = Strings::new();
        for key in keys {
            let (old, new) = (value(before, key), value(after, key));
            // An input is sent byte for byte, so only the layout of patterns and policies is insignificant.
            let ignores_layout =
                key == "EventPattern" || matches!(place.kind, Kind::Topic | Kind::Subscription);
            if !(old == new || (ignores_layout && is_same(old, new))) {
                self.changes.push(Change::new(place, key, old, new));
                changed.insert(key.to_owned(), new.to_owned());
            }
        }
        changed
    }

    /// The tags to set and to remove; `None` if the file leaves them as they are.
    pub fn changed_tags(
        &self,
        wanted: Option<&Strings>,
        current: &Strings,
    ) -> Option<(Strings, Vec<String>)> {
        let mut set = wanted
            .cloned()
            .or(self.pruning.reset_omitted.then(Strings::new))?;
        let removed = current
            .keys()
            .filter(|tag| !set.contains_key(*tag))
            .cloned()
            .collect();
        set.retain(|tag, value| current.get(tag) != Some(&*value));
        Some((set, removed))
    }

    /// Lists the changed or omitted tags, and returns those to set and to remove.
    pub fn list_tags(
        &mut self,
        place: &Place,
        wanted: Option<&Strings>,
        current: &Strings,
    ) -> (Strings, Vec<String>) {
        let change = |tag: &str, after: &str| {
            Change::new(place, &format!("tag {tag}"), value(current, tag), after)
        };
        let Some((set, removed)) = self.changed_tags(wanted, current) else {
            self.omitted
                .extend(current.keys().map(|tag| change(tag, "")));
            return Default::default();
        };
        self.changes
            .extend(set.iter().map(|(tag, value)| change(tag, value)));
        self.changes
            .extend(removed.iter().map(|tag| change(tag, "")));
        (set, removed)
    }

    /// Warns if a store of messages keeps them for fewer seconds afterwards. Zero means that it is off.
    pub fn check_retention(&mut self, place: &Place, store: &str, before: u32, after: u32) {
        if after == 0 && before > 0 {
            self.warn(
                place,
                &format!("turning off its {store} deletes the messages in it"),
            );
        } else if after < before {
            self.warn(
                place,
                &format!(
                    "shortening its {store} from {before} s to {after} s deletes older messages"
                ),
            );
        }
    }
}

/// The value of a key; empty if it is not set.
pub fn value<'a>(strings: &'a Strings, key: &str) -> &'a str {
    strings.get(key).map_or("", String::as_str)
}

/// Whether two texts of an attribute mean the same; those of policies are JSON.
pub fn is_same(one: &str, other: &str) -> bool {
    let json = |text: &str| {
        let value: Option<Value> = serde_json::from_str(text).ok();
        value.filter(Value::is_object)
    };
    one == other || json(one).is_some_and(|one| json(other) == Some(one))
}

/// Applies attributes with `update`. An error comes with the offending key, which is one without which it disappears.
pub fn locate<T, E: PartialEq>(
    wanted: &Strings,
    update: impl Fn(&Strings) -> Result<T, E>,
) -> Result<T, (&str, E)> {
    update(wanted).map_err(|error| {
        let is_cause = |key: &&String| {
            let mut others = wanted.clone();
            others.remove(*key);
            !update(&others).is_err_and(|remaining| remaining == error)
        };
        (
            wanted.keys().find(is_cause).map_or("", String::as_str),
            error,
        )
    })
}

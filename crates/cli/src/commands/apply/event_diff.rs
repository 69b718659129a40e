//! Compares buses and schedules with their declarations. No I/O.
//!
//! Values are compared as the server would store them, so that applying a file twice changes nothing.

use super::diff::{Change, is_same};
use crate::definitions::event_file::{
    BUS_PREFIX, Definition, RULES, SCHEDULE_PREFIX, TARGETS, nested_key,
};
use crate::definitions::event_rules::Resource;
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, Problem, Strings};
use hikyaku_admin_api::attribute_table::TARGET;
use hikyaku_admin_api::buses::{
    CreateBus, DeleteBus, DeleteRule, PutRule, RULE_TARGETS_MAX, UpdateBus,
};
use hikyaku_admin_api::operations::QueueOperation;
use hikyaku_admin_api::schedules::{CreateSchedule, DeleteSchedule, UpdateSchedule};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The changes that make buses and schedules match a file.
#[derive(Debug, Default)]
pub struct EventDiff {
    /// The tenant's `REGION:ACCOUNT`.
    pub home: String,
    /// Whether omitted attributes return to their defaults.
    pub resets: bool,
    /// Whether omitted rules and targets are deleted.
    pub prunes: bool,
    /// The creations of buses, which precede the rules and schedules that send to them.
    pub creations: Vec<Step>,
    pub updates: Vec<Step>,
    pub deletions: Vec<Step>,
    /// The number of buses, rules, targets and schedules to delete.
    pub deleted: usize,
    /// The changes as rows of the output.
    pub changes: Vec<Change>,
    /// Settings that the file omits and that are not reset.
    pub omitted: Vec<Change>,
    /// The destinations in use afterwards, each with a table that refers to it.
    pub references: BTreeMap<String, String>,
    /// The changes that name a new destination, which has to exist.
    pub required: Vec<Change>,
    pub problems: Vec<Problem>,
}

/// An admin operation, with the table that causes it.
#[derive(Debug)]
pub struct Step {
    pub table: String,
    pub operation: &'static str,
    pub request: Value,
}

impl Step {
    fn new<O: QueueOperation>(table: &str, request: &O) -> Self {
        Self {
            table: table.to_owned(),
            operation: O::DECLARATION.name,
            request: json!(request),
        }
    }
}

impl EventDiff {
    pub fn compare_schedule(
        &mut self,
        name: &str,
        wanted: &Definition,
        current: Option<&Definition>,
    ) {
        let table = &format!("{SCHEDULE_PREFIX}{name}");
        if let Some(attributes) = self.compare(table, "", Resource::Schedule(name), wanted, current)
        {
            let name = name.to_owned();
            self.updates.push(match current {
                Some(_) => Step::new(table, &UpdateSchedule { name, attributes }),
                None => Step::new(table, &CreateSchedule { name, attributes }),
            });
        }
    }

    pub fn compare_bus(&mut self, bus: &str, wanted: &Definition, current: Option<&Definition>) {
        let table = &format!("{BUS_PREFIX}{bus}");
        if let Some(attributes) = self.compare(table, "", Resource::Bus(bus), wanted, current) {
            let name = bus.to_owned();
            match current {
                Some(_) => self
                    .updates
                    .push(Step::new(table, &UpdateBus { name, attributes })),
                None => self
                    .creations
                    .push(Step::new(table, &CreateBus { name, attributes })),
            }
        }
        for (name, rule) in &wanted.children {
            self.compare_rule(
                bus,
                name,
                rule,
                current.and_then(|bus| bus.children.get(name)),
            );
        }
        for (name, rule) in undeclared(wanted, current) {
            match self.prunes {
                true => self.delete_rule(bus, name),
                false => self.keep(table, rule),
            }
        }
    }

    fn compare_rule(
        &mut self,
        bus: &str,
        name: &str,
        wanted: &Definition,
        current: Option<&Definition>,
    ) {
        let (table, path) = (&format!("{BUS_PREFIX}{bus}"), nested_key(RULES, name));
        let target_path = |id: &str| format!("{path}.{TARGETS}.{id}");
        let listed = self.changes.len();
        let attributes = self.compare(table, &path, Resource::Rule { bus, name }, wanted, current);
        let mut request = PutRule {
            bus: bus.to_owned(),
            name: name.to_owned(),
            attributes: attributes.unwrap_or_default(),
            ..PutRule::default()
        };
        for (id, target) in &wanted.children {
            let current = current.and_then(|rule| rule.children.get(id));
            if let Some(attributes) = self.compare(
                table,
                &target_path(id),
                Resource::Target(id),
                target,
                current,
            ) {
                request.targets.insert(id.clone(), attributes);
            }
        }
        for (id, target) in undeclared(wanted, current) {
            if self.prunes {
                request.remove_targets.push(id.clone());
                self.list_deletion(table, &target_path(id));
            } else {
                self.keep(table, target);
            }
        }
        let kept = undeclared(wanted, current).count() - request.remove_targets.len();
        if wanted.children.len() + kept > RULE_TARGETS_MAX {
            let mut cause = format!("a rule has at most {RULE_TARGETS_MAX} targets");
            if kept > 0 {
                cause.push_str("; those that the file omits stay without --delete-others");
            }
            self.problems.push(Problem::new(table, &path, cause));
        }
        if self.changes.len() > listed {
            self.updates.push(Step::new(table, &request));
        }
    }

    /// The attributes to set, if the resource is new or differs.
    fn compare(
        &mut self,
        table: &str,
        path: &str,
        resource: Resource<'_>,
        wanted: &Definition,
        current: Option<&Definition>,
    ) -> Option<Strings> {
        let before = current
            .map(|current| current.attributes.clone())
            .unwrap_or_default();
        let mut after = wanted.attributes.clone();
        for (key, value) in &before {
            if !self.resets && !after.contains_key(key) {
                self.omitted
                    .push(Change::new(table, &nested_key(path, key), value, ""));
                after.insert(key.clone(), value.clone());
            }
        }
        let known = resource.attribute_table();
        let request = match known.request(&after, &self.home) {
            Ok(request) => request,
            Err(invalid) => {
                self.problems.push(Problem::new(
                    table,
                    &nested_key(path, &invalid.name),
                    invalid.cause,
                ));
                return None;
            }
        };
        let after = known.attributes(&request, &self.home);
        self.refer(table, &after);
        if current.is_none() {
            self.changes.push(Change::new(
                table,
                format!("{path} created").trim_start(),
                "",
                "",
            ));
        }
        let mut changed = Strings::new();
        for key in known.names() {
            let [old, new] =
                [&before, &after].map(|attributes| attributes.get(key).map_or("", String::as_str));
            // An input is sent byte for byte, so only the layout of a pattern is insignificant.
            if old == new || (key == "EventPattern" && is_same(old, new)) {
                continue;
            }
            let change = Change::new(table, &nested_key(path, key), old, new);
            if matches!(key, TARGET | DEAD_LETTER_QUEUE) && !new.is_empty() {
                self.required.push(change.clone());
            }
            self.changes.push(change);
            changed.insert(key.to_owned(), new.to_owned());
        }
        // An unchanged schedule is not validated: it may have ended since it was created.
        if current.is_some() && changed.is_empty() {
            return None;
        }
        if let Err(cause) = resource.validate(request, &self.home) {
            self.problems.push(Problem::new(table, path, cause));
        }
        Some(changed)
    }

    /// Records the destinations of something that stays.
    pub fn keep(&mut self, table: &str, definition: &Definition) {
        self.refer(table, &definition.attributes);
        for child in definition.children.values() {
            self.keep(table, child);
        }
    }

    fn refer(&mut self, table: &str, attributes: &Strings) {
        for key in [TARGET, DEAD_LETTER_QUEUE] {
            self.references.extend(
                attributes
                    .get(key)
                    .map(|destination| (destination.clone(), table.to_owned())),
            );
        }
    }

    pub fn delete_schedule(&mut self, name: String) {
        let table = &format!("{SCHEDULE_PREFIX}{name}");
        self.list_deletion(table, "");
        self.deletions
            .push(Step::new(table, &DeleteSchedule { name }));
    }

    pub fn delete_bus(&mut self, name: String, current: &Definition) {
        let table = &format!("{BUS_PREFIX}{name}");
        for rule in current.children.keys() {
            self.delete_rule(&name, rule);
        }
        self.list_deletion(table, "");
        self.deletions.push(Step::new(table, &DeleteBus { name }));
    }

    fn delete_rule(&mut self, bus: &str, name: &str) {
        let table = &format!("{BUS_PREFIX}{bus}");
        self.list_deletion(table, &nested_key(RULES, name));
        let (bus, name) = (bus.to_owned(), name.to_owned());
        self.deletions
            .push(Step::new(table, &DeleteRule { bus, name }));
    }

    fn list_deletion(&mut self, table: &str, path: &str) {
        self.deleted += 1;
        self.changes.push(Change::new(
            table,
            format!("{path} deleted").trim_start(),
            "",
            "",
        ));
    }
}

/// The existing children that a declaration omits.
fn undeclared<'a>(
    wanted: &'a Definition,
    current: Option<&'a Definition>,
) -> impl Iterator<Item = (&'a String, &'a Definition)> {
    let existing = current.into_iter().flat_map(|current| &current.children);
    existing.filter(move |(name, _)| !wanted.children.contains_key(*name))
}

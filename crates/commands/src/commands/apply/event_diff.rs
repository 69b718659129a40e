//! Compares buses and schedules with their declarations. No I/O.

use super::diff::{Change, Diff};
use crate::definitions::event_rules::{table_of, validate};
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, Strings};
use crate::definitions::place::Place;
use crate::definitions::tree::Definition;
use hikyaku_admin_api::attribute_table::{AttributeTable, TARGET};
use hikyaku_admin_api::buses::{CreateBus, DeleteRule, PutRule, RULE_TARGETS_MAX, UpdateBus};
use hikyaku_admin_api::schedules::{CreateSchedule, UpdateSchedule};

pub fn compare_schedule(
    diff: &mut Diff,
    name: &str,
    wanted: &Definition,
    current: Option<&Definition>,
) {
    let (place, name) = (&Place::schedule(name), name.to_owned());
    match (
        compare(diff, place, AttributeTable::SCHEDULE, wanted, current),
        current,
    ) {
        (Some(attributes), Some(_)) => diff.update(place, &UpdateSchedule { name, attributes }),
        (Some(attributes), None) => diff.update(place, &CreateSchedule { name, attributes }),
        (None, _) => {}
    }
}

pub fn compare_bus(diff: &mut Diff, name: &str, wanted: &Definition, current: Option<&Definition>) {
    let (place, name) = (&Place::bus(name), name.to_owned());
    match (
        compare(diff, place, AttributeTable::BUS, wanted, current),
        current,
    ) {
        (Some(attributes), Some(_)) => diff.update(place, &UpdateBus { name, attributes }),
        (Some(attributes), None) => diff.update(place, &CreateBus { name, attributes }),
        (None, _) => {}
    }
    for (name, rule) in &wanted.children {
        compare_rule(
            diff,
            place,
            name,
            rule,
            current.and_then(|bus| bus.children.get(name)),
        );
    }
    for (name, rule) in undeclared(wanted, current) {
        if diff.pruning.delete_others {
            delete_rule(diff, place, name);
        } else {
            keep(diff, place, rule);
        }
    }
}

fn compare_rule(
    diff: &mut Diff,
    bus: &Place,
    name: &str,
    wanted: &Definition,
    current: Option<&Definition>,
) {
    let (place, listed) = (&bus.child(name), diff.changes.len());
    let mut request = PutRule {
        bus: bus.name.clone(),
        name: name.to_owned(),
        attributes: compare(diff, place, AttributeTable::RULE, wanted, current).unwrap_or_default(),
        ..PutRule::default()
    };
    for (id, target) in &wanted.children {
        let current = current.and_then(|rule| rule.children.get(id));
        let changed = compare(
            diff,
            &place.child(id),
            AttributeTable::TARGET,
            target,
            current,
        );
        request
            .targets
            .extend(changed.map(|changed| (id.clone(), changed)));
    }
    for (id, target) in undeclared(wanted, current) {
        if diff.pruning.delete_others {
            request.remove_targets.push(id.clone());
            diff.list_deletion(&place.child(id));
        } else {
            keep(diff, place, target);
        }
    }
    let kept = undeclared(wanted, current).count() - request.remove_targets.len();
    if wanted.children.len() + kept > RULE_TARGETS_MAX {
        let mut cause = format!("a rule has at most {RULE_TARGETS_MAX} targets");
        if kept > 0 {
            cause.push_str("; those that the file omits stay without --delete-others");
        }
        diff.problems.push(place.problem("", cause));
    }
    if diff.changes.len() > listed {
        diff.update(place, &request);
    }
}

/// The attributes to set, if the resource is new or differs.
fn compare(
    diff: &mut Diff,
    place: &Place,
    known: AttributeTable,
    wanted: &Definition,
    current: Option<&Definition>,
) -> Option<Strings> {
    let before = current
        .map(|current| current.attributes.clone())
        .unwrap_or_default();
    let mut after = before.clone();
    after.extend(diff.with_resets(place, &wanted.attributes, &before));
    let request = known.request(&after, &diff.home);
    let request = request
        .map_err(|invalid| {
            diff.problems
                .push(place.problem(&invalid.name, invalid.cause))
        })
        .ok()?;
    let after = Definition::new(known.attributes(&request, &diff.home));
    keep(diff, place, &after);
    if current.is_none() {
        diff.list_creation(place);
    }
    let changed = diff.list_changes(place, known.names(), &before, &after.attributes);
    for key in [TARGET, DEAD_LETTER_QUEUE] {
        let destination = changed.get(key).filter(|name| !name.is_empty());
        diff.required
            .extend(destination.map(|name| Change::new(place, key, "", name)));
    }
    // An unchanged schedule is not validated: it may have ended since it was created.
    if current.is_some() && changed.is_empty() {
        return None;
    }
    if let Err(cause) = validate(place, request, &diff.home) {
        diff.problems.push(place.problem("", cause));
    }
    Some(changed)
}

/// Records the destinations of something that stays.
pub fn keep(diff: &mut Diff, place: &Place, definition: &Definition) {
    for key in [TARGET, DEAD_LETTER_QUEUE] {
        if let Some(destination) = definition.attributes.get(key) {
            diff.references
                .insert(table_of(destination, &diff.home), place.table.clone());
        }
    }
    for child in definition.children.values() {
        keep(diff, place, child);
    }
}

pub fn delete_rule(diff: &mut Diff, bus: &Place, name: &str) {
    let (place, bus, name) = (bus.child(name), bus.name.clone(), name.to_owned());
    diff.delete(&place, &DeleteRule { bus, name });
}

/// The existing children that a declaration omits.
fn undeclared<'a>(
    wanted: &'a Definition,
    current: Option<&'a Definition>,
) -> impl Iterator<Item = (&'a String, &'a Definition)> {
    let existing = current.into_iter().flat_map(|current| &current.children);
    existing.filter(move |(name, _)| !wanted.children.contains_key(*name))
}

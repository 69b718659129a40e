//! Validates schedules, buses, rules and targets with the server's own parsers.

use super::file_entry::{Strings, unknown_attribute};
use super::place::{Kind, Place, kind_and_name};
use crate::times::Time;
use anyhow::{anyhow, ensure};
use hikyaku_admin_api::attribute_table::{AttributeTable, short_destination};
use hikyaku_admin_api::schedules::{ScheduleSummary, split_name};
use hikyaku_aws::protocol::Input;
use hikyaku_events::action::Action;
use hikyaku_events::request::Request;
use hikyaku_scheduler::dry_run::check_schedule;
use hikyaku_sns::redaction::MASK;
use serde_json::{Value, json};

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
        ensure!(!attributes.contains_key(&key), "{key} is given twice");
        attributes.insert(key, value);
    }
    Ok(attributes)
}

/// Checks the name of a bus, rule, target or schedule, and the members that [`AttributeTable::request`] returned.
pub fn validate(place: &Place, mut members: Value, home: &str) -> anyhow::Result<()> {
    let name = place.name.as_str();
    let action = match place.kind {
        Kind::Schedule => return validate_schedule(name, members, home),
        Kind::Bus => {
            members["Name"] = name.into();
            Action::CreateEventBus
        }
        Kind::Rule => {
            members["EventBusName"] = kind_and_name(&place.table).1.into();
            members["Name"] = name.into();
            Action::PutRule
        }
        Kind::Target => {
            ensure!(
                members["Input"] != MASK && members["InputTransformer"]["InputTemplate"] != MASK,
                "the export's token could not read messages: replace {MASK} by the Input or InputTemplate"
            );
            members["Id"] = name.into();
            members = json!({ "Rule": "any", "Targets": [members] });
            Action::PutTargets
        }
        Kind::Queue | Kind::Topic | Kind::Subscription => unreachable!("they have other rules"),
    };
    let json = members.to_string();
    let parsed = Request::parse(action, Input::Json(json.as_bytes()), None);
    parsed.map(drop).map_err(|error| anyhow!(error.message))
}

/// The name of the table of a destination, which stays an ARN if another account owns it. An ARN has the region of the
/// client that wrote it, so only its account is compared.
pub fn table_of(destination: &str, home: &str) -> String {
    let account = home.rsplit(':').next().unwrap_or_default();
    let region = destination.split(':').nth(3).unwrap_or_default();
    short_destination(destination, &format!("{region}:{account}"))
}

/// Whether the `Input` of a schedule with this target is a request, which names the destination.
pub fn is_universal(target: &str) -> bool {
    target.starts_with("arn:aws:scheduler:::aws-sdk:")
}

/// Whether a schedule is exported and pruned. A one-time one is an application's data, and a finished one cannot be created.
pub fn is_recurring(schedule: &ScheduleSummary) -> bool {
    !is_one_time(&schedule.expression)
        && !schedule.ended
        && (schedule.next_tick.is_some() || schedule.state == "DISABLED")
}

pub fn is_one_time(expression: &str) -> bool {
    expression.starts_with("at(")
}

fn validate_schedule(name: &str, mut members: Value, home: &str) -> anyhow::Result<()> {
    ensure!(
        members["Target"]["Input"] != MASK,
        "the export's token could not read messages: replace {MASK} by the Input"
    );
    ensure!(
        members["ActionAfterCompletion"] != "DELETE"
            || !members["ScheduleExpression"]
                .as_str()
                .is_some_and(is_one_time),
        "a one-time schedule that deletes itself would fire again whenever the file is applied"
    );
    let (group, name) = split_name(name);
    members["GroupName"] = group.into();
    members["Name"] = name.into();
    let (region, account) = home.split_once(':').unwrap_or_default();
    let checked = check_schedule(
        &members.to_string(),
        region,
        account,
        Time::Relative(0).future_ms(),
    );
    checked.map_err(|error| anyhow!(error.message))
}

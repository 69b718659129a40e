//! Validates schedules, buses, rules and targets with the server's own parsers.

use crate::times::Time;
use anyhow::{anyhow, ensure};
use hikyaku_admin_api::attribute_table::AttributeTable;
use hikyaku_admin_api::schedules::{ScheduleSummary, split_name};
use hikyaku_aws::protocol::Input;
use hikyaku_events::action::Action;
use hikyaku_events::request::Request;
use hikyaku_scheduler::dry_run::check_schedule;
use hikyaku_sns::redaction::MASK;
use serde_json::{Value, json};

/// Something that a file declares, by its name or id.
#[derive(Clone, Copy, Debug)]
pub enum Resource<'a> {
    Schedule(&'a str),
    Bus(&'a str),
    Rule { bus: &'a str, name: &'a str },
    Target(&'a str),
}

impl Resource<'_> {
    pub fn attribute_table(self) -> AttributeTable {
        match self {
            Self::Schedule(_) => AttributeTable::SCHEDULE,
            Self::Bus(_) => AttributeTable::BUS,
            Self::Rule { .. } => AttributeTable::RULE,
            Self::Target(_) => AttributeTable::TARGET,
        }
    }

    /// Checks the name, and the members that [`AttributeTable::request`] returned.
    pub fn validate(self, mut members: Value, home: &str) -> anyhow::Result<()> {
        let action = match self {
            Self::Schedule(name) => return validate_schedule(name, members, home),
            Self::Bus(name) => {
                members["Name"] = name.into();
                Action::CreateEventBus
            }
            Self::Rule { bus, name } => {
                members["EventBusName"] = bus.into();
                members["Name"] = name.into();
                Action::PutRule
            }
            Self::Target(id) => {
                ensure!(
                    members["Input"] != MASK
                        && members["InputTransformer"]["InputTemplate"] != MASK,
                    "the export's token could not read messages: replace {MASK} by the Input or InputTemplate"
                );
                members["Id"] = id.into();
                members = json!({ "Rule": "any", "Targets": [members] });
                Action::PutTargets
            }
        };
        let json = members.to_string();
        let parsed = Request::parse(action, Input::Json(json.as_bytes()), None);
        parsed.map(drop).map_err(|error| anyhow!(error.message))
    }
}

/// Whether a schedule is exported and pruned. A one-time one is an application's data, and a finished one cannot be created.
pub fn is_recurring(schedule: &ScheduleSummary) -> bool {
    !is_one_time(&schedule.expression)
        && !schedule.ended
        && (schedule.next_tick.is_some() || schedule.state == "DISABLED")
}

fn is_one_time(expression: &str) -> bool {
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

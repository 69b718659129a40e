//! How `hikyaku bus` prints buses, the outcomes of their deliveries, and a tested event.

use crate::commands::deliveries::{self, tick};
use crate::output::table::Table;
use crate::output::{OutputArgs, note, write};
use anyhow::ensure;
use clap::builder::styling::Style;
use hikyaku_admin_api::attribute_table::TARGET;
use hikyaku_admin_api::buses::{
    BusDescription, BusSummary, RuleDescription, TargetDescription, TestedRule,
};
use serde_json::json;

pub fn list(output: &OutputArgs, buses: &[BusSummary]) -> anyhow::Result<()> {
    let mut table = Table::new(&["BUS", "RULES", "FAILING"]);
    for bus in buses {
        table.row([
            bus.name.clone(),
            bus.rules.to_string(),
            bus.failing_rules.to_string(),
        ]);
    }
    output.print(&table, || json!(buses))
}

/// Prints the targets of all rules, or of `only` one. The default table format has the settings above them.
pub fn bus(output: &OutputArgs, mut bus: BusDescription, only: Option<&str>) -> anyhow::Result<()> {
    if let Some(name) = only {
        bus.rules.retain(|rule| rule.name == name);
        ensure!(
            !bus.rules.is_empty(),
            "bus {} has no rule {name:?}",
            bus.name
        );
    }
    if !bus.complete {
        note(deliveries::INCOMPLETE);
    }
    if output.is_text() && output.has_headers() && !output.selects_columns() {
        let mut page = match only {
            Some(_) => rule_settings(&bus.rules[0]),
            None => bus_settings(&bus),
        };
        for rule in &bus.rules {
            if let Some(cause) = &rule.failing {
                page.row(["failing", &*format!("rule {}, target {cause}", rule.name)]);
            }
            if let Some(status) = &rule.status {
                page.row([format!("status of {}", rule.name), status.clone()]);
            }
            if rule.attributes.contains_key("ScheduleExpression") {
                page.row([format!("last tick of {}", rule.name), tick(rule.last_tick)]);
                page.row([format!("next tick of {}", rule.name), tick(rule.next_tick)]);
            }
        }
        write(&page.text(false, Style::new()))?;
        if bus.rules.is_empty() {
            return Ok(());
        }
        write("\n")?;
    }
    output.print(&targets(&bus.rules).about(&bus.name), || json!(bus))
}

fn bus_settings(bus: &BusDescription) -> Table {
    let mut page = Table::page();
    page.row(["ARN", &*bus.arn]);
    page.row(["events", &*bus.events.to_string()]);
    page.row(["rules", &*bus.rules.len().to_string()]);
    for (name, value) in &bus.attributes {
        page.row([name.as_str(), value.as_str()]);
    }
    page
}

fn rule_settings(rule: &RuleDescription) -> Table {
    let mut page = Table::page();
    for (name, value) in &rule.attributes {
        page.row([name.as_str(), value.as_str()]);
    }
    for target in &rule.targets {
        for (name, value) in &target.attributes {
            page.row([format!("target {}: {name}", target.id), value.clone()]);
        }
    }
    page
}

fn targets(rules: &[RuleDescription]) -> Table {
    let mut table = Table::new(
        &[
            &["RULE", "STATE", "MATCHED", "ID", "TARGET"][..],
            &deliveries::HEADINGS,
        ]
        .concat(),
    );
    let none = TargetDescription::default();
    for rule in rules {
        for target in rule
            .targets
            .iter()
            .chain(rule.targets.is_empty().then_some(&none))
        {
            let cells = [
                rule.name.clone(),
                rule.attributes
                    .get("State")
                    .map_or("ENABLED", String::as_str)
                    .to_owned(),
                rule.matched.to_string(),
                target.id.clone(),
                target.attributes.get(TARGET).cloned().unwrap_or_default(),
            ];
            table.row([&cells[..], &deliveries::cells(&target.deliveries)].concat());
        }
    }
    table
}

pub fn test(output: &OutputArgs, rules: &[TestedRule]) -> anyhow::Result<()> {
    let mut table = Table::new(&["RULE", "RESULT", "TARGET", "ERROR", "PAYLOAD"]);
    for rule in rules {
        let result = match (rule.matches, rule.enabled) {
            (true, true) => "match",
            (true, false) => "match, but disabled",
            (false, _) => "no match",
        };
        if rule.targets.is_empty() {
            table.row([&*rule.name, result, "", "", ""]);
        }
        for target in &rule.targets {
            let error = target.error.as_deref().unwrap_or_default();
            table.row([
                &*rule.name,
                result,
                &*target.target,
                error,
                &*target.payload,
            ]);
        }
    }
    output.print(&table, || json!(rules))
}

//! Reads the current buses and schedules of a tenant.

use super::state::{Sqs, find};
use crate::connection::admin::{RefusedAction, Rejected};
use crate::definitions::tree::Definition;
use anyhow::{Context, ensure};
use hikyaku_admin_api::buses::{Buses, DescribeBus, ListBuses};
use hikyaku_admin_api::schedules::{DescribeSchedule, ListSchedules, ScheduleSummary};
use tonic::Code;

/// All buses; `None` from an SQS endpoint or a release before 0.12.0, whose schedules cannot be read either.
pub async fn all_buses(sqs: &mut impl Sqs) -> anyhow::Result<Option<Buses>> {
    if !sqs.is_admin() {
        return Ok(None);
    }
    match sqs.admin(&ListBuses::default()).await {
        // An older node takes an unknown operation for a change, which it denies to a read-only token.
        Err(error) if Rejected::is(&error, Code::PermissionDenied) => Ok(None),
        Err(error) if RefusedAction::is(&error, "UnknownOperationException") => Ok(None),
        buses => buses.map(Some).context("cannot list the buses"),
    }
}

/// A bus with its rules and targets; `None` if it does not exist.
pub async fn read_bus(sqs: &mut impl Sqs, name: &str) -> anyhow::Result<Option<Definition>> {
    let (subject, name) = (format!("bus {name}"), name.to_owned());
    let Some(bus) = find(sqs, &DescribeBus { name }, &subject).await? else {
        return Ok(None);
    };
    let mut definition = Definition::new(bus.attributes);
    for rule in bus.rules {
        let child = definition.children.entry(rule.name).or_default();
        child.attributes = rule.attributes;
        for target in rule.targets {
            child.children.entry(target.id).or_default().attributes = target.attributes;
        }
    }
    Ok(Some(definition))
}

/// A schedule; `None` if it does not exist.
pub async fn read_schedule(sqs: &mut impl Sqs, name: &str) -> anyhow::Result<Option<Definition>> {
    let (subject, name) = (format!("schedule {name}"), name.to_owned());
    let schedule = find(sqs, &DescribeSchedule { name }, &subject).await?;
    Ok(schedule.map(|schedule| Definition::new(schedule.attributes)))
}

/// Passes the schedules with a prefix to `visit`, from all pages. A tenant may have millions.
pub async fn visit_schedules(
    sqs: &mut impl Sqs,
    prefix: &str,
    mut visit: impl FnMut(ScheduleSummary),
) -> anyhow::Result<()> {
    let mut request = ListSchedules {
        prefix: prefix.to_owned(),
        next_token: None,
    };
    loop {
        let page = sqs.admin(&request).await?;
        page.schedules.into_iter().for_each(&mut visit);
        if page.next_token.is_none() {
            return Ok(());
        }
        ensure!(
            page.next_token != request.next_token,
            "the server returned the same page of schedules twice"
        );
        request.next_token = page.next_token;
    }
}

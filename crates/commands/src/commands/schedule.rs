//! `hikyaku schedule`: the schedules of a tenant, and their groups.

use super::all_tenants::{self, SCHEDULE_HEADINGS, schedule_cells};
use super::apply::event_state::visit_schedules;
use super::block_on;
use super::deliveries::{self, check_destinations, tick};
use super::queue::pair;
use crate::connection::TenantArgs;
use crate::connection::admin::RefusedAction;
use crate::connection::sqs::TenantQueues;
use crate::definitions::event_rules::given_attributes;
use crate::output::table::Table;
use crate::output::{OutputArgs, confirm, note};
use crate::times::{Time, ms_to_second};
use clap::{Args, Subcommand};
use hikyaku_admin_api::attribute_table::{AttributeTable, TARGET};
use hikyaku_admin_api::schedules::{
    CreateSchedule, DeleteSchedule, DeleteScheduleGroup, DescribeSchedule, ListScheduleGroups,
    UpdateSchedule,
};
use hikyaku_scheduler::expression::{Expression, Zone};
use serde_json::json;
use std::iter::successors;

#[derive(Debug, Subcommand)]
pub enum Command {
    #[command(flatten)]
    Remote(RemoteCommand),
    /// Print the next ticks of an expression. Needs no server.
    Next(Next),
}

#[derive(Debug, Subcommand)]
pub enum RemoteCommand {
    /// List schedules with their last and next ticks.
    List {
        /// List only schedules whose names start with this prefix. `GROUP/PREFIX` searches one group.
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,

        /// List the schedules of all tenants.
        #[arg(long)]
        all_tenants: bool,
    },
    /// Create a schedule and show it. Also succeeds if the schedule already exists with the same attributes.
    Create {
        /// `NAME` or `GROUP/NAME`. A missing group is created.
        schedule: String,

        /// An `at(…)`, `rate(…)` or `cron(…)` expression.
        expression: String,

        /// A queue's name, `topic:NAME`, `bus:NAME` or an ARN.
        target: String,

        /// Attributes, such as `Input=hello` or `ScheduleExpressionTimezone=Asia/Tokyo`.
        #[arg(value_name = "NAME=VALUE", value_parser = pair)]
        attributes: Vec<(String, String)>,
    },
    /// Show a schedule with its last and next tick, and its target's delivery counts and last error.
    Show {
        /// `NAME` or `GROUP/NAME`.
        schedule: String,
    },
    /// Set attributes of a schedule.
    Set {
        /// `NAME` or `GROUP/NAME`.
        schedule: String,

        /// Attributes, such as `State=DISABLED`. An empty value restores the default.
        #[arg(value_name = "NAME=VALUE", value_parser = pair, required = true)]
        attributes: Vec<(String, String)>,
    },
    /// Delete a schedule.
    Delete {
        /// `NAME` or `GROUP/NAME`.
        schedule: String,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// List schedule groups.
    Groups,
    /// Delete a group and its schedules.
    DeleteGroup {
        /// The name of the group.
        group: String,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub struct Next {
    /// An `at(…)`, `rate(…)` or `cron(…)` expression.
    expression: String,

    /// The IANA time zone of the expression.
    #[arg(long, value_name = "ZONE", default_value = "UTC")]
    timezone: String,

    /// Start at this time or date, or after this duration, instead of now.
    #[arg(long, value_name = "TIME", value_parser = Time::parse)]
    from: Option<Time>,

    /// The number of ticks.
    #[arg(long, value_name = "COUNT", default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    count: u16,
}

impl Command {
    pub fn run(self, args: &TenantArgs) -> anyhow::Result<()> {
        let output = &args.connection.output;
        match self {
            Self::Next(next) => next.print(output),
            Self::Remote(RemoteCommand::List {
                prefix,
                all_tenants: true,
            }) => block_on(all_tenants::schedules(args, &prefix)),
            Self::Remote(command) => block_on(async {
                command
                    .run(output, &mut TenantQueues::open(args).await?)
                    .await
            }),
        }
    }
}

impl RemoteCommand {
    async fn run(self, output: &OutputArgs, tenant: &mut TenantQueues) -> anyhow::Result<()> {
        match self {
            Self::List { prefix, .. } => list(output, tenant, &prefix).await,
            Self::Create {
                schedule: name,
                expression,
                target,
                mut attributes,
            } => {
                attributes.push(("ScheduleExpression".to_owned(), expression));
                attributes.push((TARGET.to_owned(), target));
                let attributes = given_attributes(AttributeTable::SCHEDULE, attributes)?;
                let request = CreateSchedule { name, attributes };
                tenant.operate(&request).await?;
                check_destinations(tenant, &request.attributes).await;
                match show(output, tenant, request.name).await {
                    Err(error) if RefusedAction::is(&error, "ResourceNotFoundException") => {
                        note("the schedule was created, and has already been deleted");
                        Ok(())
                    }
                    shown => shown,
                }
            }
            Self::Show { schedule } => show(output, tenant, schedule).await,
            Self::Set {
                schedule: name,
                attributes,
            } => {
                let attributes = given_attributes(AttributeTable::SCHEDULE, attributes)?;
                let request = UpdateSchedule { name, attributes };
                tenant.operate(&request).await?;
                check_destinations(tenant, &request.attributes).await;
                Ok(())
            }
            Self::Delete {
                schedule: name,
                yes,
            } => {
                confirm(&format!("delete schedule {name}"), yes)?;
                tenant.operate(&DeleteSchedule { name }).await
            }
            Self::Groups => {
                let groups = tenant.operate(&ListScheduleGroups {}).await?.groups;
                let mut table = Table::new(&["GROUP"]);
                for group in &groups {
                    table.row([group.as_str()]);
                }
                output.print(&table, || {
                    groups.iter().map(|name| json!({ "Name": name })).collect()
                })
            }
            Self::DeleteGroup { group: name, yes } => {
                confirm(&format!("delete group {name} and all its schedules"), yes)?;
                tenant.operate(&DeleteScheduleGroup { name }).await
            }
        }
    }
}

impl Next {
    fn print(self, output: &OutputArgs) -> anyhow::Result<()> {
        let expression = Expression::parse(&self.expression)?;
        let zone = Zone::parse(&self.timezone)?;
        let from_ms = self.from.unwrap_or(Time::Relative(0)).future_ms();
        let after = |after_ms: &u64| expression.next_after(*after_ms, from_ms, &zone);
        let ticks = successors(after(&from_ms.saturating_sub(1)), after);
        let ticks: Vec<_> = ticks.take(self.count.into()).collect();
        if ticks.is_empty() {
            note("the expression has no further ticks");
        }
        let mut table = Table::new(&["UTC", "LOCAL"]);
        for &tick_ms in &ticks {
            table.row([ms_to_second(tick_ms), zone.format(tick_ms)]);
        }
        let json = |tick_ms: &u64| json!({ "Tick": tick_ms, "Local": zone.format(*tick_ms) });
        output.print(&table, || ticks.iter().map(json).collect())
    }
}

async fn list(output: &OutputArgs, tenant: &mut TenantQueues, prefix: &str) -> anyhow::Result<()> {
    let mut schedules = Vec::new();
    visit_schedules(tenant, prefix, |schedule| schedules.push(schedule)).await?;
    let mut table = Table::new(&SCHEDULE_HEADINGS);
    for schedule in &schedules {
        table.row(schedule_cells(schedule));
    }
    output.print(&table, || json!(schedules))
}

async fn show(output: &OutputArgs, tenant: &mut TenantQueues, name: String) -> anyhow::Result<()> {
    let schedule = tenant.operate(&DescribeSchedule { name }).await?;
    if !schedule.complete {
        note(deliveries::INCOMPLETE);
    }
    let mut page = Table::page().about(&schedule.name);
    page.row(["ARN", &*schedule.arn]);
    for (name, value) in &schedule.attributes {
        page.row([name.as_str(), value.as_str()]);
    }
    page.row(["status", &*schedule.status]);
    if let Some(cause) = &schedule.failing {
        page.row(["failing", cause]);
    }
    page.row(["last tick", &*tick(schedule.last_tick)]);
    page.row(["next tick", &*tick(schedule.next_tick)]);
    for (heading, cell) in deliveries::HEADINGS
        .into_iter()
        .zip(deliveries::cells(&schedule.deliveries))
    {
        page.row([format!("target: {}", heading.to_lowercase()), cell]);
    }
    output.print(&page, || json!(schedule))
}

//! The lists of topics, buses and schedules with `--all-tenants`. They add the tenant to the columns and fields of one tenant's.

use super::deliveries::tick;
use crate::connection::admin::Connection;
use crate::connection::{TenantArgs, pages};
use crate::output::table::Table;
use crate::times::epoch_ms;
use anyhow::ensure;
use hikyaku_admin_api::schedules::ScheduleSummary;
use hikyaku_admin_api::v1;
use serde_json::json;

pub const SCHEDULE_HEADINGS: [&str; 8] = [
    "SCHEDULE",
    "STATE",
    "EXPRESSION",
    "TIMEZONE",
    "TARGET",
    "LAST TICK",
    "NEXT TICK",
    "FAILING",
];

pub fn schedule_cells(schedule: &ScheduleSummary) -> [String; 8] {
    [
        schedule.name.clone(),
        schedule.state.clone(),
        schedule.expression.clone(),
        schedule.timezone.clone(),
        schedule.target.clone(),
        tick(schedule.last_tick),
        tick(schedule.next_tick),
        schedule.failing.clone().unwrap_or_default(),
    ]
}

pub async fn connect(args: &TenantArgs) -> anyhow::Result<Connection> {
    ensure!(
        args.tenant.is_none() && args.endpoint_url.is_none(),
        "--all-tenants cannot be used with --tenant or --endpoint-url"
    );
    Connection::open(&args.connection).await
}

pub async fn topics(args: &TenantArgs, prefix: &str) -> anyhow::Result<()> {
    let request = v1::ListAllTopics {
        prefix: Some(prefix.to_owned()),
        ..v1::ListAllTopics::default()
    };
    let mut table = Table::new(&["TENANT", "TENANT NAME", "TOPIC", "SUBSCRIPTIONS", "FAILING"])
        .named_by("TOPIC");
    let mut objects = Vec::new();
    for topic in pages::all(&mut connect(args).await?, request).await? {
        objects.push(json!({
            "Name": topic.name,
            "Arn": topic.arn,
            "Subscriptions": topic.subscriptions,
            "FailingSubscriptions": topic.failing_subscriptions,
            "Tenant": topic.tenant,
            "TenantName": topic.tenant_name,
        }));
        let owner = topic.tenant_name.unwrap_or_default();
        table.row([
            topic.tenant,
            owner,
            topic.name,
            topic.subscriptions.to_string(),
            topic.failing_subscriptions.to_string(),
        ]);
    }
    args.connection.output.print(&table, || json!(objects))
}

pub async fn buses(args: &TenantArgs, prefix: &str) -> anyhow::Result<()> {
    let request = v1::ListAllBuses {
        prefix: Some(prefix.to_owned()),
        ..v1::ListAllBuses::default()
    };
    let mut table =
        Table::new(&["TENANT", "TENANT NAME", "BUS", "RULES", "FAILING"]).named_by("BUS");
    let mut objects = Vec::new();
    for bus in pages::all(&mut connect(args).await?, request).await? {
        objects.push(json!({
            "Name": bus.name,
            "Arn": bus.arn,
            "Rules": bus.rules,
            "FailingRules": bus.failing_rules,
            "Tenant": bus.tenant,
            "TenantName": bus.tenant_name,
        }));
        table.row([
            bus.tenant,
            bus.tenant_name.unwrap_or_default(),
            bus.name,
            bus.rules.to_string(),
            bus.failing_rules.to_string(),
        ]);
    }
    args.connection.output.print(&table, || json!(objects))
}

pub async fn schedules(args: &TenantArgs, prefix: &str) -> anyhow::Result<()> {
    let request = v1::ListAllSchedules {
        prefix: Some(prefix.to_owned()),
        ..v1::ListAllSchedules::default()
    };
    let headings = [&["TENANT", "TENANT NAME"][..], &SCHEDULE_HEADINGS[..]].concat();
    let (mut table, mut objects) = (Table::new(&headings).named_by("SCHEDULE"), Vec::new());
    for schedule in pages::all(&mut connect(args).await?, request).await? {
        let summary = ScheduleSummary {
            further_targets: Vec::new(),
            name: schedule.name,
            state: schedule.state,
            expression: schedule.expression,
            timezone: schedule.timezone,
            target: schedule.target,
            dead_letter_queue: schedule.dead_letter_queue,
            next_tick: epoch_ms(schedule.next_tick.as_deref()),
            last_tick: epoch_ms(schedule.last_tick.as_deref()),
            ended: schedule.ended,
            failing: schedule.failing,
        };
        let mut object = json!(summary);
        object["Tenant"] = json!(schedule.tenant);
        object["TenantName"] = json!(schedule.tenant_name);
        objects.push(object);
        let owner = [schedule.tenant, schedule.tenant_name.unwrap_or_default()];
        table.row(owner.into_iter().chain(schedule_cells(&summary)));
    }
    args.connection.output.print(&table, || json!(objects))
}

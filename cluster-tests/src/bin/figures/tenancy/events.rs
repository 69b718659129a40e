//! The floods of events and of ticks.

use std::time::{Duration, UNIX_EPOCH};

use futures_util::future::try_join_all;
use hikyaku_cluster_tests::process::connect;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::cluster::{Cluster, SETUP_LIMIT, Tenant};
use super::load::Load;

const SCHEDULES: usize = 20_000;
const CONNECTIONS: usize = 16;

/// Each small event is forwarded 100 times to a bus with 3,800 conditions.
pub async fn forward_to_many_conditions(tenant: &Tenant) -> anyhow::Result<Load> {
    let mut connection = connect(tenant.router).await?;
    let mut call = async |action, input| tenant.call_events(&mut connection, action, &input).await;
    let bus = call("CreateEventBus", json!({ "Name": "inner" })).await?;
    let conditions: Value = (0..200)
        .map(|number| json!({ "suffix": number.to_string() }))
        .collect();
    let pattern = json!({ "detail": { "k": conditions } }).to_string();
    for rule in 0..19 {
        call(
            "PutRule",
            json!({ "EventBusName": "inner", "Name": rule.to_string(), "EventPattern": pattern }),
        )
        .await?;
    }
    let targets: Value = (0..5)
        .map(|id| json!({ "Id": id.to_string(), "Arn": bus["EventBusArn"] }))
        .collect();
    for rule in 0..20 {
        call(
            "PutRule",
            json!({ "Name": rule.to_string(), "EventPattern": r#"{"source":["s"]}"# }),
        )
        .await?;
        call(
            "PutTargets",
            json!({ "Rule": rule.to_string(), "Targets": targets }),
        )
        .await?;
    }
    let entry = json!({ "Source": "s", "DetailType": "d", "Detail": json!({ "k": vec!["v"; 12] }).to_string() });
    let mut load = Load::default();
    load.add_events(tenant, &json!({ "Entries": [entry, entry] }), CONNECTIONS)
        .await?;
    Ok(load)
}

/// Returns at the start of a minute, when all schedules of the tenant are due.
pub async fn await_burst_of_ticks(cluster: &Cluster, tenant: &Tenant) -> anyhow::Result<Load> {
    let attributes = &json!({ "ScheduleExpression": "cron(* * * * ? *)", "Target": "flood" });
    let creators = (0..CONNECTIONS).map(async |first| {
        for number in (first..SCHEDULES).step_by(CONNECTIONS) {
            let input = json!({ "Name": number.to_string(), "Attributes": attributes });
            cluster.operate(tenant, "CreateSchedule", &input).await?;
        }
        anyhow::Ok(())
    });
    try_join_all(creators).await?;
    let past_ms = UNIX_EPOCH.elapsed()?.as_millis() % 60_000;
    sleep(Duration::from_millis(60_000 - past_ms as u64)).await;
    Ok(Load::default())
}

/// Describes the burst. Fails unless every schedule has fired.
pub async fn fired_ticks(tenant: &Tenant) -> anyhow::Result<String> {
    let input = json!({ "QueueUrl": "flood", "AttributeNames": ["All"] });
    let output = tenant
        .client(SETUP_LIMIT)?
        .call("GetQueueAttributes", &input)
        .await?;
    let fired: usize = output["Attributes"]["ApproximateNumberOfMessages"]
        .as_str()
        .unwrap_or_default()
        .parse()?;
    anyhow::ensure!(fired >= SCHEDULES, "only {fired} ticks have fired");
    Ok(format!("{fired} ticks"))
}

//! What format level 11 adds to a fixture besides ordered dead letters: an idempotency key, usage with deliveries, and a
//! discarded backlog.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, ensure};
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::requests::{allow_everybody, queue_arn, subscription};
use serde_json::json;

use super::curl::curl;
use super::tenancy::{SINCE, USAGE_LISTED_FOR};
use super::waiting::WAIT;

const HEIR: &str = "old-heir";

/// The tenant `acme` must exist, and the default tenant must be at its storage limit.
pub async fn fill(server: &Server) -> anyhow::Result<()> {
    ensure!(!put_plan(server)?, "the key is new");
    let policy = allow_everybody("sns:Subscribe");
    let create = format!("topic create ended Policy={policy} --tenant acme");
    let topic = run(server, &create).await?;
    let mut connection = server.connect().await?;
    connection
        .create_queue(HEIR, &[("Policy", &allow_everybody("sqs:SendMessage"))])
        .await?;
    let topic = topic["Arn"].as_str().context("a topic has an ARN")?;
    let subscribe = subscription(topic, &queue_arn(HEIR));
    connection.query(subscribe).await?;
    for command in [
        "queue create metered",
        "topic subscribe ended metered",
        "publish ended m",
        "topic delete ended --yes",
    ] {
        run(server, &format!("{command} --tenant acme")).await?;
    }
    let is_discarded = async || {
        let shown = run(server, "tenant storage default").await;
        Ok(shown.is_ok_and(|shown| !shown.to_string().contains(HEIR)))
    };
    WAIT.until("the discard", is_discarded).await
}

/// The default tenant must have had room for some seconds.
pub async fn check(server: &Server) -> anyhow::Result<()> {
    ensure!(put_plan(server)?, "the idempotency key is forgotten");
    let discarded = run(server, &format!("peek {HEIR}")).await?;
    ensure!(discarded == json!([]), "{discarded}");

    let keys = run(server, "key list --tenant acme").await?;
    let written_ms = keys[0]["created_at_ms"]
        .as_u64()
        .context("a key has a creation time")?;
    let age = (UNIX_EPOCH + Duration::from_millis(written_ms)).elapsed();
    let usage = run(
        server,
        &format!("usage --from {SINCE} --granularity total --by-queue --tenant acme"),
    )
    .await?;
    let mut records = usage.as_array().into_iter().flatten();
    let is_metered = records
        .any(|record| record["queue"].to_string().contains("ended") && record["deliveries"] == 1);
    ensure!(
        is_metered || !age.is_ok_and(|age| age < USAGE_LISTED_FOR),
        "{usage}"
    );
    Ok(())
}

/// Creates a plan with an idempotency key. Returns whether the cluster knew the key.
fn put_plan(server: &Server) -> anyhow::Result<bool> {
    let output = curl(server, "PUT", "/v1/plans/free", &json!({ "limits": {} }))
        .args(["-fi", "-H", "Idempotency-Key: k"])
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?
        .to_lowercase()
        .contains("idempotent-replayed"))
}

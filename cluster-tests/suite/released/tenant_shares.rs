//! What format level 11 adds to a fixture besides ordered dead letters: an idempotency key, and usage with deliveries. The
//! fixtures up to level 16 also have a backlog that was discarded, which no release does any longer.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, ensure};
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::Server;
use serde_json::json;

use super::curl::curl;
use super::tenancy::{SINCE, USAGE_LISTED_FOR};

const HEIR: &str = "old-heir";

/// The tenant `acme` must exist, and the default tenant must be at its storage limit.
pub async fn fill(server: &Server) -> anyhow::Result<()> {
    ensure!(!put_plan(server)?, "the key is new");
    for command in [
        "topic create ended",
        "queue create metered",
        "topic subscribe ended metered",
        "publish ended m",
        "topic delete ended --yes",
    ] {
        run(server, &format!("{command} --tenant acme")).await?;
    }
    run(server, &format!("queue create {HEIR}")).await.map(drop)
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

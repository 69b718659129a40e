//! What format level 6 adds to a fixture: a plan, a tenant with settings, a restricted key, a token, usage and audit records.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, ensure};
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::Server;
use serde_json::json;

/// Before any fixture was written.
pub const SINCE: &str = "2026-01-01";

/// Usage is listed for 90 days by the wall clock, so an older fixture shows only that of the test's own requests.
pub const USAGE_LISTED_FOR: Duration = Duration::from_hours(89 * 24);

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    for command in [
        "plan set pro --queues 100 --weight 4",
        "tenant create acme --plan pro --label customer=cus_Nx12 --stored-bytes 1000000",
        "key create acme --send orders* --expires 2100-01-01",
        "token create invoices --role billing",
    ] {
        run(server, command).await?;
    }
    Ok(())
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    let tenant = run(server, "tenant show acme").await?;
    let limits = json!({ "queues": 100, "stored_bytes": 1_000_000, "weight": 4 });
    ensure!(tenant["effective_limits"] == limits, "{tenant}");
    ensure!(tenant["labels"]["customer"] == "cus_Nx12", "{tenant}");

    let keys = run(server, "key list --tenant acme").await?;
    ensure!(keys[0]["policy"].to_string().contains(":orders*"), "{keys}");
    ensure!(keys[0]["expires_at_ms"] == 4_102_444_800_000_u64, "{keys}");

    let tokens = run(server, "token list").await?;
    ensure!(
        tokens[0]["name"] == "invoices" && tokens[0]["role"] == "billing",
        "{tokens}"
    );

    let audit = run(
        server,
        &format!("audit --from {SINCE} --action CreateTenant"),
    )
    .await?;
    ensure!(
        audit[0]["details"]["name"] == "acme" && audit[0]["outcome"] == "Ok",
        "{audit}"
    );

    let written_ms = keys[0]["created_at_ms"]
        .as_u64()
        .context("a key has a creation time")?;
    let age = (UNIX_EPOCH + Duration::from_millis(written_ms)).elapsed();
    let is_listed = age.is_ok_and(|age| age < USAGE_LISTED_FOR);
    let usage = run(
        server,
        &format!("usage --from {SINCE} --granularity total --by-queue"),
    )
    .await?;
    let mut records = usage.as_array().into_iter().flatten();
    let fair = records.find(|it| it["queue"] == "old-fair");
    ensure!(
        !is_listed || fair.is_some_and(|it| it["messages_sent"] == 60),
        "{usage}"
    );
    Ok(())
}

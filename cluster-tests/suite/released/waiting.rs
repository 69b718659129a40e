//! Bounded waits for the state of a cluster.

use std::time::Duration;

use anyhow::{Context, ensure};
use hikyaku_cluster_tests::operator::{Answer, operate};
use hikyaku_cluster_tests::process::Server;
use hikyaku_metadata::FormatLevel;
use tokio::time::{Instant, sleep};

pub const LATEST: u32 = FormatLevel::LATEST.0;
const DEADLINE: Duration = Duration::from_secs(90);
pub const PAUSE: Duration = Duration::from_millis(50);

pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) -> anyhow::Result<()> {
    let deadline = Instant::now() + DEADLINE;
    while !holds().await {
        ensure!(Instant::now() < deadline, "timed out waiting for {what}");
        sleep(PAUSE).await;
    }
    Ok(())
}

/// Waits until `cluster status` reports this level and no problem.
pub async fn healthy_at(server: &Server, level: u32) -> anyhow::Result<()> {
    let mut last = None;
    let healthy = async || {
        last = operate(&[server.admin()], &["cluster", "status"])
            .await
            .ok();
        last.as_ref().is_some_and(|Answer { code, shown, .. }| {
            *code == 0
                && shown["format_level"] == level
                && shown["finalize_pending"] == (level < LATEST)
        })
    };
    let waited = until("a healthy cluster", healthy).await;
    waited.with_context(|| format!("at level {level}: {last:?}"))
}

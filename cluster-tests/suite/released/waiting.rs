//! Bounded waits for the state of a cluster.

use hikyaku_cluster_tests::operator::try_run;
use hikyaku_cluster_tests::process::Server;
use hikyaku_metadata::FormatLevel;
use hikyaku_test_support::wait::{Wait, retry, retry_unless};

pub const LATEST: u32 = FormatLevel::LATEST.0;
pub const WAIT: Wait = Wait::for_secs(90).every_ms(50);

/// Each attempt starts a process, which surveys all nodes.
const COMMAND_WAIT: Wait = WAIT.every_ms(500);

/// Waits until `cluster status` reports this level and no problem.
pub async fn healthy_at(server: &Server, level: u32) -> anyhow::Result<()> {
    COMMAND_WAIT
        .poll(async || {
            let status = try_run(server, "cluster status").await.map_err(retry)?;
            let is_healthy = status.code == 0
                && status.shown["format_level"] == level
                && status.shown["finalize_pending"] == (level < LATEST);
            retry_unless(is_healthy, format!("expected level {level}: {status:?}"))
        })
        .await
}

/// Ends the hold of the time that has passed since a fixture was written. Only leaders accept it, so this repeats.
pub async fn accept_outage(server: &Server) -> anyhow::Result<()> {
    COMMAND_WAIT
        .poll(async || {
            try_run(server, "cluster accept-time")
                .await
                .map_err(retry)?;
            let status = try_run(server, "cluster status").await.map_err(retry)?;
            retry_unless(status.code == 0, format!("{status:?}"))
        })
        .await
}

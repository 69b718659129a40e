//! The contract with clients of EventBridge Scheduler, row by row, on the runner of the SNS tables; `steps` has the additions.
//!
//! Every rejected request is also checked to leave all groups and schedules unchanged.

pub mod state;
pub mod steps;
pub mod wire;

use hikyaku_gateway::GatewayConfig;

use super::sns::runner;

async fn hold(rows: usize, file: &str) {
    runner::hold(
        rows,
        &format!("../scheduler/{file}"),
        GatewayConfig::default(),
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn protocol() {
    hold(13, "protocol.txt").await;
}

#[tokio::test(start_paused = true)]
async fn schedules() {
    hold(8, "schedules.txt").await;
}

#[tokio::test(start_paused = true)]
async fn ticks() {
    hold(14, "ticks.txt").await;
}

#[tokio::test(start_paused = true)]
async fn payloads() {
    hold(7, "payloads.txt").await;
}

//! The contract with clients of EventBridge, row by row, on the runner of the SNS tables; `steps` has the additions.
//!
//! Every rejected request is also checked to leave all buses, rules and queues unchanged.

pub mod state;
pub mod steps;
pub mod wire;

use hikyaku_gateway::GatewayConfig;

use super::sns::runner;

async fn hold(rows: usize, file: &str) {
    runner::hold(rows, &format!("../events/{file}"), GatewayConfig::default()).await;
}

#[tokio::test(start_paused = true)]
async fn protocol() {
    hold(12, "protocol.txt").await;
}

#[tokio::test(start_paused = true)]
async fn buses() {
    hold(7, "buses.txt").await;
}

#[tokio::test(start_paused = true)]
async fn rules() {
    hold(14, "rules.txt").await;
}

#[tokio::test(start_paused = true)]
async fn put_events() {
    hold(9, "put_events.txt").await;
}

#[tokio::test(start_paused = true)]
async fn payloads() {
    hold(10, "payloads.txt").await;
}

#[tokio::test(start_paused = true)]
async fn patterns() {
    hold(31, "patterns.txt").await;
}

#[tokio::test(start_paused = true)]
async fn delivery() {
    hold(17, "delivery.txt").await;
}

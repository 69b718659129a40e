//! Consumers that wait on empty queues of two tenants, in every process of a run with random faults.

use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{Node, ReceiveRequest};
use hikyaku_metadata::QueueRecord;
use tokio::time::sleep;

use super::tenants::{Queue, TENANT_A, TENANT_B, Tenants};

const QUEUES: [Queue<'static>; 2] = [(TENANT_A, "idle.fifo"), (TENANT_B, "idle")];

const WAIT: Duration = Duration::from_secs(20);

/// Between two polls of a consumer, so that failing polls do not spin.
const PAUSE: Duration = Duration::from_secs(1);

/// Keeps `count` long polls in a process; never ends.
pub async fn run(node: &Node, tenants: &Tenants, count: usize) {
    if count > 0 {
        join_all(QUEUES.map(async |queue| {
            let queue = tenants.open_under_load(node, queue).await;
            join_all((0..count / QUEUES.len()).map(|_| poll(node, &queue))).await;
        }))
        .await;
    }
    std::future::pending().await
}

async fn poll(node: &Node, queue: &QueueRecord) {
    loop {
        let request = ReceiveRequest {
            max: 10,
            visibility_timeout_ms: None,
            attempt_id: None,
            wait: WAIT,
            consumer: None,
        };
        if let Ok(received) = node.receive(queue, request).await {
            assert!(received.is_empty(), "a queue without sends has delivered");
        }
        sleep(PAUSE).await;
    }
}

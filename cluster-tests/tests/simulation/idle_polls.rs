//! Consumers that wait on empty queues of two tenants, in every process of a run with random faults.

use std::sync::atomic::{AtomicU64, Ordering};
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

/// The consumers of all processes.
#[derive(Default)]
pub struct IdlePolls {
    ended: AtomicU64,
}

impl IdlePolls {
    /// How many polls have ended without an error.
    pub fn ended(&self) -> u64 {
        self.ended.load(Ordering::Relaxed)
    }

    /// Keeps `count` long polls in a process; never ends.
    pub async fn run(&self, node: &Node, tenants: &Tenants, count: usize) {
        if count > 0 {
            join_all(QUEUES.map(async |queue| {
                let queue = tenants.open_under_load(node, queue).await;
                join_all((0..count / QUEUES.len()).map(|_| self.poll(node, &queue))).await;
            }))
            .await;
        }
        std::future::pending().await
    }

    async fn poll(&self, node: &Node, queue: &QueueRecord) {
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
                self.ended.fetch_add(1, Ordering::Relaxed);
            }
            sleep(PAUSE).await;
        }
    }
}

//! Stops a node, in an order that interrupts nothing half-way.

use std::time::Duration;

use hikyaku_tasks::Task;
use tokio::time::timeout;

use super::Node;
use super::leadership_transfer::TransferReport;

/// How long a stop waits for other nodes to take over leadership, unless they did so before.
const TRANSFER_LIMIT: Duration = Duration::from_secs(3);

/// How long a stop waits for cancelled tasks to release their prefetched messages.
const PREFETCH_LIMIT: Duration = Duration::from_secs(1);

impl Node {
    /// Transfers leadership, ends the tasks, and closes the replicas, in this order.
    pub async fn stop(&self) {
        let TransferReport { left, .. } = self.transfer_leadership(TRANSFER_LIMIT).await;
        if !left.is_empty() {
            tracing::warn!(
                ?left,
                "failed to transfer leadership of some groups before shutdown"
            );
        }
        if let Some(keeper) = &self.time_keeper {
            keeper.note().await;
        }
        timeout(PREFETCH_LIMIT, self.prefetches.closed()).await.ok();
        self.stop.send_replace(true);
        self.returns.lock().await.join().await;
        let tasks = std::mem::take(&mut *self.tasks.lock());
        Task::stop_all(tasks).await;
        if let Some(local_replicas) = &self.local_replicas {
            local_replicas.close_all().await;
        }
        if let Some(raft) = &self.raft {
            raft.stop().await;
        }
    }
}

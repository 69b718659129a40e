//! Limits the concurrent counts that receives request from each node.
//!
//! Each concurrent request enlarges the buffers of its HTTP/2 connection by several KiB, and those buffers never shrink.
//! Each node has its own permits, so that an unresponsive node delays no request to another node.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_tasks::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The permits of all nodes.
pub struct CountPermits {
    per_node: usize,
    by_node: Mutex<BTreeMap<u64, Arc<Semaphore>>>,
}

impl CountPermits {
    /// Each node has `per_node` permits.
    pub fn new(per_node: usize) -> Self {
        Self {
            per_node,
            by_node: Mutex::default(),
        }
    }

    /// Waits until a request may be sent to a node. Requests are served in the order of arrival.
    pub async fn acquire(&self, node: u64) -> OwnedSemaphorePermit {
        let permit = self.semaphore_of(node).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    fn semaphore_of(&self, node: u64) -> Arc<Semaphore> {
        let create = || Arc::new(Semaphore::new(self.per_node));
        Arc::clone(self.by_node.lock().entry(node).or_insert_with(create))
    }
}

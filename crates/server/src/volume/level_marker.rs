//! Keeps the format level in the volume's `node` file up to date.
//!
//! Every release reads that file first. An older one therefore exits before it opens the log, instead of voting
//! in groups whose entries it cannot apply.

use crate::volume::node_id;
use hikyaku_cluster::Node;
use hikyaku_metadata::{Feature, FormatLevel};
use hikyaku_raft::until_tick;
use hikyaku_storage::Disk;
use hikyaku_tasks::{Mutex, blocking};
use std::sync::Arc;
use std::time::Duration;

/// How often the level is checked, and a failed write retried.
const INTERVAL: Duration = Duration::from_millis(500);

/// Records the level in one volume.
pub struct LevelMarker {
    /// Locked for each write, which continues when its caller is cancelled.
    disk: Arc<Mutex<Arc<dyn Disk>>>,
    recorded: FormatLevel,
}

impl LevelMarker {
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        Self {
            disk: Arc::new(Mutex::new(disk)),
            recorded: FormatLevel::FIRST,
        }
    }

    /// Records each new level until it is dropped.
    pub async fn follow(&mut self, node: &Node) -> ! {
        while self.recorded < FormatLevel::LATEST {
            self.update(node).await;
            tokio::time::sleep(until_tick(INTERVAL)).await;
        }
        std::future::pending().await
    }

    /// Records the node's level if it has risen.
    pub async fn update(&mut self, node: &Node) {
        let level = node.catalogue().formats().min(FormatLevel::LATEST);
        if level <= self.recorded || !level.supports(Feature::VolumeLevel) {
            return;
        }
        let disk = Arc::clone(&self.disk);
        let write = move || {
            let disk = disk.lock();
            node_id::require_level(&**disk, level)
        };
        match blocking(write).await {
            Ok(()) => self.recorded = level,
            Err(error) => tracing::warn!(%error, "failed to record the format level in the volume"),
        }
    }
}

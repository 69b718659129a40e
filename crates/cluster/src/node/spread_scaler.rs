//! Gives standard queues more partitions when their load asks for it.
//!
//! The leader of a partition reports a queue that is too busy for it to its own node. Here the other
//! partitions of the queue are checked, and the metadata are asked to double their number. A report that is
//! lost comes again ten seconds later.

use std::sync::Arc;

use hikyaku_metadata::{Command, QueueRecord, SPREAD_MAX, WidenSpread};
use tokio::sync::{Mutex, mpsc};

use crate::metadata::cluster_view::ClusterView;
use crate::partition::{BUSY_WAITING, BusyQueue};

/// Reports that may wait. More are dropped.
pub const BUSY_QUEUES_WAITING: usize = 64;

/// Runs on every node that hosts partitions.
#[derive(Clone)]
pub struct SpreadScaler {
    pub view: Arc<ClusterView>,
    /// The queues that are too busy for their partitions.
    pub reports: Arc<Mutex<mpsc::Receiver<BusyQueue>>>,
}

impl SpreadScaler {
    /// Handles reports until it is dropped.
    pub async fn run(self) {
        let mut reports = self.reports.lock().await;
        while let Some(busy) = reports.recv().await {
            self.consider(busy).await;
        }
    }

    async fn consider(&self, busy: BusyQueue) {
        let (Some(record), Some(cluster)) = (
            self.view.catalogue.get(busy.queue),
            self.view.catalogue.cluster(),
        ) else {
            return;
        };
        // On a single node, more partitions bring no further disk or core, only smaller batches.
        let places = cluster.nodes.iter().filter(|node| node.keeps_replicas());
        if places.count() < 2
            || record.descriptor.version != busy.version
            || !may_grow(&record, cluster.partitions)
        {
            return;
        }
        if !busy.by_sends && !self.is_full_everywhere(&record).await {
            return;
        }
        let queue = busy.queue;
        let partitions = record.descriptor.spread.len();
        tracing::info!(
            ?queue,
            partitions,
            "a queue is overloading its partitions; spreading it over more"
        );
        let version = busy.version;
        let widen = Command::WidenSpread(WidenSpread { queue, version });
        if let Err(error) = self.view.control.execute(widen).await {
            tracing::warn!(?queue, %error, "failed to spread a queue over more partitions");
        }
    }

    /// Whether the queue's partitions have too many messages on average, and not only the one that reported
    /// it.
    async fn is_full_everywhere(&self, record: &QueueRecord) -> bool {
        let descriptor = &record.descriptor;
        let mut waiting = 0;
        for partition in descriptor.visited() {
            let counts = self.view.router.peek_counts(partition, descriptor.id).await;
            waiting += counts.map_or(0, |counts| counts.visible);
        }
        waiting > BUSY_WAITING * descriptor.spread.len() as u64
    }
}

fn may_grow(record: &QueueRecord, partitions: u32) -> bool {
    let width = record.descriptor.spread.len() as u32;
    record.spreads_automatically() && width < partitions.min(SPREAD_MAX)
}

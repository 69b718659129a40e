//! The state that the relays of a node share with publishers and the metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};

use hikyaku_cluster::PartitionHandle;
use hikyaku_cluster::extension::StoredBytes;
use hikyaku_queue::{DeliveryCounts, Destination, PartitionId, SplitMarks};
use hikyaku_tasks::Mutex;
use tokio::sync::{Notify, Semaphore};

/// The bytes that a node has in progress for one destination partition, so that a stalled one holds little memory.
pub(super) const WINDOW_BYTES: u32 = 4 << 20;

/// What this process has seen of published messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicCounts {
    /// Messages published, without duplicates.
    pub published: u64,
    /// Publishes that were rejected for a full backlog.
    pub throttled: u64,
    /// Deliveries by outcome.
    pub deliveries: DeliveryCounts,
    /// Denied and failed deliveries that had no dead-letter queue.
    pub dropped: u64,
}

/// The relays of a node.
pub struct Relays {
    partitions: Vec<PartitionRelay>,
    counts: Mutex<TopicCounts>,
    /// Counts deliveries apart from new copies, because they only move bytes.
    pub(super) stored_bytes: StoredBytes,
}

/// The relay of one partition.
pub struct PartitionRelay {
    /// Notified when a destination has taken items.
    pub(super) progress: Notify,
    /// Notified after a large batch of a replay, because a replay pauses while many of its copies are not trimmed.
    pub(super) needs_trim: Notify,
    /// Limits the batches that are on their way *to* this partition.
    pub(super) window: Semaphore,
    /// Each lane that is sending a backlog *to* this partition holds a clone.
    pub(super) backlogged_lanes: Arc<()>,
    /// The highest number that each destination has taken, until it is trimmed.
    taken: Mutex<BTreeMap<Destination, u64>>,
    /// For each outbox of a queue that has changed its spread: a generation, and what the queue had taken before it.
    earlier_marks: Mutex<BTreeMap<Destination, (u64, SplitMarks)>>,
}

impl Relays {
    /// For a cluster with this many partitions.
    pub fn new(partitions: usize) -> Self {
        let relay = |_| PartitionRelay {
            progress: Notify::new(),
            needs_trim: Notify::new(),
            window: Semaphore::new(WINDOW_BYTES as usize),
            backlogged_lanes: Arc::default(),
            taken: Mutex::default(),
            earlier_marks: Mutex::default(),
        };
        Self {
            partitions: (0..partitions).map(relay).collect(),
            counts: Mutex::default(),
            stored_bytes: StoredBytes::default(),
        }
    }

    /// The relay of a partition of the cluster.
    pub fn of(&self, partition: PartitionId) -> &PartitionRelay {
        &self.partitions[partition.0 as usize]
    }

    /// The counts of this process.
    pub fn counts(&self) -> MutexGuard<'_, TopicCounts> {
        self.counts.lock()
    }
}

impl PartitionRelay {
    pub(super) fn taken(&self) -> MutexGuard<'_, BTreeMap<Destination, u64>> {
        self.taken.lock()
    }

    pub(super) fn earlier_marks(&self) -> MutexGuard<'_, BTreeMap<Destination, (u64, SplitMarks)>> {
        self.earlier_marks.lock()
    }

    pub(super) fn taken_by(&self, destination: Destination) -> u64 {
        self.taken().get(&destination).copied().unwrap_or(0)
    }

    /// The outboxes with items that are not taken yet.
    pub(super) fn pending(&self, source: &PartitionHandle) -> Vec<Destination> {
        source.with_outboxes(|outboxes| {
            let taken = self.taken();
            let ends = outboxes.ends();
            let pending = ends.filter(|(to, _, last)| taken.get(to) < Some(&last.number));
            pending.map(|(to, ..)| to).collect()
        })
    }

    /// Waits until these destinations have taken the items that their outboxes have now.
    pub async fn wait_until_taken(&self, source: &PartitionHandle, destinations: &[Destination]) {
        let last = source.with_outboxes(|it| it.last_number());
        for destination in destinations {
            loop {
                let progress = self.progress.notified();
                let taken = self.taken_by(*destination);
                let next =
                    source.with_outboxes(|it| it.items_after(*destination, taken).next().copied());
                if next.is_none_or(|item| item.number > last) {
                    break;
                }
                progress.await;
            }
        }
    }
}

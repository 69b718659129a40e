//! The state that the relays of a node share with partition leaders, publishers and the metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{DeliveryCounts, Destination, Item, Name, PartitionId, SendMessage};
use tokio::sync::{Notify, Semaphore};

use super::grace::GracePeriods;
use crate::firing::Firing;
use crate::partition::PartitionHandle;
use crate::router::stored_bytes::StoredBytes;

/// The bytes that a node has in progress for one destination partition, so that a stalled one holds little memory.
pub(super) const WINDOW_BYTES: u32 = 4 << 20;

/// Turns a published body into a message of a queue. The arguments are the item, the `SequenceNumber` of its publish, the
/// body, and the queue. `None` if the body cannot be decoded.
pub type Render = fn(&Item, u64, &[u8], &QueueRecord) -> Option<(SendMessage, Vec<u8>)>;

/// Reads the size and the group of a restored message or publication, and returns its body. The arguments are the body, its
/// queue or topic, and the partition and name of its latest redrive. `None` if the body cannot be decoded.
pub type Describe =
    fn(Vec<u8>, &QueueRecord, Option<(PartitionId, Name)>) -> Option<(SendMessage, Vec<u8>)>;

/// What the gateway supplies to the relays.
#[derive(Clone, Copy, Debug)]
pub struct RelaySettings {
    /// Knows the formats of bodies.
    pub render: Render,
    /// The same, for restores.
    pub describe: Describe,
    /// The configured limit on the stored bytes of each tenant.
    pub stored_bytes_max: Option<u64>,
    /// The most messages in the buffer of an HTTP subscription.
    pub buffer_capacity: u32,
    /// How long a full tenant keeps inherited bytes above its limit while they do not shrink.
    pub inherited_grace: Duration,
}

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
    /// Notified while a partition that this node leads has a replay that needs steps.
    pub replays: Arc<Notify>,
    /// For the ticks that fill outboxes.
    pub firing: Arc<Firing>,
    partitions: Vec<PartitionRelay>,
    settings: OnceLock<RelaySettings>,
    counts: Mutex<TopicCounts>,
    /// For the storage limits of the tenants that get deliveries.
    pub(super) stored_bytes: StoredBytes,
    pub(super) grace_periods: GracePeriods,
}

/// The relay of one partition.
pub struct PartitionRelay {
    /// Notified when its outboxes may have new items.
    pub wake: Arc<Notify>,
    /// Notified when a destination has taken items.
    pub(super) progress: Notify,
    /// Limits the batches that are on their way *to* this partition.
    pub(super) window: Semaphore,
    /// The highest number that each destination has taken, until it is trimmed.
    taken: Mutex<BTreeMap<Destination, u64>>,
}

impl Relays {
    /// For a cluster with this many partitions.
    pub fn new(partitions: u32) -> Self {
        let relay = |_| PartitionRelay {
            wake: Arc::default(),
            progress: Notify::new(),
            window: Semaphore::new(WINDOW_BYTES as usize),
            taken: Mutex::default(),
        };
        Self {
            partitions: (0..partitions).map(relay).collect(),
            replays: Arc::default(),
            firing: Arc::default(),
            settings: OnceLock::new(),
            counts: Mutex::default(),
            stored_bytes: StoredBytes::default(),
            grace_periods: GracePeriods::default(),
        }
    }

    /// Whether the caller is the one to start the tasks.
    pub fn claim_start(&self, settings: RelaySettings) -> bool {
        self.settings.set(settings).is_ok()
    }

    /// What the gateway has supplied, once it has started.
    pub fn settings(&self) -> Option<RelaySettings> {
        self.settings.get().copied()
    }

    /// The relay of a partition of the cluster.
    pub fn of(&self, partition: PartitionId) -> &PartitionRelay {
        &self.partitions[partition.0 as usize]
    }

    /// The counts of this process.
    pub fn counts(&self) -> MutexGuard<'_, TopicCounts> {
        self.counts.lock().expect("no panic under this lock")
    }
}

impl PartitionRelay {
    pub(super) fn taken(&self) -> MutexGuard<'_, BTreeMap<Destination, u64>> {
        self.taken.lock().expect("no panic under this lock")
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

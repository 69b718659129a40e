//! The size of the volumes in a run with random faults, and the backlog with which some runs begin.
//!
//! The backlog is in one partition. Most of it stays until the cluster has healed, so every repair and every catch-up
//! has to make do with the rest of the volume.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::TenantId;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::retry::retry;
use super::tenants::{self, Queue, TENANT_A, Tenants};

pub const QUEUE: Queue<'static> = (TENANT_A, "backlog");

/// How much of a volume a backlog may fill.
pub const FILL_PERCENTS: [u64; 4] = [50, 50, 60, 80];

/// One body nearly fills the largest entry of the simulated log.
const BODY_BYTES: usize = 14 << 10;

/// What a body takes of a volume, with its share of the unused end of a segment.
const STORED_BYTES: u64 = 16 << 10;

/// The space beside a backlog, for the workload's messages, the checkpoints and the spare segments.
pub const WORKING_BYTES: u64 = 4 << 20;

/// The size of a volume without a backlog, in segments.
const SEGMENTS_PER_VOLUME: u64 = 64;

/// Roughly how long the bootstrap and the sends of a backlog take.
pub const FILL_TIME: Duration = Duration::from_secs(2);

/// The node through which the backlog is sent.
const SENDER: u64 = 1;

/// Between two single receives of a node, which show whether messages are delivered from the disk.
const PROBE_PAUSE: Duration = Duration::from_secs(4);

const RECEIVE_PAUSE: Duration = Duration::from_millis(20);

/// Messages that are sent before the faults and consumed after them. The default has none.
#[derive(Default)]
pub struct Backlog {
    fill_percent: u64,
    bytes: u64,
    phase: watch::Sender<Phase>,
    ledger: Tenants,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    Sending,
    #[default]
    Stored,
    /// Nothing is received, so no space is freed.
    Paused,
    Consuming,
}

impl Backlog {
    /// A backlog that fills this share of a volume.
    pub fn filling(percent: u64) -> Self {
        Self {
            fill_percent: percent,
            bytes: WORKING_BYTES * percent / (100 - percent),
            phase: watch::Sender::new(Phase::Sending),
            ledger: Tenants::default(),
        }
    }

    pub fn fill_percent(&self) -> u64 {
        self.fill_percent
    }

    /// The capacity of each volume.
    pub fn volume_bytes(&self, segment_bytes: u64) -> u64 {
        match self.bytes {
            0 => SEGMENTS_PER_VOLUME * segment_bytes,
            bytes => bytes + WORKING_BYTES,
        }
    }

    pub fn is_being_sent(&self) -> bool {
        *self.phase.borrow() == Phase::Sending
    }

    /// Whether the run has a backlog.
    pub fn exists(&self) -> bool {
        self.bytes > 0
    }

    /// Stops the single receives. They would eventually make room for a repair that needs too much space.
    pub fn pause(&self) {
        self.phase.send_replace(Phase::Paused);
    }

    fn is_paused(&self) -> bool {
        *self.phase.borrow() == Phase::Paused
    }

    /// Lets all nodes consume the backlog.
    pub fn release(&self) {
        self.phase.send_replace(Phase::Consuming);
    }

    /// Checks that every message has been delivered.
    pub fn all_delivered(&self) -> Result<(), String> {
        self.ledger.all_delivered()
    }

    /// How many messages have been delivered; `None` if none is left, or the receives are paused.
    pub fn deliveries_while_busy(&self) -> Option<usize> {
        if self.is_paused() {
            return None;
        }
        self.ledger.deliveries_while_busy(QUEUE)
    }

    /// Makes a node's requests; never ends.
    pub async fn run(&self, node: &Node) {
        if self.is_being_sent() && node.id() == SENDER {
            self.send(node).await;
            self.phase.send_replace(Phase::Stored);
        }
        let mut phases = self.phase.subscribe();
        // The sender belongs to this backlog, so it is never gone.
        drop(phases.wait_for(|phase| *phase != Phase::Sending).await);
        while self.all_delivered().is_err() {
            let release = phases.wait_for(|phase| *phase == Phase::Consuming);
            let is_released = timeout(PROBE_PAUSE, release).await.is_ok();
            if self.is_paused() {
                continue;
            }
            let max = if is_released { 10 } else { 1 };
            self.ledger.receive_up_to(node, QUEUE, max).await;
            sleep(RECEIVE_PAUSE).await;
        }
        std::future::pending().await
    }

    async fn send(&self, node: &Node) {
        let create = async || {
            let created = tenants::create(node, QUEUE, BTreeMap::new()).await;
            created.ok_or("the queue is not created")
        };
        retry("the backlog", create).await;
        for _ in 0..self.bytes / STORED_BYTES {
            let send = async || {
                let sent = self.ledger.send(node, QUEUE, 1, BODY_BYTES).await;
                sent.ok_or("a send fails")
            };
            retry("the backlog", send).await;
        }
    }
}

/// Whether a node leads the partition of the backlog.
pub fn is_led_by(node: &Node) -> bool {
    let (tenant, name) = QUEUE;
    let tenant = TenantId::parse(tenant).expect("twelve digits");
    let Some(queue) = node.catalogue().find(tenant, name) else {
        return false;
    };
    let partition = queue.descriptor.spread[0];
    let mut replicas = node.partitions().into_iter();
    replicas.any(|replica| replica.partition() == partition && replica.leadership().serving)
}

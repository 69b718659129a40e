//! Halves the spreads that have not been needed for ten minutes, and releases guests.
//!
//! The thresholds here are under half of those in `relief.rs`, so the same load rarely widens a queue again. It can,
//! because the work in flight grows faster than the load. A queue that widens soon after it has narrowed therefore keeps its
//! width twice as long the next time.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::{ClusterState, Mobility, QueueRecord};
use hikyaku_queue::QueueId;
use tokio::time::Instant;

use super::change::{ChangeKind, SpreadChange};
use super::cluster_load::{BACKLOG_KEEPS_WIDTH, ClusterLoad, PARTITION_WORK_MIN};
use super::relief::{PARTITIONS_PER_NODE_MAX, WIDE_QUEUE_SHARE};

/// How long a queue must not have needed its width, at first and at most.
pub(super) const QUIET_TIME: Duration = Duration::from_mins(10);
const QUIET_TIME_MAX: Duration = Duration::from_hours(24);

/// After a change, the copies that were addressed to a former partition usually arrive within this time.
const RELEASE_DELAY: Duration = Duration::from_mins(1);

/// A queue needs its width from this part of the pressure and of the share that would widen it.
const NEEDED_FROM: f64 = 0.4;

/// The most records that one plan reads, while it keeps the metadata from changing.
const RECORDS_PER_PLAN: usize = 10_000;

/// The most changes in one plan.
const CHANGES_MAX: usize = 64;

/// Which queues have needed their width lately.
pub(super) struct Narrowing {
    /// Nothing is known of the load before this time.
    observed_since: Instant,
    /// A queue is forgotten after three of its quiet times without need or change.
    queues: BTreeMap<QueueId, Recent>,
    /// Where the next plan continues its search.
    next_queue: QueueId,
}

/// What has happened to a queue lately.
struct Recent {
    /// When it last needed its width, or changed.
    needed_at: Instant,
    quiet_time: Duration,
    has_narrowed: bool,
    /// Until when it keeps its guests.
    release_at: Instant,
}

impl Narrowing {
    pub fn new(now: Instant) -> Self {
        Self {
            observed_since: now,
            queues: BTreeMap::new(),
            next_queue: QueueId(0),
        }
    }

    /// Notes the queues that need their width under this load.
    pub fn observe(&mut self, load: &ClusterLoad, now: Instant) {
        self.queues
            .retain(|_, recent| now < recent.needed_at + 3 * recent.quiet_time);
        for partition in load.partitions.values() {
            let has_pressure = load.pressure_on(partition) >= NEEDED_FROM
                && partition.work >= NEEDED_FROM * PARTITION_WORK_MIN;
            for part in &partition.queues {
                let is_heavy = part.work > NEEDED_FROM * WIDE_QUEUE_SHARE * partition.work;
                if (has_pressure && is_heavy) || part.visible_messages >= BACKLOG_KEEPS_WIDTH {
                    self.touch(part.queue, now);
                }
            }
        }
    }

    /// Notes a change of any kind.
    pub fn note(&mut self, change: &SpreadChange, now: Instant) {
        let recent = self.touch(change.queue, now);
        recent.release_at = now + RELEASE_DELAY;
        match change.kind {
            ChangeKind::Widen if std::mem::take(&mut recent.has_narrowed) => {
                recent.quiet_time = (2 * recent.quiet_time).min(QUIET_TIME_MAX);
            }
            ChangeKind::Widen | ChangeKind::Move => {}
            ChangeKind::Narrow => recent.has_narrowed = true,
            // A stalled outbox or a long redrive can make the queue a guest again at once.
            ChangeKind::Release => recent.release_at = now + QUIET_TIME,
        }
    }

    /// The changes for the next records. Successive plans visit all records.
    pub fn plan(&mut self, state: &ClusterState, now: Instant) -> Vec<SpreadChange> {
        let nodes = state
            .cluster()
            .into_iter()
            .flat_map(|cluster| &cluster.nodes);
        let nodes = nodes.filter(|node| node.keeps_replicas()).count();
        let width_max = PARTITIONS_PER_NODE_MAX * nodes.max(1);
        let first = std::mem::replace(&mut self.next_queue, QueueId(0));
        let mut changes = Vec::new();
        for (visited, record) in state.queues_from(first).enumerate() {
            let descriptor = &record.descriptor;
            if visited == RECORDS_PER_PLAN || changes.len() == CHANGES_MAX {
                self.next_queue = descriptor.id;
                break;
            }
            let width = descriptor.spread.len();
            let narrows = width > 1
                && may_narrow(record)
                && (width > width_max || self.is_quiet(descriptor.id, now));
            let (kind, width) = if narrows {
                (ChangeKind::Narrow, width.div_ceil(2))
            } else if state.releases_guests(record) && self.may_release(descriptor.id, now) {
                (ChangeKind::Release, width)
            } else {
                continue;
            };
            changes.push(SpreadChange {
                queue: descriptor.id,
                version: descriptor.version,
                spread: descriptor.spread[..width].to_vec(),
                kind,
            });
        }
        changes
    }

    fn touch(&mut self, queue: QueueId, now: Instant) -> &mut Recent {
        let recent = self.queues.entry(queue).or_insert(Recent {
            needed_at: now,
            quiet_time: QUIET_TIME,
            has_narrowed: false,
            release_at: now,
        });
        recent.needed_at = now;
        recent
    }

    fn is_quiet(&self, queue: QueueId, now: Instant) -> bool {
        match self.queues.get(&queue) {
            Some(recent) => now >= recent.needed_at + recent.quiet_time,
            None => now >= self.observed_since + QUIET_TIME,
        }
    }

    fn may_release(&self, queue: QueueId, now: Instant) -> bool {
        match self.queues.get(&queue) {
            Some(recent) => now >= recent.release_at,
            None => now >= self.observed_since + QUIET_TIME,
        }
    }
}

/// A FIFO queue does not narrow by itself, because each change delays deliveries and makes sends more expensive for a while.
fn may_narrow(record: &QueueRecord) -> bool {
    !record.is_fifo() && matches!(record.mobility(), Mobility::KeepsHome | Mobility::Free)
}

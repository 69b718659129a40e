//! Assigns each stored byte of a partition to one queue record, whose owner is charged for it.
//!
//! An outbox item counts for the queue that it waits for. What counts for a deleted queue is removed within seconds.

use std::collections::BTreeMap;
use std::iter::Sum;
use std::ops::AddAssign;

use hikyaku_metadata::{QueueRecord, QueueRole};
use hikyaku_queue::QueueId;

use super::handle::PartitionHandle;
use crate::metadata::catalogue::Catalogue;

/// About what a message takes on the disk besides its content.
const MESSAGE_OVERHEAD_BYTES: u64 = 128;

/// So many messages of a tenant count only with their content, so that a small limit means just what it says.
const MESSAGES_WITHOUT_OVERHEAD: u64 = 100_000;

/// The stored bytes of a queue, a topic, a buffer or a whole tenant, by where they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorageCharge {
    /// In queues and buffers.
    pub messages: u64,
    /// In histories and archives.
    pub history: u64,
    /// In outboxes, on their way to it.
    pub backlog: u64,
    /// The part of `messages` that is the definitions of timers, which no consumer can free.
    pub definitions: u64,
    /// The number of messages in queues, buffers, histories, archives and outboxes.
    pub message_count: u64,
}

impl StorageCharge {
    /// All stored bytes.
    pub fn total(self) -> u64 {
        self.messages + self.history + self.backlog
    }

    /// How much of its limit a tenant with this charge uses. Tiny messages use the limit by their number, because they
    /// could otherwise take a hundred times the limit on the disk.
    pub fn limit_use(self) -> u64 {
        self.total().max(self.overhead())
    }

    fn overhead(self) -> u64 {
        let charged_messages = self.message_count.saturating_sub(MESSAGES_WITHOUT_OVERHEAD);
        charged_messages.saturating_mul(MESSAGE_OVERHEAD_BYTES)
    }

    /// How many more bytes of copies a tenant with this limit takes: its limit, and an allowance of as much again.
    /// Schedules above a lowered limit leave the allowance, since only their ticks complete them.
    pub fn room_for_copies(self, limit: u64) -> u64 {
        let used = self
            .total()
            .saturating_sub(self.definitions.saturating_sub(limit));
        limit
            .saturating_mul(2)
            .saturating_sub(used.max(self.overhead()))
    }
}

impl AddAssign for StorageCharge {
    fn add_assign(&mut self, more: Self) {
        self.messages += more.messages;
        self.history += more.history;
        self.backlog += more.backlog;
        self.definitions += more.definitions;
        self.message_count += more.message_count;
    }
}

impl Sum for StorageCharge {
    fn sum<I: Iterator<Item = Self>>(charges: I) -> Self {
        let mut sum = Self::default();
        charges.for_each(|charge| sum += charge);
        sum
    }
}

impl PartitionHandle {
    /// How many queues [`Self::charges`] visits.
    pub(crate) fn queue_count(&self) -> usize {
        self.group()
            .with_machine(|machine| machine.0.queues().count())
    }

    /// The charge of each queue record that stores something here.
    pub fn charges(&self, catalogue: &Catalogue) -> BTreeMap<QueueId, StorageCharge> {
        let (mut charges, flows): (BTreeMap<_, _>, Vec<_>) = self.group().with_machine(|machine| {
            let partition = &machine.0;
            let stored = partition
                .queues()
                .map(|queue| (queue, partition.stored_bytes(queue)));
            let charges = stored
                .filter(|(_, bytes)| *bytes > 0)
                .map(|(queue, bytes)| {
                    let history = partition.history_bytes(queue);
                    let charge = StorageCharge {
                        messages: bytes - history,
                        history,
                        // A bus or schedule group has no messages.
                        definitions: if partition.timer_count(queue) > 0 {
                            bytes
                        } else {
                            0
                        },
                        message_count: partition.stored_messages(queue),
                        ..StorageCharge::default()
                    };
                    (queue, charge)
                });
            let mut charges: BTreeMap<_, _> = charges.collect();
            for (flow, messages) in partition.waiting_messages() {
                charges
                    .entry(flow.destination.queue)
                    .or_default()
                    .message_count += messages;
            }
            (charges, partition.waiting_bytes().collect())
        });
        for (flow, bytes) in flows.into_iter().filter(|(_, bytes)| *bytes > 0) {
            // The copy of a replay enters no history.
            let is_replay = catalogue
                .get(flow.source)
                .is_some_and(|source| source.role() == QueueRole::Queue);
            let queue = catalogue.get(flow.destination.queue).filter(|_| !is_replay);
            let factor = queue.map_or(1, |queue| copy_factor(&queue));
            charges.entry(flow.destination.queue).or_default().backlog += bytes * factor;
        }
        charges
    }
}

/// How often a copy for this queue counts: once as a message, and once more in a history.
pub fn copy_factor(queue: &QueueRecord) -> u64 {
    1 + u64::from(queue.options().history_seconds.is_some())
}

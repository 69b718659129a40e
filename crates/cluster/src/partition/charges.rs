//! Assigns each stored byte of a partition to one queue record, whose owner is charged for it.
//!
//! An outbox item counts for its topic. Once the publisher has let go of it, by deleting the topic or ending another
//! tenant's subscription, its destination inherits it. What counts for a deleted queue is removed within seconds.
//! The same holds for a bus and the targets of its rules.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use hikyaku_metadata::{SourceKind, SubscriptionState};
use hikyaku_queue::{Flow, QueueId};

use super::handle::PartitionHandle;
use super::rule_targets::is_rule_target;
use crate::metadata::catalogue::Catalogue;

/// The stored bytes of a queue, a topic, a buffer or a whole tenant, by where they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorageCharge {
    /// In queues and buffers.
    pub messages: u64,
    /// In histories and archives.
    pub history: u64,
    /// In outboxes, on their way from it.
    pub backlog: u64,
    /// In outboxes, on their way to it from deleted topics and ended subscriptions.
    pub inherited: u64,
    /// The part of `messages` that is the definitions of timers, which no consumer can free.
    pub definitions: u64,
}

impl StorageCharge {
    /// What counts towards the limit.
    pub fn total(self) -> u64 {
        self.messages + self.history + self.backlog + self.inherited
    }
}

impl AddAssign for StorageCharge {
    fn add_assign(&mut self, more: Self) {
        self.messages += more.messages;
        self.history += more.history;
        self.backlog += more.backlog;
        self.inherited += more.inherited;
        self.definitions += more.definitions;
    }
}

impl PartitionHandle {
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
                        ..StorageCharge::default()
                    };
                    (queue, charge)
                });
            (charges.collect(), partition.waiting_bytes().collect())
        });
        for (flow, bytes) in flows.into_iter().filter(|(_, bytes)| *bytes > 0) {
            match is_inherited(flow, catalogue) {
                true => charges.entry(flow.destination.queue).or_default().inherited += bytes,
                false => charges.entry(flow.source).or_default().backlog += bytes,
            }
        }
        charges
    }
}

/// Whether a flow counts for its destination rather than its source.
pub fn is_inherited(flow: Flow, catalogue: &Catalogue) -> bool {
    let Some(source) = catalogue.get(flow.source) else {
        return true;
    };
    let queue = catalogue.get(flow.destination.queue);
    queue.is_some_and(|queue| queue.tenant != source.tenant)
        && catalogue
            .subscription(flow.subscription)
            .is_none_or(|subscription| subscription.state != SubscriptionState::Confirmed)
        && match source.source_kind() {
            None => true,
            Some(SourceKind::Bus) => !is_rule_target(flow.subscription, &source, catalogue),
            // The catalogue has no schedules, so it cannot tell that none has this target any longer.
            Some(SourceKind::ScheduleGroup) => false,
        }
}

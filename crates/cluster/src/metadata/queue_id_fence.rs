//! Holds back new queues until their ids are known to be unused, and until a new cluster that is to encrypt does so.
//!
//! A replica cannot tell a restart from a restore of an older disk image. If it gave out an id that a partition or a
//! router still knows, the new queue's owner would read the old queue's messages.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use hikyaku_metadata::{Command, FormatLevel, Metadata};
use hikyaku_queue::QueueId;
use hikyaku_tasks::Mutex;

/// Closed at startup; `controller/reconciler.rs` opens it.
#[derive(Default)]
pub struct QueueIdFence {
    /// The incarnation of the metadata that was compared with all partitions.
    verified: Mutex<Option<u64>>,
    highest_seen: AtomicU64,
    /// Set if a new cluster is to encrypt: whether this node has bootstrapped this one.
    has_bootstrapped: OnceLock<bool>,
}

impl QueueIdFence {
    /// Records an id that a partition or a catalogue copy knows.
    pub fn observe(&self, queue: QueueId) {
        self.highest_seen.fetch_max(queue.0, Ordering::Relaxed);
    }

    /// The first id above all observed ones.
    pub fn first_unseen(&self) -> QueueId {
        QueueId(self.highest_seen.load(Ordering::Relaxed).saturating_add(1))
    }

    /// Records that the ids of all partitions were observed in this incarnation; `None` closes the fence.
    pub fn set_verified(&self, incarnation: Option<u64>) {
        *self.verified.lock() = incarnation;
    }

    /// Whether the ids of all partitions were observed.
    pub fn is_verified(&self, metadata: &Metadata) -> bool {
        *self.verified.lock() == Some(metadata.incarnation())
    }

    /// Whether the next queue id is unused.
    pub fn is_open(&self, metadata: &Metadata) -> bool {
        self.is_verified(metadata) && metadata.next_queue() >= self.first_unseen()
    }

    /// Records that a new cluster is to encrypt.
    pub fn require_encryption(&self, has_bootstrapped: bool) {
        self.has_bootstrapped.get_or_init(|| has_bootstrapped);
    }

    /// Whether the command that raises the first format level and enables encryption is still to come. To a node that
    /// joined later, the cluster is new if it never had a queue.
    pub fn awaits_encryption(&self, metadata: &Metadata) -> bool {
        let is_unused = metadata.next_queue() == QueueId(1);
        let is_new = |has_bootstrapped: &bool| *has_bootstrapped || is_unused;
        metadata.formats() == FormatLevel::FIRST && self.has_bootstrapped.get().is_some_and(is_new)
    }

    /// Whether the command has to wait.
    pub fn holds_back(&self, metadata: &Metadata, command: &Command) -> bool {
        if self.awaits_encryption(metadata) {
            return command.takes_queue_id() || matches!(command, Command::RaiseFormats(_));
        }
        let Some(create) = command.new_queue() else {
            return command.takes_queue_id() && !self.is_open(metadata);
        };
        !self.is_open(metadata)
            && metadata
                .queue_by_name(create.tenant, &create.name)
                .is_none()
    }
}

#[cfg(test)]
mod tests {
    use hikyaku_metadata::{
        Attributes, CreateQueue, CreateQueueWithin, Hint, PlaceQueue, TenantId,
    };

    use super::*;

    #[test]
    fn every_command_that_creates_a_queue_waits_for_the_fence() {
        let create = || CreateQueue {
            tenant: TenantId::DEFAULT,
            name: "orders".to_owned(),
            fifo: false,
            attributes: Attributes::default(),
            tags: [].into(),
        };
        let within = CreateQueueWithin {
            create: create(),
            limit: 1,
        };
        let placed = PlaceQueue {
            create: create(),
            limit: None,
            hint: Hint::Avoid(Vec::new()),
        };
        let metadata = Metadata::new();
        for command in [create().into(), within.into(), placed.into()] {
            let fence = QueueIdFence::default();
            assert!(fence.holds_back(&metadata, &command));
            fence.set_verified(Some(metadata.incarnation()));
            assert!(!fence.holds_back(&metadata, &command));
            fence.require_encryption(false);
            assert!(fence.holds_back(&metadata, &command));
        }
    }
}

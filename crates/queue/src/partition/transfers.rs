//! Messages that left one slice of the partition for another within the entry being applied.

use std::sync::Arc;

use crate::ids::{ORDINAL_LIMIT, QueueId};
use crate::slice::dead_lettering::RemovedMessage;

/// A message that was removed from one slice and is not yet in the other.
#[derive(Debug, Clone)]
pub(super) struct Transfer {
    /// Position in the entry of the command that removed it.
    pub command: usize,
    pub source: QueueId,
    pub target: QueueId,
    /// The target's purge epoch when the message was removed.
    pub purge_epoch: u64,
    pub arrival: Arrival,
    pub message: RemovedMessage,
}

/// Why a message enters a slice.
#[derive(Debug, Clone)]
pub(super) enum Arrival {
    /// It is a dead letter of the queue of this name.
    DeadLetter(Arc<str>),
    /// A move task or an operator moves it.
    Redriven,
    /// It was scheduled in the same slice.
    Due,
}

/// See the module.
#[derive(Debug, Default, Clone)]
pub(super) struct Transfers {
    /// The first ordinal that no message of the entry has.
    pub next_ordinal: u32,
    /// The command being applied.
    pub command: usize,
    /// The queue of that command.
    pub source: Option<QueueId>,
    /// The ordinal of that command's first message.
    pub first_ordinal: u32,
    pub pending: Vec<Transfer>,
}

impl Transfers {
    /// The transfers of an entry with this number of message bodies.
    pub fn after_bodies(bodies: u32) -> Self {
        Self {
            next_ordinal: bodies,
            ..Self::default()
        }
    }

    /// How many more messages the entry can name.
    pub fn room(&self) -> usize {
        let taken = self.next_ordinal as usize + self.pending.len();
        (ORDINAL_LIMIT as usize).saturating_sub(taken)
    }

    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Whether a message is being transferred to the queue.
    pub fn has(&self, target: QueueId) -> bool {
        self.pending
            .iter()
            .any(|transfer| transfer.target == target)
    }
}

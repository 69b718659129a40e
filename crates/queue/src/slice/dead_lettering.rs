//! What a receive does with messages that were received as often as the queue's redrive policy
//! allows: it removes them from the slice instead of handing them out.
//!
//! Messages whose time to live has ended are removed in the same way, and are dead letters if the queue keeps them.
//!
//! Only receives in this queue count towards its limit. A dead letter keeps the receive count of its
//! source queue, which would otherwise make it a dead letter again at once.

use std::sync::Arc;

use crate::ids::PackedName;
use crate::messages::tracked::TrackedMessage;
use crate::messages::transferred::Transferred;
use crate::options::Priority;

/// The most messages that one receive, or one step of a move task, moves, so that no entry takes
/// long to apply. The next one continues.
pub(crate) const MOVES_MAX: usize = 100;
/// The most expired messages that one command drops or passes over.
const PASSED_MAX: usize = 2_000;

/// A message that was removed from a slice to be added to another.
#[derive(Debug, Clone)]
pub(crate) struct RemovedMessage {
    pub name: PackedName,
    pub tracked: TrackedMessage,
    /// Its message group, if it has one.
    pub message_group: Option<Arc<str>>,
    /// What it counted towards the stored bytes.
    pub bytes: u32,
    /// Its earlier transfer, if it had come from another queue.
    pub transferred: Option<Transferred>,
    pub options: CarriedOptions,
}

/// What a message takes with it of its options.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct CarriedOptions {
    /// Its priority in the slice that it has left.
    pub priority: Priority,
    /// The time to live of a scheduled message, which starts when it is due.
    pub ttl_seconds: Option<u32>,
    /// Whether it was removed because its time to live had ended.
    pub is_expired: bool,
    /// Whether its group had a limit. It then keeps the group among any number of others, for the limit after a redrive.
    pub is_group_limited: bool,
    /// Whether an operator has chosen it for a move.
    pub is_chosen: bool,
}

impl RemovedMessage {
    /// The name under which the log has its body.
    pub fn body(&self) -> PackedName {
        self.transferred.map_or(self.name, |it| it.body)
    }

    /// The priority that it was sent with.
    pub fn priority(&self) -> Priority {
        let earlier = self.transferred.map(Transferred::priority);
        earlier.unwrap_or(self.options.priority)
    }
}

/// The limit of receives, and the messages that reached it.
#[derive(Debug, Default)]
pub(crate) struct DeadLettering {
    /// `None`: messages are handed out whatever their count.
    max_receive_count: Option<u32>,
    room: usize,
    /// Whether expired messages are dead letters.
    keeps_expired: bool,
    /// Expired messages that were dropped or passed over.
    passed: usize,
    /// Messages that were removed at the end of their time to live.
    pub expired: u64,
    /// The dead letters.
    pub removed: Vec<RemovedMessage>,
}

impl DeadLettering {
    /// Removes up to `room` messages that were received `max_receive_count` times.
    pub fn from(max_receive_count: u32, room: usize, keeps_expired: bool) -> Self {
        Self {
            max_receive_count: Some(max_receive_count),
            room: room.min(MOVES_MAX),
            keeps_expired,
            passed: 0,
            expired: 0,
            removed: Vec::new(),
        }
    }

    /// Whether a message with this number of receives in this queue is a dead letter.
    pub fn takes(&self, receives_here: u32) -> bool {
        self.max_receive_count
            .is_some_and(|limit| receives_here >= limit)
    }

    /// Whether another dead letter can be removed when `more` are already chosen.
    pub fn has_room(&self, more: usize) -> bool {
        let can_move = self.max_receive_count.is_none() || self.removed.len() + more < self.room;
        can_move && self.passed + more < PASSED_MAX
    }

    /// Takes a message that was removed because its time to live had ended.
    pub fn expire(&mut self, mut message: RemovedMessage) {
        message.options.is_expired = true;
        self.expired += 1;
        match self.keeps_expired {
            true => self.removed.push(message),
            false => self.pass(),
        }
    }

    /// Counts an expired message that does not move.
    pub fn pass(&mut self) {
        self.passed += 1;
    }
}

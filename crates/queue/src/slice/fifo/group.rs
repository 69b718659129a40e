//! One message group of a FIFO queue.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::ids::PackedName;
use crate::messages::untouched::UntouchedMessages;

/// The messages of one message group, oldest first: received ones, then untouched ones.
#[derive(Debug, Clone)]
pub(super) struct Group {
    pub key: Arc<str>,
    pub received: VecDeque<PackedName>,
    pub untouched: UntouchedMessages,
    /// The group's key in the order `oldest`.
    pub indexed_head: PackedName,
    pub turn: Option<u64>,
    /// With a rate per group and a turn: its messages, up to the burst. Otherwise 0.
    pub allowance: u32,
}

/// What a batch of ten grows [`Group::received`] to.
const RECEIVED_CAPACITY: usize = 16;

/// Memory of a group besides its key and its ranges: itself in a vector that doubles; 24 bytes in
/// the map of keys, two thirds full; 16 each in the turns and in `oldest`; 32 for the header of the
/// shared key and rounding; 80 for the first allocation of its ranges.
pub(super) const GROUP_BYTES: usize =
    size_of::<Option<Group>>() * 4 / 3 + 24 * 3 / 2 + 2 * 16 + 32 + 80;

impl Group {
    pub fn remove_received(&mut self, name: PackedName) {
        if let Ok(position) = self.received.binary_search(&name) {
            self.received.remove(position);
        }
        // A group with a backlog must not keep the memory of a large batch, which no estimate counts.
        if self.received.is_empty() {
            self.received.shrink_to(RECEIVED_CAPACITY);
        }
    }

    pub fn messages(&self) -> u64 {
        self.received.len() as u64 + self.untouched.messages()
    }

    pub fn head(&self) -> Option<PackedName> {
        self.received
            .front()
            .copied()
            .or_else(|| self.untouched.front().map(|it| it.first()))
    }
}

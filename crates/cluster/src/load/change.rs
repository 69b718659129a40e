//! What a plan consists of.

use hikyaku_queue::{PartitionId, QueueId};

/// A new spread for a queue, topic or bus.
#[derive(Debug)]
pub struct SpreadChange {
    pub queue: QueueId,
    /// The version of the descriptor that it replaces.
    pub version: u64,
    pub spread: Vec<PartitionId>,
    pub kind: ChangeKind,
}

/// What a change does to a spread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    Widen,
    Move,
    Narrow,
    /// It leaves the spread as it is, and only releases guests.
    Release,
}

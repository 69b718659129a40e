//! The order in which groups with a limit are served.

use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;

/// A ready group's place: whether it is noisy, since when it has waited, and one of its messages to break ties.
pub(super) type Place = (bool, u64, PackedName);

/// Who waits for a delivery.
#[derive(Debug, Clone)]
pub(super) struct RoundRobin {
    /// The groups that may deliver a message.
    pub ready: ChunkedMap<Place, u32>,
    pub ungrouped_since: u64,
}

//! ReplaceReplay: starts or cancels the replay of a queue, if its order is still the one that the caller read.

use hikyaku_queue::{Feature, QueueId, QueueOptions};

use crate::coded::fields;
use crate::state::ClusterState;

/// Replaces the replay order of a queue, unless it has changed since it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplaceReplay {
    /// The queue with the history.
    pub queue: QueueId,
    /// The value of [`QueueOptions::REPLAYS`] that was read.
    pub current: Option<Vec<u8>>,
    /// Its new value.
    pub order: Option<Vec<u8>>,
}

impl ReplaceReplay {
    /// Returns the version of the descriptor; `None` if the order has changed, or the queue does not exist.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Option<u64> {
        let record = state.queue(self.queue)?;
        let stored = record.descriptor.extensions.get(QueueOptions::REPLAYS);
        if stored != self.current.as_deref() || !state.formats.supports(Feature::ExclusiveReplays) {
            return None;
        }
        let mut record = record.clone();
        record
            .descriptor
            .extensions
            .set(QueueOptions::REPLAYS, self.order);
        Some(state.change(record))
    }
}

fields! { ReplaceReplay { queue, current, order } }

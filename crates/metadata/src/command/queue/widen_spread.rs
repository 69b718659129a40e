//! WidenSpread: gives an overloaded standard queue more partitions.

use crate::coded::fields;
use crate::placement::spread::SPREAD_MAX;
use crate::state::ClusterState;
use hikyaku_queue::QueueId;

/// Doubles the spread of a queue that spreads automatically, up to [`SPREAD_MAX`] and
/// the number of partitions. Several partitions may report the same overload: only the first report
/// for a version takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WidenSpread {
    /// The queue.
    pub queue: QueueId,
    /// The version of its descriptor when the overload was measured.
    pub version: u64,
}

impl WidenSpread {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        let record = state.queue(self.queue).filter(|record| {
            record.descriptor.version == self.version && record.spreads_automatically()
        });
        if let Some(record) = record {
            let mut record = record.clone();
            let width = record.descriptor.spread.len() as u32 * 2;
            state.resize_spread(&mut record.descriptor, width.min(SPREAD_MAX));
            state.change(record);
        }
    }
}

fields! { WidenSpread { queue, version } }

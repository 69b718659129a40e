//! How far the cluster may change the spread of a queue, topic or bus by itself.

use crate::record::hidden::QueueRole;
use crate::record::queue::QueueRecord;

/// The changes of a spread that the cluster may make.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mobility {
    /// None. The owner has chosen the width, or the kind or the options of the queue depend on its partitions.
    Fixed,
    /// It may add partitions. A partition with a history would drain for as long as the history lasts.
    OnlyWidens,
    /// It may change all partitions but the first, which has the timers of a bus. A FIFO queue narrows to it.
    KeepsHome,
    /// It may change all partitions.
    Free,
}

impl QueueRecord {
    /// The changes of its spread that the cluster may make now. Those of a FIFO queue also require [`hikyaku_queue::Feature::FifoHandover`].
    pub fn mobility(&self) -> Mobility {
        if self.is_fifo() {
            let widens = self.role() == QueueRole::Queue
                && self.settings.spread_width == 0
                && self.kept_width().is_none();
            return if widens {
                Mobility::KeepsHome
            } else {
                Mobility::Fixed
            };
        }
        if !self.spreads_automatically() || self.is_restoring() || self.descriptor.is_closed() {
            return Mobility::Fixed;
        }
        match self.role() {
            QueueRole::Buffer | QueueRole::ScheduleGroup => Mobility::Fixed,
            QueueRole::Bus => Mobility::KeepsHome,
            QueueRole::Queue | QueueRole::Topic if self.options().history_seconds.is_some() => {
                Mobility::OnlyWidens
            }
            QueueRole::Queue | QueueRole::Topic => Mobility::Free,
        }
    }
}

//! Changes the spread of a FIFO queue. Applies from [`Feature::FifoHandover`] on.
//!
//! A change takes effect at once, and leaves a handover in progress. A requested change that is not possible yet follows by
//! itself, because every later change of the record checks again.

use hikyaku_queue::{DeduplicationScope, Descriptor, Feature, PartitionId};

use super::ClusterState;
use crate::placement::spread::{FIFO_SPREAD, SPREAD_MAX, respread};
use crate::record::hidden::QueueRole;
use crate::record::queue::QueueRecord;

impl ClusterState {
    /// The descriptors of the queues with a handover in progress, by id.
    pub fn handing_over(&self) -> impl Iterator<Item = &QueueRecord> {
        let changing = self.draining.iter();
        let records = changing.map(|queue| &self.records.queues[queue]);
        records.filter(|record| record.descriptor.is_handing_over())
    }

    /// Whether this is a FIFO queue, at a level at which those can change their spread.
    pub(crate) fn has_changeable_groups(&self, record: &QueueRecord) -> bool {
        self.formats.supports(Feature::FifoHandover)
            && record.is_fifo()
            && record.role() == QueueRole::Queue
    }

    /// The width that the settings of a FIFO queue demand, if it differs from the current one and is possible now.
    pub(crate) fn due_width(&self, record: &QueueRecord) -> Option<u32> {
        if !self.has_changeable_groups(record) || record.is_restoring() {
            return None;
        }
        let width = match (
            record.settings.deduplication_scope,
            record.settings.spread_width,
        ) {
            (DeduplicationScope::Queue, _) => 1,
            (DeduplicationScope::MessageGroup, _) if record.kept_width().is_some() => return None,
            (DeduplicationScope::MessageGroup, 0) if record.descriptor.is_widening_due() => {
                self.width_by_nodes(record)?
            }
            (DeduplicationScope::MessageGroup, 0) => return None,
            (DeduplicationScope::MessageGroup, asked) => self.possible_width(asked),
        };
        (width as usize != record.descriptor.spread.len()).then_some(width)
    }

    /// The width that a queue gets for a `Hikyaku.Spread`.
    pub(crate) fn possible_width(&self, asked: u32) -> u32 {
        asked.min(SPREAD_MAX).min(self.partitions())
    }

    /// Gives a FIFO queue the width that is due.
    pub(crate) fn update_width(&self, record: &mut QueueRecord) {
        if let Some(width) = self.due_width(record) {
            let spread = self.resized_spread(&record.descriptor, width);
            move_groups(&mut record.descriptor, spread);
        }
        let still_waits =
            record.descriptor.is_widening_due() && self.width_by_nodes(record).is_some();
        record.descriptor.set_widening_due(still_waits);
    }

    /// A partition per node, as at a creation, if the cluster chooses the queue's width and the queue has fewer.
    fn width_by_nodes(&self, record: &QueueRecord) -> Option<u32> {
        let settings = &record.settings;
        let is_automatic = settings.deduplication_scope == DeduplicationScope::MessageGroup
            && settings.spread_width == 0;
        let width = self.possible_width(self.cluster()?.active_nodes().min(FIFO_SPREAD));
        (is_automatic && record.descriptor.spread.len() < width as usize).then_some(width)
    }
}

/// Gives a FIFO queue another spread, and begins the handover.
pub(crate) fn move_groups(descriptor: &mut Descriptor, spread: Vec<PartitionId>) {
    if spread != descriptor.spread {
        descriptor.begin_generation(&spread);
        respread(descriptor, spread);
    }
}

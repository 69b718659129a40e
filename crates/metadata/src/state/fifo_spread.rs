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
            (DeduplicationScope::MessageGroup, 0) => return None,
            (DeduplicationScope::MessageGroup, _) if record.kept_width().is_some() => return None,
            (DeduplicationScope::MessageGroup, asked) => self.possible_width(asked),
        };
        (width as usize != record.descriptor.spread.len()).then_some(width)
    }

    /// The width that a queue gets for a `Hikyaku.Spread`.
    pub(crate) fn possible_width(&self, asked: u32) -> u32 {
        asked.min(SPREAD_MAX).min(self.partitions())
    }

    /// Gives a FIFO queue a partition per node, as at its creation, unless it has as many or keeps its width.
    pub(crate) fn widen_to_nodes(&self, record: &mut QueueRecord) {
        let nodes = self.cluster().map_or(1, |cluster| cluster.active_nodes());
        let width = self.possible_width(nodes.min(FIFO_SPREAD));
        let is_narrower = record.descriptor.spread.len() < width as usize;
        if is_narrower && record.settings.spread_width == 0 && record.kept_width().is_none() {
            self.resize_groups(&mut record.descriptor, width);
        }
    }

    pub(crate) fn resize_groups(&self, descriptor: &mut Descriptor, width: u32) {
        let spread = self.resized_spread(descriptor, width);
        move_groups(descriptor, spread);
    }
}

/// Gives a FIFO queue another spread, and begins the handover.
pub(crate) fn move_groups(descriptor: &mut Descriptor, spread: Vec<PartitionId>) {
    if spread != descriptor.spread {
        descriptor.begin_generation(&spread);
        respread(descriptor, spread);
    }
}

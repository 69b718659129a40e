//! Respread: gives a queue that spreads automatically the partitions that the metadata leader has chosen by load.

use hikyaku_queue::{Feature, PartitionId, QueueId};

use crate::coded::fields;
use crate::placement::spread::{SPREAD_MAX, is_spread, respread};
use crate::record::mobility::Mobility;
use crate::record::queue::QueueRecord;
use crate::state::ClusterState;
use crate::state::fifo_spread::move_groups;

/// Replaces the spread of a queue, topic or bus. No message is copied. Requires [`Feature::LoadPlacement`].
///
/// A queue drains the partitions that it leaves, and also its guests unless it is a dead-letter queue. A topic or bus
/// stays a guest in the partitions that it leaves, because they keep its outboxes and its statistics.
///
/// The command has no effect if the descriptor has changed, or if the queue's [`Mobility`] forbids the spread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Respread {
    /// The queue, topic or bus.
    pub queue: QueueId,
    /// The version of its descriptor when the spread was chosen.
    pub version: u64,
    /// The new spread.
    pub spread: Vec<PartitionId>,
}

impl Respread {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        let Some(record) = state.queue(self.queue) else {
            return;
        };
        if !self.is_allowed(record, state) {
            return;
        }
        let mut record = record.clone();
        let keeps_guests = !state.releases_guests(&record);
        let is_hidden = record.role().is_hidden();
        let is_fifo = record.is_fifo();
        let descriptor = &mut record.descriptor;
        match is_fifo {
            true => move_groups(descriptor, self.spread),
            false => respread(descriptor, self.spread),
        }
        if is_hidden {
            descriptor.guests = std::mem::take(&mut descriptor.draining);
        } else if !keeps_guests {
            descriptor.guests.clear();
        }
        state.change(record);
    }

    fn is_allowed(&self, record: &QueueRecord, state: &ClusterState) -> bool {
        let current = &record.descriptor.spread;
        let is_possible = state.formats.supports(Feature::LoadPlacement)
            && (!record.is_fifo() || state.has_changeable_groups(record))
            && record.descriptor.version == self.version
            && self.spread.len() <= SPREAD_MAX as usize
            && is_spread(&self.spread, state.partitions());
        is_possible
            && match record.mobility() {
                Mobility::Fixed => false,
                Mobility::OnlyWidens => self.spread.starts_with(current),
                Mobility::KeepsHome => self.spread.first() == current.first(),
                Mobility::Free => true,
            }
    }
}

fields! { Respread { queue, version, spread } }

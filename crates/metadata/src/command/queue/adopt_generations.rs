//! AdoptGenerations: a partition knows changes of a FIFO queue's spread that a rollback has taken from the metadata.

use hikyaku_queue::{DeduplicationScope, Descriptor, QueueKind};

use crate::coded::fields;
use crate::placement::spread::{is_spread, respread};
use crate::record::queue::{FifoThroughputLimit, QueueRecord};
use crate::state::ClusterState;

/// Takes over the spread, its generations and the deduplication scope. Requires [`hikyaku_queue::Feature::FifoHandover`].
///
/// Message groups have moved by that spread, so any other would put them into two partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdoptGenerations {
    /// The newest descriptor that a partition holds.
    pub held: Descriptor,
}

impl AdoptGenerations {
    /// Whether the command would change this record.
    pub(crate) fn applies_to(&self, record: &QueueRecord, state: &ClusterState) -> bool {
        let held = &self.held;
        let known = &record.descriptor;
        state.has_changeable_groups(record)
            && is_spread(&held.spread, state.partitions())
            && held.generation_number() >= known.generation_number().max(1)
            && (held.generation(), &held.spread) != (known.generation(), &known.spread)
    }

    pub(crate) fn apply(self, state: &mut ClusterState) {
        let record = state.queue(self.held.id);
        let record = record.filter(|record| self.applies_to(record, state));
        let (Some(record), QueueKind::Fifo { dedup_scope }) = (record, self.held.kind) else {
            return;
        };
        let mut record = record.clone();
        let settings = &mut record.settings;
        settings.deduplication_scope = dedup_scope;
        if dedup_scope == DeduplicationScope::Queue {
            settings.fifo_throughput_limit = FifoThroughputLimit::PerQueue;
        } else if settings.spread_width > 0 {
            settings.spread_width = self.held.spread.len() as u32;
        }
        record.descriptor.copy_generations(&self.held);
        respread(&mut record.descriptor, self.held.spread);
        state.change(record);
    }
}

fields! { AdoptGenerations { held } }

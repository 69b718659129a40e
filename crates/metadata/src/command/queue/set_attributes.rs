//! SetAttributes: sets the given attributes and leaves the others.

use crate::coded::{fields, variants};
use crate::placement::spread::first_width;
use crate::record::attributes::{AttributeError, AttributeName, Attributes};
use crate::record::flow_control;
use crate::record::kept_width::KeptWidth;
use crate::record::queue::{FifoThroughputLimit, QueueRecord, Settings};
use crate::state::ClusterState;
use hikyaku_queue::{DeduplicationScope, Feature, QueueId, QueueOptions};

/// Sets some attributes of a queue, all or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetAttributes {
    /// The queue.
    pub queue: QueueId,
    /// What to set.
    pub attributes: Attributes,
}

/// Why no attribute was set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SetAttributesError {
    /// The queue does not exist.
    #[error("queue {0} does not exist")]
    NoSuchQueue(QueueId),
    /// The attributes contradict each other or the queue's other ones.
    #[error(transparent)]
    Attributes(#[from] AttributeError),
}

impl SetAttributes {
    /// Returns the version of the descriptor, which rises only if partitions have to know of the
    /// change.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, SetAttributesError> {
        let Some(record) = state.queue(self.queue) else {
            return Err(SetAttributesError::NoSuchQueue(self.queue));
        };
        Ok(set(&self.attributes, record.clone(), state)?)
    }
}

/// Stores the record of a live queue with these attributes, and returns the version of its descriptor.
pub(super) fn set(
    attributes: &Attributes,
    mut record: QueueRecord,
    state: &mut ClusterState,
) -> Result<u64, AttributeError> {
    attributes.check(record.is_fifo(), &record.settings, state.formats)?;
    let now_ms = state.time_of_day();
    let (history, history_start) = (
        record.options().history_seconds,
        record.history_start_ms(now_ms),
    );
    let width_before = record.settings.spread_width;
    let placement_before = group_placement(&record.settings);
    attributes.apply(&mut record.settings, &mut record.descriptor);
    let (options, fifo) = (record.options(), record.is_fifo());
    let fixed_width = match fifo {
        // Its partitions take turns.
        true if state.formats.supports(Feature::ExactLimits) => 0,
        true => record.descriptor.spread.len(),
        false => record.settings.spread_width as usize,
    };
    flow_control::check(&options, fifo, fixed_width)?;
    if state.has_changeable_groups(&record) {
        if attributes.spread_width != Some(width_before) {
            check_group_width(attributes, &record, state)?;
        }
        let placement = group_placement(&record.settings);
        if placement
            .iter()
            .zip(placement_before)
            .any(|(now, before)| *now && !before)
        {
            record.descriptor.set_widening_due(true);
        }
        // A tag must not differ from its option, so a spread that a tag has set stays without effect.
        if record.settings.deduplication_scope == DeduplicationScope::Queue
            && !record.tags.contains_key(&AttributeName::Spread.to_string())
        {
            record.settings.spread_width = 0;
        }
    } else if let Some(asked) = attributes.spread_width.filter(|_| !fifo) {
        let width = first_width(record.descriptor.kind, asked);
        state.resize_spread(&mut record.descriptor, width);
    } else if !fifo
        && record.descriptor.spread.len() > 1
        && flow_control::needs_one_partition(&options, fifo)
    {
        state.resize_spread(&mut record.descriptor, 1);
    }
    let new_history = options.history_seconds;
    if new_history != history {
        let start = new_history.map(|_| history_start.unwrap_or(now_ms).to_string().into_bytes());
        record
            .descriptor
            .extensions
            .set(QueueOptions::HISTORY_START, start);
    }
    record.modified_at_ms = now_ms;
    Ok(state.change(record))
}

/// The settings whose beginning widens a FIFO queue: both parts of high throughput, and automatic placement.
fn group_placement(settings: &Settings) -> [bool; 3] {
    [
        settings.deduplication_scope == DeduplicationScope::MessageGroup,
        settings.fifo_throughput_limit == FifoThroughputLimit::PerMessageGroupId,
        settings.spread_width == 0,
    ]
}

/// Rejects a spread that the FIFO queue would never get. One that only has to wait is accepted.
fn check_group_width(
    attributes: &Attributes,
    record: &QueueRecord,
    state: &ClusterState,
) -> Result<(), AttributeError> {
    let Some(asked) = attributes.spread_width.filter(|asked| *asked > 0) else {
        return Ok(());
    };
    let has_it = state.possible_width(asked) as usize == record.descriptor.spread.len();
    match record.kept_width() {
        None | Some(KeptWidth::Restoring | KeptWidth::Handovers) => Ok(()),
        Some(KeptWidth::Limits | KeptWidth::History | KeptWidth::LengthLimit) if has_it => Ok(()),
        Some(reason) => Err(AttributeError::KeepsWidth(reason)),
    }
}

fields! { SetAttributes { queue, attributes } }

variants!(SetAttributesError, "error of setting attributes", {
    1 => NoSuchQueue(queue),
    2 => Attributes(error),
});

//! What flow control requires of a queue. Each partition deduplicates and counts by itself, and limits let only one deliver at a time, so such
//! a queue sends to one partition where it can.
//!
//! These rules need no gate: they affect only queues with a field of [`hikyaku_queue::Feature::FlowControl`],
//! [`hikyaku_queue::Feature::Debounce`] or [`hikyaku_queue::Feature::LengthLimits`].

use hikyaku_queue::{ExtensionTag, QueueOptions};

use crate::record::attributes::AttributeError;
use crate::record::queue::QueueRecord;

/// The descriptor fields of flow control.
pub(crate) const TAGS: [ExtensionTag; 8] = [
    QueueOptions::MAX_IN_FLIGHT,
    QueueOptions::MAX_IN_FLIGHT_PER_GROUP,
    QueueOptions::RATE,
    QueueOptions::RATE_PER_GROUP,
    QueueOptions::DEDUPLICATION,
    QueueOptions::DEBOUNCE,
    QueueOptions::MAX_MESSAGES,
    QueueOptions::MAX_BYTES,
];

impl QueueRecord {
    /// Whether the cluster may give it more partitions. Priorities and flow control apply within one.
    pub fn spreads_automatically(&self) -> bool {
        !self.is_fifo()
            && self.settings.spread_width == 0
            && !self.options().priorities
            && !self.needs_one_partition()
    }

    /// Whether its flow control keeps it on one partition, whatever its owner asks for.
    pub fn needs_one_partition(&self) -> bool {
        needs_one_partition(&self.options(), self.is_fifo())
    }
}

/// Whether the options keep a queue on one partition. A FIFO queue has each message group on one anyway.
pub(crate) fn needs_one_partition(options: &QueueOptions, fifo: bool) -> bool {
    match fifo {
        true => options.limits.is_per_queue(),
        false => {
            options.limits.is_any() || options.uses_deduplication_ids() || options.length.is_any()
        }
    }
}

/// Checks the options that a queue would have. `fixed_width` is the number of partitions that it must keep, or zero.
pub(crate) fn check(
    options: &QueueOptions,
    fifo: bool,
    fixed_width: usize,
) -> Result<(), AttributeError> {
    if options.priorities && options.limits.is_per_group() {
        return Err(AttributeError::GroupLimitWithPriorities);
    }
    if options.debounce.is_some() && options.deduplication_seconds.is_some() {
        return Err(AttributeError::DebounceWithDeduplication);
    }
    if fixed_width > 1 && needs_one_partition(options, fifo) {
        return Err(match fifo {
            true => AttributeError::QueueLimitOnSpreadFifo,
            false => AttributeError::FlowControlWithSpread,
        });
    }
    Ok(())
}

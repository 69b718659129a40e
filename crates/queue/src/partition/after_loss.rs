//! The state of a forced recovery that has skipped lost entries. No checkpoint contains it.

use std::collections::{BTreeMap, BTreeSet};

use crate::descriptor::Descriptor;
use crate::ids::QueueId;

/// What a partition needs to apply the entries behind lost ones.
#[derive(Debug, Clone, Default)]
pub(super) struct AfterLoss {
    /// The number of bodies in each of those entries, by index.
    pub body_counts: BTreeMap<u64, u32>,
    /// The descriptors that the metadata has now.
    pub descriptors: BTreeMap<QueueId, Descriptor>,
    /// The indexes of the entries with messages for a queue whose descriptor is unknown.
    pub rejected: BTreeSet<u64>,
}

//! What a partition is asked about the former generations of a FIFO queue.

use std::collections::BTreeMap;

use super::remainder::Remainder;
use crate::coded::{fields, variants};
use crate::ids::PartitionId;

/// A partition responds only when it has the caller's descriptor or a later one. It then takes nothing under an earlier
/// generation, so the response stays true.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HandoverQuery {
    /// Which of these messages, each a group and a deduplication id, it has taken within the window.
    Ids(Vec<(String, String)>),
    /// What remains of each former generation.
    Remainders {
        /// See [`crate::GroupFilter::Bitmap`].
        salt: u64,
    },
    /// Which items of an outbox it has taken.
    Marks {
        /// The partition that has the outbox.
        source: PartitionId,
        /// The partition in the outbox's [`crate::Destination`].
        address: PartitionId,
    },
}

/// The response to [`HandoverQuery::Remainders`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remainders {
    /// The current generation, as the partition knows it.
    pub generation: u64,
    /// All message groups of the slice. Both the query and a new remainder take time in proportion to them.
    pub groups: u64,
    /// By former generation. Nothing remains of those that are missing.
    pub formers: BTreeMap<u64, Remainder>,
}

fields! { Remainders { generation, groups, formers } }

variants!(HandoverQuery {
    1 => Ids(messages),
    2 => Remainders { salt },
    3 => Marks { source, address },
});

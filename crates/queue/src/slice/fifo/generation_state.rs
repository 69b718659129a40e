//! What a FIFO slice stores of its generations.

use crate::descriptor::Descriptor;
use crate::handover::FormerSpread;
use crate::ids::{PackedName, PartitionId, QueueId};
use crate::message_groups::{GroupHash, slot_partition};

/// The first name of each generation above 0 that may have messages or deduplication ids here, with the generation's number.
pub(crate) type Starts = Vec<(PackedName, u64)>;

/// The generations of one slice.
#[derive(Debug, Clone)]
pub(super) struct Generations {
    pub queue: QueueId,
    pub partition: PartitionId,
    pub starts: Starts,
    /// The former generations that hold messages.
    pub awaited: Vec<FormerSpread>,
}

impl Generations {
    pub fn new(descriptor: &Descriptor, partition: PartitionId, starts: Starts) -> Self {
        let mut awaited = descriptor.former_spreads();
        awaited.retain(FormerSpread::has_messages);
        Self {
            queue: descriptor.id,
            partition,
            starts,
            awaited,
        }
    }

    /// The first name of a generation after this one.
    pub fn end_of(&self, generation: u64) -> Option<PackedName> {
        let later = self.starts.iter().find(|(_, other)| *other > generation);
        later.map(|(start, _)| *start)
    }

    pub fn owns(&self, spread: &[PartitionId], group: GroupHash) -> bool {
        slot_partition(self.queue, spread, group.slot()) == self.partition
    }
}

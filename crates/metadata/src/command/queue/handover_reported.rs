//! HandoverReported: the partitions of a FIFO queue's former spreads have said what they still have.

use std::collections::BTreeMap;

use hikyaku_queue::{QueueId, Remainder};

use crate::coded::fields;
use crate::state::ClusterState;

/// Stores the remainders in the descriptor, which releases the message groups that they no longer have.
///
/// A late or repeated report does no harm, because a remainder only shrinks. A report from before the queue's latest
/// change has no effect: it lacks the groups that this change has moved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandoverReported {
    /// The queue.
    pub queue: QueueId,
    /// Its current generation, as every reporting partition knew it.
    pub generation: u64,
    /// By former generation, over all its partitions. Missing generations keep their remainder.
    pub remainders: BTreeMap<u64, Remainder>,
}

impl HandoverReported {
    pub(crate) fn apply(mut self, state: &mut ClusterState) {
        let Some(record) = state.queue(self.queue) else {
            return;
        };
        if record.descriptor.generation_number() != self.generation {
            return;
        }
        let mut record = record.clone();
        let mut formers = record.descriptor.former_spreads();
        for former in &mut formers {
            if let Some(remainder) = self.remainders.remove(&former.generation) {
                former.remainder = remainder;
            }
        }
        record.descriptor.set_former_spreads(formers);
        state.change(record);
    }
}

fields! { HandoverReported { queue, generation, remainders } }

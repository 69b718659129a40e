//! Places queues on few partitions, so that their commands share log entries. Applies from
//! [`Feature::SharedPartitions`] on.
//!
//! Consecutive partitions form *rows* of one partition per storage node. The balancer gives the partitions of a row
//! different leaders, so one row uses the whole cluster. New queues fill one row after the other, and a spread covers
//! the row of its home before any other.
//!
//! These are rules of the state machine: changing one, or a constant, needs a new format level.

use crate::state::ClusterState;
use hikyaku_queue::{Feature, PartitionId, QueueId, queue_score};
use std::cmp::Reverse;

/// The queues that each partition of a row gets before the next row is used. Enough to fill entries; few enough that
/// the default 32 partitions are all in use from about 1,000 queues on.
pub const QUEUES_PER_PARTITION: usize = 32;

/// The fewest partitions that are filled together. A FIFO queue with the scope `queue` never moves, so a smaller cluster needs several
/// partitions to hand to the nodes that join it.
const FILLED_TOGETHER_MIN: u32 = 3;

/// The partitions of each row. There are no rows at format levels that place queues by their ids.
pub fn partition_rows(state: &ClusterState) -> Vec<Vec<PartitionId>> {
    let Some(rows) = Rows::of(state) else {
        return Vec::new();
    };
    let partitions = Vec::from_iter(rows.partitions());
    partitions
        .chunks(rows.length as usize)
        .map(Vec::from)
        .collect()
}

/// The rows of a cluster, as its nodes are now.
#[derive(Clone, Copy)]
pub(crate) struct Rows<'a> {
    state: &'a ClusterState,
    /// Partitions per row; the last row may have fewer.
    length: u32,
}

impl<'a> Rows<'a> {
    /// `None` at format levels that place queues by their ids.
    pub(crate) fn of(state: &'a ClusterState) -> Option<Self> {
        let nodes = state.cluster()?.nodes.iter();
        // A cordoned node counts, so that maintenance does not change the rows.
        let nodes = nodes.filter(|it| it.keeps_replicas()).count();
        let length = u32::try_from(nodes).unwrap_or(u32::MAX).max(1);
        let applies = state.formats.supports(Feature::SharedPartitions);
        applies.then_some(Self { state, length })
    }

    /// The number of a partition's row.
    pub(crate) fn row(self, partition: PartitionId) -> u32 {
        partition.0 / self.length
    }

    /// The home of a new queue: the partition with the fewest queues in the first row that has room, or in the whole
    /// cluster if none has. It is `crowded` only if all partitions are.
    pub(crate) fn home(self, queue: QueueId, crowded: &[PartitionId]) -> PartitionId {
        let together = FILLED_TOGETHER_MIN.next_multiple_of(self.length);
        let best = self.partitions().min_by_key(|partition| {
            let queues = self.state.queues_on(*partition);
            let turn = match queues < QUEUES_PER_PARTITION {
                true => partition.0 / together,
                false => u32::MAX,
            };
            // Without the hash, every third queue of a repeating pattern would get the same partition.
            let chance = Reverse(queue_score(queue, *partition));
            (crowded.contains(partition), turn, queues, chance)
        });
        best.expect("a founded cluster has at least one partition")
    }

    /// Cuts or extends a spread to `width` partitions. Further ones come from the row of its home, then from the rows
    /// after it; `crowded` ones come last.
    pub(crate) fn resize(
        self,
        queue: QueueId,
        spread: &[PartitionId],
        width: u32,
        crowded: &[PartitionId],
    ) -> Vec<PartitionId> {
        let width = width.max(1) as usize;
        if width <= spread.len() {
            return spread[..width].to_vec();
        }
        let first_row = self.row(spread[0]);
        let further = self.partitions().filter(|it| !spread.contains(it));
        let mut further: Vec<PartitionId> = further.collect();
        further.sort_by_cached_key(|partition| {
            let distance = self.row(*partition).wrapping_sub(first_row);
            let chance = Reverse(queue_score(queue, *partition));
            (crowded.contains(partition), distance, chance)
        });
        spread.iter().copied().chain(further).take(width).collect()
    }

    fn partitions(self) -> impl Iterator<Item = PartitionId> {
        (0..self.state.partitions()).map(PartitionId)
    }
}

//! Pairs the partitions of a wide topic or bus with those of its wide standard queues.
//!
//! Each pair of partitions has an outbox, whose batches are relayed separately. If every partition of a source sent copies to
//! every partition of a queue, three times the nodes would have nine times the outboxes, and batches a third of the size.
//! So the source's partitions divide the queue's partitions among them. Equal spreads pair each partition with itself, and
//! their copies stay on one node.

use hikyaku_cluster::Node;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{PartitionId, Target};

/// Readdresses the copies of a command for `partition` of `source`.
///
/// A copy keeps its partition if its queue is a FIFO queue, or if the paired partition has no leader.
pub(super) fn pair_targets<'a>(
    node: &Node,
    source: &QueueRecord,
    partition: PartitionId,
    targets: impl Iterator<Item = &'a mut Target>,
) {
    let sources = &source.descriptor.spread;
    if sources.len() == 1 || !sources.contains(&partition) {
        return;
    }
    let position = Position {
        rank: sources.iter().filter(|other| **other < partition).count(),
        width: sources.len(),
        draw: node.entropy().draw_u128() as u32 as usize,
    };
    for target in targets {
        let destination = &mut target.destination;
        let Some(queue) = node.catalogue().get(destination.queue) else {
            continue;
        };
        if queue.is_fifo() || queue.descriptor.spread.len() == 1 {
            continue;
        }
        let mut spread = queue.descriptor.spread.clone();
        spread.sort_unstable();
        let paired = spread[position.paired_rank(spread.len())];
        if node.router().has_leader(paired) {
            destination.partition = paired;
        }
    }
}

/// Where a command is in its source.
#[derive(Clone, Copy)]
struct Position {
    /// How many partitions of the source have a lower number.
    rank: usize,
    width: usize,
    /// A random number, which chooses among the paired partitions.
    draw: usize,
}

impl Position {
    /// The rank of the paired partition in a queue of this width. Evenly distributed commands give evenly distributed copies.
    fn paired_rank(self, queue_width: usize) -> usize {
        (self.rank * queue_width + self.draw % queue_width) / self.width
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn copies_are_distributed_evenly_over_few_outboxes() {
        for (width, queue_width) in [(9, 9), (2, 9), (9, 2), (4, 6), (32, 3)] {
            let mut copies = vec![0; queue_width];
            let mut outboxes = BTreeSet::new();
            for rank in 0..width {
                for draw in 0..queue_width {
                    let paired = Position { rank, width, draw }.paired_rank(queue_width);
                    copies[paired] += 1;
                    outboxes.insert((rank, paired));
                }
            }
            assert_eq!(copies, vec![width; queue_width]);
            assert!(outboxes.len() < width + queue_width);
            assert!(width != queue_width || outboxes.iter().all(|(from, to)| from == to));
        }
    }
}

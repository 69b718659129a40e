//! Pairs the partitions of a wide topic or bus with those of its wide standard queues.
//!
//! Each pair of partitions has an outbox, whose batches are relayed separately. If every partition of a source sent copies to
//! every partition of a queue, three times the nodes would have nine times the outboxes, and batches a third of the size.
//! So the source's partitions divide the queue's partitions among them. A partition that both have keeps as many of its own copies
//! as an even distribution allows, so that those copies stay on one node.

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
        sources,
        partition,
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
        let paired = position.paired_in(&queue.descriptor.spread);
        if node.router().has_leader(paired) {
            destination.partition = paired;
        }
    }
}

/// Where a command is in its source.
#[derive(Clone, Copy)]
struct Position<'a> {
    /// The spread of the source.
    sources: &'a [PartitionId],
    partition: PartitionId,
    /// A random number, which chooses among the paired partitions.
    draw: usize,
}

impl Position<'_> {
    /// The paired partition in a queue with this spread. Evenly distributed commands give evenly distributed copies.
    ///
    /// Each source partition has one share of the copies per partition of the queue, and each partition of the queue takes one
    /// share per source partition. The shares that cannot stay in their own partition fill the remaining room in order.
    fn paired_in(self, spread: &[PartitionId]) -> PartitionId {
        let kept_max = spread.len().min(self.sources.len());
        let kept =
            |partition: &PartitionId, others: &[PartitionId]| match others.contains(partition) {
                true => kept_max,
                false => 0,
            };
        let share = self.draw % spread.len();
        let Some(surplus) = share.checked_sub(kept(&self.partition, spread)) else {
            return self.partition;
        };
        let earlier = self
            .sources
            .iter()
            .take_while(|source| **source != self.partition);
        let earlier_surplus: usize = earlier
            .map(|source| spread.len() - kept(source, spread))
            .sum();
        let mut room = 0;
        let paired = spread.iter().find(|partition| {
            room += self.sources.len() - kept(partition, self.sources);
            room > earlier_surplus + surplus
        });
        *paired.expect("the queue has room for every share")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::ops::Range;

    use super::*;

    fn spread_of(numbers: Range<u32>) -> Vec<PartitionId> {
        numbers.map(PartitionId).collect()
    }

    #[test]
    fn copies_are_distributed_evenly_over_few_outboxes_and_stay_where_they_can() {
        for (sources, spread) in [
            (0..9, 0..9),
            (0..9, 1..10),
            (0..9, 2..9),
            (3..5, 0..9),
            (0..9, 20..22),
            (0..4, 2..8),
            (0..32, 5..8),
        ] {
            let sources = spread_of(sources);
            let mut spread = spread_of(spread);
            spread.reverse();
            let mut outboxes = BTreeMap::<_, usize>::new();
            for &partition in &sources {
                for draw in 0..spread.len() {
                    let position = Position {
                        sources: &sources,
                        partition,
                        draw,
                    };
                    *outboxes
                        .entry((partition, position.paired_in(&spread)))
                        .or_default() += 1;
                }
            }
            for target in &spread {
                let incoming = outboxes.iter().filter(|((_, to), _)| to == target);
                assert_eq!(
                    incoming.map(|(_, copies)| copies).sum::<usize>(),
                    sources.len()
                );
                if sources.contains(target) {
                    assert_eq!(
                        outboxes[&(*target, *target)],
                        sources.len().min(spread.len())
                    );
                }
            }
            assert!(outboxes.len() < sources.len() + spread.len());
        }
    }
}

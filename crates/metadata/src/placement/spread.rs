//! Which partitions a queue uses: rendezvous hashing of its id over the partitions.
//! From format level 7 on, `rows.rs` chooses the spread, and the hash
//! of the id only breaks ties.
//!
//! Every replica and every router of every release must choose the same partitions. Tests therefore
//! pin the hashes, which must never change. A spread of several partitions has the highest scores in
//! their order, so a wider spread begins with the narrower one.

use std::collections::BTreeSet;

use hikyaku_queue::{DeduplicationScope, Descriptor, PartitionId, QueueId, QueueKind, queue_score};

/// The most partitions of a queue: a receive may have to ask each of them.
pub const SPREAD_MAX: u32 = 32;

/// The most partitions that a FIFO queue with the deduplication scope `messageGroup` gets without a request and
/// without load. It is not wider because every waiting receive waits at all of them.
pub const FIFO_SPREAD: u32 = 16;

/// Chooses the `width` partitions of a queue among `partitions`, numbered from zero; the first is its
/// home. There are fewer when the cluster has fewer.
///
/// # Panics
/// When there is no partition; a founded cluster has at least one.
pub fn spread(queue: QueueId, partitions: u32, width: u32) -> Vec<PartitionId> {
    spread_from(None, queue, partitions, width)
}

/// The same with a given home; the others have the highest scores of the rest.
pub(crate) fn spread_from(
    home: Option<PartitionId>,
    queue: QueueId,
    partitions: u32,
    width: u32,
) -> Vec<PartitionId> {
    assert!(
        partitions > 0,
        "a founded cluster has at least one partition"
    );
    let mut ranked: Vec<u32> = (0..partitions).collect();
    ranked.sort_unstable_by_key(|&partition| {
        let is_home = home == Some(PartitionId(partition));
        std::cmp::Reverse((is_home, queue_score(queue, PartitionId(partition))))
    });
    ranked.truncate(width.max(1) as usize);
    ranked.into_iter().map(PartitionId).collect()
}

/// Chooses the home of a queue among `partitions` partitions, numbered from zero.
///
/// # Panics
/// When there is no partition; a founded cluster has at least one.
pub fn home_partition(queue: QueueId, partitions: u32) -> PartitionId {
    spread(queue, partitions, 1)[0]
}

/// How many partitions a new queue of this kind gets, where the cluster has as many. `asked` is the
/// number that its owner wants, zero for none.
pub(crate) fn first_width(kind: QueueKind, asked: u32) -> u32 {
    match kind {
        QueueKind::Fifo {
            dedup_scope: DeduplicationScope::Queue,
        } => 1,
        QueueKind::Fifo {
            dedup_scope: DeduplicationScope::MessageGroup,
        } if asked == 0 => FIFO_SPREAD,
        QueueKind::Standard | QueueKind::Fifo { .. } => asked.clamp(1, SPREAD_MAX),
    }
}

/// Gives a queue another spread. Partitions that leave the spread drain; partitions that come back
/// stop draining.
pub(crate) fn respread(descriptor: &mut Descriptor, spread: Vec<PartitionId>) {
    let left = descriptor.visited().filter(|it| !spread.contains(it));
    descriptor.draining = left.collect();
    descriptor.spread = spread;
}

/// Whether these are one or more distinct partitions of a cluster that has so many.
pub(crate) fn is_spread(spread: &[PartitionId], partitions: u32) -> bool {
    let existing: BTreeSet<_> = spread.iter().filter(|it| it.0 < partitions).collect();
    !spread.is_empty() && existing.len() == spread.len()
}

#[cfg(test)]
mod tests;

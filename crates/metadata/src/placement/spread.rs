//! Which partitions a queue uses: rendezvous hashing of its id over the partitions, and of its
//! message groups over its spread. From format level 7 on, `rows.rs` chooses the spread, and the hash
//! of the id only breaks ties.
//!
//! Every replica and every router of every release must choose the same partitions. The hashes are
//! therefore written here, tests pin their values, and they must never change. Each partition has
//! the score `mix(mix(key + 1) xor mix(partition + 2^32))`, and the highest score wins. A spread of
//! several partitions has the highest scores in their order, so a wider spread begins with the
//! narrower one. `mix` is the finalizer of SplitMix64 (Steele, Lea and Flood, 2014).
//!
//! A message group belongs to one of [`MESSAGE_GROUP_SLOTS`] slots by `mix(FNV-1a(group))`. The key
//! of a slot is mixed from the queue's id and the slot's number, so that groups of the same name are
//! on different partitions in different queues. The partition of a slot depends on the set of
//! partitions, not on their order.

use std::collections::BTreeSet;

use hikyaku_queue::{DeduplicationScope, Descriptor, PartitionId, QueueId, QueueKind};

/// The most partitions of a standard queue: a receive may have to ask each of them.
pub const SPREAD_MAX: u32 = 32;

/// The most partitions of a new FIFO queue with the deduplication scope `messageGroup`, whose set is fixed at
/// creation. It is not wider because every waiting receive waits at all of them.
pub const FIFO_SPREAD: u32 = 16;

/// The number of slots for message groups: the smallest unit in which groups could be moved.
pub const MESSAGE_GROUP_SLOTS: u16 = 1_024;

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
/// number that the owner of a standard queue wants, zero for none.
pub(crate) fn first_width(kind: QueueKind, asked: u32) -> u32 {
    match kind {
        QueueKind::Standard => asked.clamp(1, SPREAD_MAX),
        QueueKind::Fifo {
            dedup_scope: DeduplicationScope::Queue,
        } => 1,
        QueueKind::Fifo {
            dedup_scope: DeduplicationScope::MessageGroup,
        } => FIFO_SPREAD,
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

/// The slot of a message group.
pub fn message_group_slot(message_group: &str) -> u16 {
    let fnv = message_group
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
    (mix(fnv) % u64::from(MESSAGE_GROUP_SLOTS)) as u16
}

/// The partition that has a message group of a queue spread over `spread`.
///
/// # Panics
/// When the spread is empty; a queue has at least one partition.
pub fn message_group_partition(
    queue: QueueId,
    spread: &[PartitionId],
    message_group: &str,
) -> PartitionId {
    let slot = u64::from(message_group_slot(message_group));
    let key = mix(mix(queue.0.wrapping_add(1)) ^ mix(slot + (1 << 33)));
    let best = spread.iter().max_by_key(|it| score(key, it.0));
    *best.expect("a queue has at least one partition")
}

/// How much a queue prefers a partition.
pub(crate) fn queue_score(queue: QueueId, partition: PartitionId) -> (u64, u32) {
    score(mix(queue.0.wrapping_add(1)), partition.0)
}

fn score(key: u64, partition: u32) -> (u64, u32) {
    let partition_seed = mix(u64::from(partition) + (1 << 32));
    (mix(key ^ partition_seed), partition)
}

pub(crate) fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests;

//! Which partition of a spread has a message group: rendezvous hashing.
//!
//! Every replica and every router of every release must choose the same partition. The hashes are therefore written here,
//! tests pin their values, and they must never change.
//!
//! A message group belongs to one of [`MESSAGE_GROUP_SLOTS`] slots by `mix(FNV-1a(group))`, where `mix` is the finalizer of
//! SplitMix64 (Steele, Lea and Flood, 2014). The key of a slot is mixed from the queue's id and the slot's number, so that groups
//! of the same name are on different partitions in different queues. Each partition has the score
//! `mix(key xor mix(partition + 2^32))`, and the highest score wins. The order of the partitions does not matter.

use crate::ids::{PartitionId, QueueId, mix};

/// The number of slots for message groups. The groups of a slot always share their partition.
pub const MESSAGE_GROUP_SLOTS: u16 = 1_024;

/// The hash of a message group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GroupHash(u64);

impl GroupHash {
    pub fn of(message_group: &str) -> Self {
        let fnv = message_group
            .bytes()
            .fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
                (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
            });
        Self(mix(fnv))
    }

    pub fn slot(self) -> u16 {
        (self.0 % u64::from(MESSAGE_GROUP_SLOTS)) as u16
    }

    /// Bits that are independent of the slot.
    pub fn fingerprint(self) -> u32 {
        (self.0 >> 32) as u32
    }
}

/// The slot of a message group.
pub fn message_group_slot(message_group: &str) -> u16 {
    GroupHash::of(message_group).slot()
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
    slot_partition(queue, spread, message_group_slot(message_group))
}

/// The partition that has the message groups of a slot.
pub(crate) fn slot_partition(queue: QueueId, spread: &[PartitionId], slot: u16) -> PartitionId {
    let key = mix(queue_key(queue) ^ mix(u64::from(slot) + (1 << 33)));
    let best = spread
        .iter()
        .max_by_key(|partition| score(key, **partition));
    *best.expect("a queue has at least one partition")
}

/// How much a queue prefers a partition.
pub fn queue_score(queue: QueueId, partition: PartitionId) -> (u64, u32) {
    score(queue_key(queue), partition)
}

fn queue_key(queue: QueueId) -> u64 {
    mix(queue.0.wrapping_add(1))
}

fn score(key: u64, partition: PartitionId) -> (u64, u32) {
    let partition_seed = mix(u64::from(partition.0) + (1 << 32));
    (mix(key ^ partition_seed), partition.0)
}

//! Ids of partitions, queues, requests and messages.

use std::fmt;

/// A partition: one Raft group, hosting slices of many queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId(pub u32);

/// A queue. Never reused: a queue that is created again under the same name has another id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueId(pub u64);

/// A client's request. The router makes it before the first attempt and keeps it on every retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u128);

/// The message id that clients see; drawn by the gateway and printed as a lower-case UUID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId(pub [u8; 16]);

/// A subscription of a topic: a random UUID, which ends its ARN.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubscriptionId(pub [u8; 16]);

/// One message move task: dead letters on their way back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MoveTaskId(pub u128);

/// A message's identity inside its partition: the log entry that carried it, and its position among
/// all messages of that entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name {
    /// Log index of the entry.
    pub index: u64,
    /// Position among all messages of the entry, whatever their queue.
    pub ordinal: u32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for QueueId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl RequestId {
    /// An id of 96 random bits, which sorts by its time in milliseconds, modulo 49 days. A partition keeps recent ids in
    /// a sorted map, where neighbours in time then share cache lines.
    pub const fn at(time_ms: u64, random: u128) -> Self {
        Self((time_ms as u128) << 96 | random >> 32)
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Display for MoveTaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        MessageId(self.0.to_be_bytes()).fmt(f)
    }
}

impl fmt::Display for SubscriptionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        MessageId(self.0).fmt(f)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.index, self.ordinal)
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, byte) in self.0.iter().enumerate() {
            if matches!(position, 4 | 6 | 8 | 10) {
                f.write_str("-")?;
            }
            write!(f, "{byte:02x}")?;
        }
        Ok(())
    }
}

impl MessageId {
    /// The id of the same message after a move task took it out of a dead-letter queue of
    /// `partition` and gave it this name. SQS gives a redriven message a new id. It follows from the
    /// old one, so that no node has to store it.
    ///
    /// Both halves are mixed with the partition and the name, which no other redrive has, by the
    /// finalizer of SplitMix64.
    #[must_use]
    pub fn redriven(self, partition: PartitionId, name: Name) -> Self {
        self.derive(mix(u64::from(partition.0)) ^ name.index << 16 ^ u64::from(name.ordinal))
    }

    /// The id that a published message has in a queue, from the number of its outbox item. It is the same on every
    /// attempt to deliver the item.
    #[must_use]
    pub fn delivered(self, item_number: u64) -> Self {
        self.derive(item_number)
    }

    fn derive(self, place: u64) -> Self {
        let bits = u128::from_be_bytes(self.0);
        let (high, low) = ((bits >> 64) as u64, bits as u64);
        let (high, low) = (mix(high ^ mix(place)), mix(low ^ mix(!place)));
        let mut id = (u128::from(high) << 64 | u128::from(low)).to_be_bytes();
        // Version 4, variant 1 (RFC 9562), like ids that are drawn.
        id[6] = id[6] & 0x0f | 0x40;
        id[8] = id[8] & 0x3f | 0x80;
        Self(id)
    }
}

/// The finalizer of SplitMix64. Stored placements and ids depend on it, so it must never change.
pub fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

/// Log indexes stay below 2^40: enough for 34 years at a thousand entries a second, and all that
/// fits in a `SequenceNumber`.
pub(crate) const INDEX_LIMIT: u64 = 1 << 40;

/// Messages in one entry: an ordinal has 16 bits.
pub(crate) const ORDINAL_LIMIT: u32 = 1 << 16;

/// The first epoch of a partition's sequence numbers: the lowest with which all numbers have 20
/// digits.
pub(crate) const FIRST_EPOCH: u8 = 139;

/// A name in eight bytes, with the same order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PackedName(u64);

impl PackedName {
    /// Below the name of every message: no entry has the index 0.
    pub const BEFORE_ALL: Self = Self(0);
    /// The highest name.
    pub const LAST: Self = Self((INDEX_LIMIT << 16) - 1);

    pub fn new(index: u64, ordinal: u32) -> Self {
        assert!(index < INDEX_LIMIT, "log indexes have 40 bits");
        assert!(ordinal < ORDINAL_LIMIT, "ordinals have 16 bits");
        Self(index << 16 | u64::from(ordinal))
    }

    /// Packs a name that came from outside; no message has one that does not fit.
    pub fn from_name(name: Name) -> Option<Self> {
        let fits = name.index < INDEX_LIMIT && name.ordinal < ORDINAL_LIMIT;
        fits.then(|| Self::new(name.index, name.ordinal))
    }

    pub fn from_bits(bits: u64) -> Option<Self> {
        (bits >> 16 < INDEX_LIMIT).then_some(Self(bits))
    }

    pub fn bits(self) -> u64 {
        self.0
    }

    pub fn index(self) -> u64 {
        self.0 >> 16
    }

    pub fn ordinal(self) -> u32 {
        (self.0 & 0xffff) as u32
    }

    pub fn name(self) -> Name {
        Name {
            index: self.index(),
            ordinal: self.ordinal(),
        }
    }

    /// The message's `SequenceNumber`: 8 bits of epoch, 40 of index, 16 of ordinal.
    pub fn sequence(self, epoch: u8) -> u64 {
        u64::from(epoch) << 56 | self.0
    }
}

#[cfg(test)]
mod tests {
    use super::{FIRST_EPOCH, MessageId, Name, PackedName, PartitionId};
    use std::collections::BTreeSet;

    #[test]
    fn each_redrive_gives_another_id_and_everybody_finds_the_same() {
        let ids = [MessageId([7; 16]), MessageId([8; 16])];
        let mut found = BTreeSet::from(ids);
        for partition in (0..4).map(PartitionId) {
            for (index, ordinal) in [(1, 0), (1, 1), (2, 0), (65_536, 0)] {
                let name = Name { index, ordinal };
                found.extend(ids.map(|id| id.redriven(partition, name)));
            }
        }
        assert_eq!(found.len(), 2 + 2 * 4 * 4);
        let name = Name {
            index: 5,
            ordinal: 2,
        };
        let again = ids[0].redriven(PartitionId(3), name);
        assert_eq!(again.to_string(), "1c9ad2ee-d43e-4a26-8045-8718e1a44705");
    }

    #[test]
    fn message_ids_print_as_uuids() {
        let id = MessageId(*b"\x01\x23\x45\x67\x89\xab\xcd\xef\x01\x23\x45\x67\x89\xab\xcd\xef");
        assert_eq!(id.to_string(), "01234567-89ab-cdef-0123-456789abcdef");
    }

    #[test]
    fn sequence_numbers_have_twenty_digits_from_the_first() {
        let first = PackedName::new(0, 0).sequence(FIRST_EPOCH).to_string();
        let last = PackedName::new((1 << 40) - 1, 65_535)
            .sequence(u8::MAX)
            .to_string();
        assert_eq!((first.len(), last.len()), (20, 20));
    }
}

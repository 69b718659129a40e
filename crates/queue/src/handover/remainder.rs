//! What the partitions of a former generation still have.

use super::encoding;
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};
use crate::ids::mix;
use crate::message_groups::GroupHash;

/// The most fingerprints in a list. Like a bitmap, they take about 4 KiB of a descriptor.
const LISTED_MAX: usize = 1_024;

const BITMAP_BYTES: usize = 4_096;

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remainder {
    /// The groups that have moved, and have left messages behind. Their later messages wait.
    pub groups: GroupFilter,
    /// How many those are. It is 0 with [`GroupFilter::All`].
    pub group_count: u64,
    /// Whether deduplication ids remain.
    pub has_ids: bool,
}

/// A set of message groups of bounded size. It may contain other groups than those that it was made from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupFilter {
    /// Every group.
    All,
    /// The groups with these fingerprints, which ascend.
    Listed(Vec<u32>),
    /// The groups whose bit is set. Each report has another salt, so a group that is included by chance does not wait for long.
    Bitmap {
        /// Changes which bit a group has.
        salt: u64,
        /// The bits.
        bytes: Vec<u8>,
    },
}

impl Remainder {
    /// Ends a generation.
    pub const NOTHING: Self = Self {
        groups: GroupFilter::NONE,
        group_count: 0,
        has_ids: false,
    };

    /// Before the first report.
    pub const UNKNOWN: Self = Self {
        groups: GroupFilter::All,
        group_count: 0,
        has_ids: true,
    };

    /// Adds what another partition has reported for the same `salt`.
    pub fn add(&mut self, other: Self, salt: u64) {
        self.has_ids |= other.has_ids;
        self.group_count += other.group_count;
        self.groups =
            std::mem::replace(&mut self.groups, GroupFilter::All).union(other.groups, salt);
        if self.groups == GroupFilter::All {
            self.group_count = 0;
        }
    }

    /// The form in which a metadata command carries it.
    pub fn encode(&self) -> Vec<u8> {
        encoding::encode(self)
    }

    /// Reads what [`Remainder::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        encoding::decode(bytes)
    }
}

impl GroupFilter {
    /// No group.
    pub const NONE: Self = Self::Listed(Vec::new());

    pub(crate) fn of(mut fingerprints: Vec<u32>, salt: u64) -> Self {
        if fingerprints.len() > LISTED_MAX {
            return Self::bitmap(vec![0; BITMAP_BYTES], salt, &fingerprints);
        }
        fingerprints.sort_unstable();
        fingerprints.dedup();
        Self::Listed(fingerprints)
    }

    /// Whether it contains a message group.
    pub fn has_group(&self, message_group: &str) -> bool {
        self.contains(GroupHash::of(message_group))
    }

    pub(crate) fn contains(&self, group: GroupHash) -> bool {
        match self {
            Self::All => true,
            Self::Listed(fingerprints) => fingerprints.binary_search(&group.fingerprint()).is_ok(),
            Self::Bitmap { salt, bytes } => {
                let (position, mask) = bit_of(group.fingerprint(), *salt);
                bytes[position] & mask != 0
            }
        }
    }

    fn bitmap(mut bytes: Vec<u8>, salt: u64, added: &[u32]) -> Self {
        for fingerprint in added {
            let (position, mask) = bit_of(*fingerprint, salt);
            bytes[position] |= mask;
        }
        Self::Bitmap { salt, bytes }
    }

    fn union(self, other: Self, salt: u64) -> Self {
        match (self, other) {
            (Self::All, _) | (_, Self::All) => Self::All,
            (Self::Listed(one), Self::Listed(other)) => Self::of([one, other].concat(), salt),
            (Self::Bitmap { bytes, .. }, Self::Listed(added))
            | (Self::Listed(added), Self::Bitmap { bytes, .. }) => {
                Self::bitmap(bytes, salt, &added)
            }
            (Self::Bitmap { bytes: one, .. }, Self::Bitmap { bytes: other, .. }) => {
                let bytes = one.iter().zip(other).map(|(one, other)| one | other);
                Self::bitmap(bytes.collect(), salt, &[])
            }
        }
    }
}

/// The byte of a fingerprint in a bitmap, and its mask there.
fn bit_of(fingerprint: u32, salt: u64) -> (usize, u8) {
    let bit = mix(mix(salt) ^ u64::from(fingerprint)) as usize % (8 * BITMAP_BYTES);
    (bit / 8, 1 << (bit % 8))
}

impl Coded for GroupFilter {
    fn write(&self, writer: &mut Writer) {
        match self {
            Self::All => writer.byte(1),
            Self::Listed(fingerprints) => {
                writer.byte(2);
                fingerprints.write(writer);
            }
            Self::Bitmap { salt, bytes } => {
                writer.byte(3);
                salt.write(writer);
                writer.blob(bytes);
            }
        }
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        let filter = match reader.byte(what)? {
            1 => Self::All,
            2 => Self::Listed(Coded::read(reader, what)?),
            3 => Self::Bitmap {
                salt: reader.number(what)?,
                bytes: reader.blob(what)?.to_vec(),
            },
            other => return Err(DecodeError::UnknownTag(what, other)),
        };
        let is_valid = match &filter {
            Self::All => true,
            Self::Listed(fingerprints) => fingerprints.is_sorted(),
            Self::Bitmap { bytes, .. } => bytes.len() == BITMAP_BYTES,
        };
        is_valid
            .then_some(filter)
            .ok_or(DecodeError::Impossible(what))
    }
}

fields! { Remainder { groups, group_count, has_ids } }

//! The fields of a descriptor with which a FIFO queue changes its spread. They require [`Feature::FifoHandover`].
//!
//! Each spread of a queue is a *generation*. A former generation stays in the descriptor while its partitions have messages of
//! groups that have moved, or deduplication ids. Until then, the *handover* from that generation is in progress.
//! `docs/architecture.md` states the invariants.

mod encoding;
pub(crate) mod query;
pub(crate) mod remainder;

use crate::codec::{DecodeError, Reader};
use crate::coded::{Coded, fields};
use crate::descriptor::Descriptor;
use crate::extensions::{ExtensionTag, Extensions};
use crate::format::Feature;
use crate::ids::PartitionId;
use crate::message_groups::message_group_partition;
use encoding::{VERSION, decode, encode};
use remainder::{GroupFilter, Remainder};

/// A [`Generation`].
const GENERATION: ExtensionTag = ExtensionTag::new(Feature::FifoHandover, 1);

/// The [`FormerSpread`]s, oldest first.
const FORMER_SPREADS: ExtensionTag = ExtensionTag::new(Feature::FifoHandover, 2);

/// Marks a queue that was switched to high throughput while it had to keep its width.
pub(crate) const WIDENING_DUE: ExtensionTag = ExtensionTag::new(Feature::FifoHandover, 3);

/// Marks a queue whose deduplication scope has changed under [`Feature::ConvertedIds`].
pub(crate) const KEEPS_ALL_IDS: ExtensionTag = ExtensionTag::new(Feature::ConvertedIds, 1);

const TAGS: [ExtensionTag; 4] = [GENERATION, FORMER_SPREADS, WIDENING_DUE, KEEPS_ALL_IDS];

/// What a FIFO queue keeps for good once it has changed its spread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Generation {
    /// The number of changes so far.
    pub number: u64,
    /// The first version of the descriptor with the current spread.
    pub since_version: u64,
    /// The spread at the queue's creation.
    pub first_spread: Vec<PartitionId>,
    /// Every partition that has been in a spread of the queue.
    pub used: Vec<PartitionId>,
}

/// A generation whose handover is in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormerSpread {
    /// Its number.
    pub generation: u64,
    /// Its partitions.
    pub partitions: Vec<PartitionId>,
    /// What those partitions may still have. It never has less than they do.
    pub remainder: Remainder,
}

impl Descriptor {
    /// `None` if the queue has the spread of its creation.
    pub fn generation(&self) -> Option<Generation> {
        decode(self.extensions.get(GENERATION)?).ok()
    }

    /// [`Generation::number`], without the cost of the other fields.
    pub fn generation_number(&self) -> u64 {
        self.generation_start().map_or(0, |(number, _)| number)
    }

    /// The generations whose handover is in progress, oldest first.
    pub fn former_spreads(&self) -> Vec<FormerSpread> {
        let stored = self.extensions.get(FORMER_SPREADS);
        stored.map_or_else(Vec::new, |bytes| decode(bytes).unwrap_or_default())
    }

    /// Whether it has a former generation.
    pub fn is_handing_over(&self) -> bool {
        self.extensions.get(FORMER_SPREADS).is_some()
    }

    /// Whether it widens as soon as it can.
    pub fn is_widening_due(&self) -> bool {
        self.extensions.get(WIDENING_DUE).is_some()
    }

    /// See [`Self::is_widening_due`].
    pub fn set_widening_due(&mut self, is_due: bool) {
        self.extensions
            .set(WIDENING_DUE, is_due.then(|| b"1".to_vec()));
    }

    /// Whether a change of scope also keeps the deduplication ids from before [`Feature::FifoHandover`].
    ///
    /// The descriptor says so, and not the partition's level, so that a partition whose level lags rejects the change until it can
    /// keep the ids.
    pub fn keeps_all_ids(&self) -> bool {
        self.extensions.get(KEEPS_ALL_IDS).is_some()
    }

    /// See [`Self::keeps_all_ids`]. Requires [`Feature::ConvertedIds`].
    pub fn keep_all_ids(&mut self) {
        self.extensions.set(KEEPS_ALL_IDS, Some(b"1".to_vec()));
    }

    /// The partition that names the outboxes for a message group, and that keeps the group's dead letters. It never changes.
    pub fn address_of(&self, message_group: &str) -> PartitionId {
        match self.generation() {
            Some(generation) => {
                message_group_partition(self.id, &generation.first_spread, message_group)
            }
            None => message_group_partition(self.id, &self.spread, message_group),
        }
    }

    /// Makes the current spread a former generation. The caller then sets the new spread, in the next version of the descriptor.
    pub fn begin_generation(&mut self, new_spread: &[PartitionId]) {
        let mut generation = self.generation().unwrap_or_else(|| Generation {
            number: 0,
            since_version: 0,
            first_spread: self.spread.clone(),
            used: self.spread.clone(),
        });
        let mut formers = self.former_spreads();
        // A group that has stayed so far may move now, and the reports have left such groups out.
        for former in &mut formers {
            former.remainder = Remainder {
                has_ids: former.remainder.has_ids,
                ..Remainder::UNKNOWN
            };
        }
        formers.push(FormerSpread {
            generation: generation.number,
            partitions: self.spread.clone(),
            remainder: Remainder::UNKNOWN,
        });
        generation.number += 1;
        generation.since_version = self.version + 1;
        generation.used.extend(new_spread);
        generation.used.sort_unstable();
        generation.used.dedup();
        self.extensions.set(GENERATION, Some(encode(&generation)));
        self.set_former_spreads(formers);
    }

    /// Replaces the former generations. The oldest ones end if nothing remains of them.
    ///
    /// A later one cannot end before them, because it says which partition had a group in between.
    pub fn set_former_spreads(&mut self, mut formers: Vec<FormerSpread>) {
        let ended = formers
            .iter()
            .take_while(|former| former.remainder == Remainder::NOTHING);
        formers.drain(..ended.count());
        let stored = (!formers.is_empty()).then(|| encode(&formers));
        self.extensions.set(FORMER_SPREADS, stored);
    }

    /// Takes over the generations of another descriptor of the queue.
    pub fn copy_generations(&mut self, other: &Self) {
        for tag in [GENERATION, FORMER_SPREADS] {
            let value = other.extensions.get(tag).map(<[u8]>::to_vec);
            self.extensions.set(tag, value);
        }
    }

    /// Whether a caller that knows this version of the descriptor has routed its messages by an earlier generation.
    pub(crate) fn is_stale_route(&self, version: u64) -> bool {
        // After a rollback of the metadata, the descriptor's own version can be the lower one.
        self.generation_start()
            .is_some_and(|(_, since_version)| version < since_version.min(self.version))
    }

    /// The first two fields of the [`Generation`].
    fn generation_start(&self) -> Option<(u64, u64)> {
        let mut reader = Reader::versioned(self.extensions.get(GENERATION)?, VERSION).ok()?;
        Coded::read(&mut reader, "generation").ok()
    }

    /// Rejects fields that cannot be decoded, so that the methods above need not.
    pub(crate) fn check_generations(&self) -> Result<(), DecodeError> {
        let impossible = Err(DecodeError::Impossible("generations of a spread"));
        if let Some(bytes) = self.extensions.get(GENERATION)
            && decode::<Generation>(bytes)?.first_spread.is_empty()
        {
            return impossible;
        }
        if let Some(bytes) = self.extensions.get(FORMER_SPREADS) {
            let formers: Vec<FormerSpread> = decode(bytes)?;
            if formers.iter().any(|former| former.partitions.is_empty()) {
                return impossible;
            }
        }
        Ok(())
    }
}

impl Extensions {
    /// Removes the generations, which mean nothing to a queue that is created from this one.
    pub fn remove_generations(&mut self) {
        TAGS.into_iter().for_each(|tag| self.set(tag, None));
    }

    /// The fields that are not of this module.
    pub(crate) fn besides_generations(&self) -> impl Iterator<Item = (ExtensionTag, &[u8])> {
        self.iter().filter(|(tag, _)| !TAGS.contains(tag))
    }
}

impl FormerSpread {
    /// Whether its partitions may still have messages of a group that has moved.
    pub fn has_messages(&self) -> bool {
        self.remainder.groups != GroupFilter::NONE
    }
}

fields! { Generation { number, since_version, first_spread, used } }
fields! { FormerSpread { generation, partitions, remainder } }

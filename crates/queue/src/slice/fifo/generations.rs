//! The generations of the messages in a FIFO slice whose queue has changed its spread.
//!
//! A message belongs to the generation that the slice had when the message arrived. It is *held* while another partition may
//! have messages of its group from an earlier generation. Its sequence number is above those of all earlier generations.

use std::collections::BTreeMap;

use super::Fifo;
use super::generation_state::{Generations, Starts};
use crate::descriptor::Descriptor;
use crate::handover::FormerSpread;
use crate::handover::remainder::{GroupFilter, Remainder};
use crate::ids::{PackedName, PartitionId};
use crate::message_groups::GroupHash;

/// With more groups from former generations, a report includes every group. That saves the scan, and a bitmap would be nearly full.
const SCANNED_MAX: usize = 100_000;

/// A descriptor, and where it takes effect.
#[derive(Clone, Copy)]
pub(crate) struct Arrived<'a> {
    pub descriptor: &'a Descriptor,
    pub partition: PartitionId,
    /// Above the names of all earlier messages, and at most that of the next.
    pub next_name: PackedName,
    pub now: u64,
}

impl Fifo {
    /// Follows a new descriptor. If other groups are held now, it visits every group.
    pub fn follow_generation(&mut self, arrived: Arrived<'_>) {
        let number = arrived.descriptor.generation_number();
        if number == 0 && self.generations.is_none() {
            return;
        }
        let (mut starts, awaited_before) = match self.generations.take() {
            Some(before) => (before.starts, before.awaited),
            None => Default::default(),
        };
        if starts.last().map(|(_, last)| *last) != Some(number) {
            starts.push((arrived.next_name, number));
        }
        let in_use = self
            .first_name()
            .into_iter()
            .chain(self.deduplication.first_name());
        let oldest = in_use.min().unwrap_or(arrived.next_name);
        let begun = starts.partition_point(|(start, _)| *start <= oldest);
        starts.drain(..begun.saturating_sub(1));
        let generations = Generations::new(arrived.descriptor, arrived.partition, starts);
        let holds_others = !holds(&awaited_before).eq(holds(&generations.awaited));
        self.generations = Some(Box::new(generations));
        if holds_others {
            let heads: Vec<(PackedName, u32)> = self.oldest.iter().collect();
            for (head, slot) in heads {
                self.expiries.resume(head);
                self.reindex(slot, arrived.now, false);
            }
        }
    }

    /// What a checkpoint stores of the generations.
    pub fn generation_starts(&self) -> Option<&Starts> {
        Some(&self.generations.as_ref()?.starts)
    }

    /// Sets what was read from a checkpoint. The rate per group was read before, and has given turns to held groups too.
    pub fn set_generation_starts(
        &mut self,
        descriptor: &Descriptor,
        partition: PartitionId,
        starts: Starts,
    ) {
        self.generations = Some(Box::new(Generations::new(descriptor, partition, starts)));
        if self.group_rates.is_some() {
            let ready: Vec<u32> = self.turns.iter().map(|(_, slot)| slot).collect();
            for slot in ready {
                self.reindex(slot, self.tracked.advanced_to(), false);
            }
        }
    }

    pub fn generation_of(&self, name: PackedName) -> u64 {
        let starts = self.generation_starts().map_or(&[][..], Vec::as_slice);
        let begun = starts.iter().rfind(|(start, _)| *start <= name);
        begun.map_or(0, |(_, generation)| *generation)
    }

    /// The `SequenceNumber` of a message, in a partition of this epoch. Each generation counts as a further epoch.
    pub fn sequence(&self, name: PackedName, epoch: u8) -> u128 {
        u128::from(name.sequence(epoch)) + (u128::from(self.generation_of(name)) << 56)
    }

    /// Whether a message of the group in `slot` is held.
    pub(super) fn is_held(&self, slot: u32, name: PackedName) -> bool {
        self.held_from(slot).is_some_and(|first| first <= name)
    }

    /// The name from which the messages of a group are held.
    pub(super) fn held_from(&self, slot: u32) -> Option<PackedName> {
        let generations = self.generations.as_ref()?;
        if generations.awaited.is_empty() {
            return None;
        }
        let group = GroupHash::of(&self.group(slot).key);
        let awaited = generations.awaited.iter().find(|former| {
            former.remainder.groups.contains(group) && !generations.owns(&former.partitions, group)
        })?;
        generations.end_of(awaited.generation)
    }

    /// What remains here of each former generation. `leaving` has the group and the generation of each message that has
    /// left the slice, and still waits in an outbox.
    pub fn remainders<'a>(
        &'a self,
        descriptor: &Descriptor,
        leaving: impl Iterator<Item = (&'a str, u64)>,
        salt: u64,
    ) -> BTreeMap<u64, Remainder> {
        let Some(generations) = &self.generations else {
            return BTreeMap::new();
        };
        let formers = descriptor.former_spreads();
        let current_start = generations.starts.last().map(|(start, _)| *start);
        let heads = || {
            let heads = self.oldest.iter();
            heads.take_while(|(head, _)| Some(*head) < current_start)
        };
        let is_scanned = heads().nth(SCANNED_MAX).is_none();
        let mut found = vec![Vec::new(); formers.len()];
        let waiting =
            heads().map(|(head, slot)| (&*self.group(slot).key, self.generation_of(head)));
        for (key, first_generation) in waiting.chain(leaving).take_while(|_| is_scanned) {
            let group = GroupHash::of(key);
            // A group counts for each generation from that of its oldest message on, because the messages behind may be later.
            let mut moves = !generations.owns(&descriptor.spread, group);
            for (former, fingerprints) in formers.iter().zip(&mut found).rev() {
                if !generations.owns(&former.partitions, group) {
                    moves = true;
                } else if moves && first_generation <= former.generation {
                    fingerprints.push(group.fingerprint());
                }
            }
        }
        let oldest_id = self.deduplication.first_name();
        let own = formers.iter().zip(found);
        own.filter(|(former, _)| former.partitions.contains(&generations.partition))
            .map(|(former, fingerprints)| {
                let remainder = Remainder {
                    group_count: fingerprints.len() as u64,
                    groups: match is_scanned {
                        true => GroupFilter::of(fingerprints, salt),
                        false => GroupFilter::All,
                    },
                    has_ids: oldest_id
                        .is_some_and(|name| self.generation_of(name) <= former.generation),
                };
                (former.generation, remainder)
            })
            .collect()
    }

    /// Estimated memory of the generations, in bytes.
    pub(super) fn generation_bytes(&self) -> usize {
        self.generations.as_ref().map_or(0, |generations| {
            let filters = holds(&generations.awaited).map(|(_, _, filter)| match filter {
                GroupFilter::All => 0,
                GroupFilter::Listed(fingerprints) => size_of_val(&**fingerprints),
                GroupFilter::Bitmap { bytes, .. } => bytes.len(),
            });
            // The descriptor has the filters too.
            size_of_val(&*generations.starts) + 2 * filters.sum::<usize>()
        })
    }
}

/// What decides which groups are held. After a loss of metadata, a generation can return with other partitions.
fn holds(formers: &[FormerSpread]) -> impl Iterator<Item = (u64, &[PartitionId], &GroupFilter)> {
    formers.iter().map(|former| {
        let partitions = former.partitions.as_slice();
        (former.generation, partitions, &former.remainder.groups)
    })
}

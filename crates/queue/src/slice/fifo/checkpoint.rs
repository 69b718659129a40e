//! The checkpoint of a FIFO slice, and its invariants.
//!
//! Groups are written in the order of their keys and referred to by position; turns are written as
//! an order. So two slices that behave the same are written the same.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::group::Group;
use super::{Delayed, Fifo};
use crate::codec::{DecodeError, Reader, Writer};
use crate::descriptor::DeduplicationScope;
use crate::ids::PackedName;
use crate::messages::tracked::TrackedMessages;
use crate::messages::untouched::{NameRange, UntouchedMessages};
use crate::slice::deduplication::Deduplication;
use crate::slice::receive_attempts::Attempts;

impl Fifo {
    pub fn write(&self, writer: &mut Writer) {
        self.tracked.write(writer);
        let positions = self.write_groups(writer);
        writer.length(self.turns.len());
        self.turns
            .iter()
            .for_each(|(_, slot)| writer.number(positions[slot as usize]));
        writer.length(self.delayed.len());
        for delayed in self.delayed.iter() {
            writer.number(delayed.sent_at);
            writer.number(delayed.first.bits());
            writer.number(positions[delayed.group as usize]);
            writer.number(u64::from(delayed.messages));
        }
        self.deduplication.write(writer);
        self.attempts.write(writer);
    }

    /// Returns the position at which the group of each slot was written.
    fn write_groups(&self, writer: &mut Writer) -> Vec<u64> {
        let slots = self.groups.iter().zip(0..);
        let mut by_key: Vec<(&str, u32)> = slots
            .filter_map(|(group, slot)| Some((&*group.as_ref()?.key, slot)))
            .collect();
        by_key.sort_unstable();
        let mut positions = vec![0; self.groups.len()];
        writer.length(by_key.len());
        for ((key, slot), position) in by_key.into_iter().zip(0..) {
            positions[slot as usize] = position;
            let group = self.group(slot);
            writer.text(key);
            writer.length(group.received.len());
            for name in &group.received {
                writer.number(name.bits());
            }
            group.untouched.write(writer);
        }
        positions
    }

    pub fn read(
        reader: &mut Reader<'_>,
        scope: DeduplicationScope,
        delay_ms: u64,
        paused: BTreeSet<String>,
    ) -> Result<Self, DecodeError> {
        let mut fifo = Self::new(scope, delay_ms, paused);
        fifo.tracked = TrackedMessages::read(reader)?;
        for _ in 0..reader.length("message groups")? {
            fifo.read_group(reader)?;
        }
        for slot in reader.list("turns", |reader| reader.small::<u32>("turn"))? {
            fifo.read_turn(slot)?;
        }
        for delayed in reader.list("delayed messages", read_delayed)? {
            if delayed.group as usize >= fifo.groups.len() {
                return Err(DecodeError::Impossible("delayed group"));
            }
            fifo.delayed_messages += u64::from(delayed.messages);
            fifo.delayed.push_back(delayed);
        }
        fifo.deduplication = Deduplication::read(reader)?;
        fifo.attempts = Attempts::read(reader)?;
        Ok(fifo)
    }

    fn read_group(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let key = reader.text("message group")?;
        let received: VecDeque<PackedName> = reader.list("received", read_name)?.into();
        let untouched = UntouchedMessages::read(reader)?;
        let first_waiting = untouched.front().map(|it| it.first());
        let head = received.front().copied().or(first_waiting);
        let head = head.ok_or(DecodeError::Impossible("empty message group"))?;
        if self.find_slot(key).is_some() {
            return Err(DecodeError::Impossible("message group twice"));
        }
        let slot = self.slot(key, head);
        for name in &received {
            self.tracked.set_group(*name, slot)?;
        }
        self.group_mut(slot).received = received;
        self.change_untouched(slot, |group| group.untouched = untouched);
        Ok(())
    }

    fn read_turn(&mut self, slot: u32) -> Result<(), DecodeError> {
        let turn = self.next_turn;
        let group = self.groups.get_mut(slot as usize).and_then(Option::as_mut);
        let group = group.filter(|group| group.turn.is_none());
        group.ok_or(DecodeError::Impossible("turn"))?.turn = Some(turn);
        self.turns.insert(turn, slot);
        self.next_turn += 1;
        Ok(())
    }

    pub fn check(&self) -> Result<(), &'static str> {
        self.tracked.check()?;
        self.deduplication.check()?;
        self.attempts.check()?;
        self.check_transferred()?;
        self.sizes.check(self.untouched(), self.tracked.names())?;
        let (mut received, mut untouched, mut ranges) = (0, 0, 0);
        for (slot, group) in (0u32..).zip(self.groups.iter()) {
            let Some(group) = group else { continue };
            self.check_group(slot, group)?;
            received += group.received.len();
            untouched += group.untouched.messages();
            ranges += group.untouched.len();
        }
        if (received, untouched, ranges)
            != (self.tracked.len(), self.untouched_messages, self.ranges)
        {
            return Err("the groups hold the slice's messages");
        }
        let groups = self.groups.iter().flatten().count();
        if [self.by_key.len(), self.oldest.len()] != [groups; 2] {
            return Err("every group has a key and a head");
        }
        let turns = self
            .groups
            .iter()
            .flatten()
            .filter(|group| group.turn.is_some())
            .count();
        if turns != self.turns.len() {
            return Err("every turn belongs to a group");
        }
        self.check_delayed()
    }

    /// A message that was transferred or has a time to live is either received or in an untouched range.
    fn check_transferred(&self) -> Result<(), &'static str> {
        self.transferred.check()?;
        if self.transferred.len() == 0 && self.expiries.is_empty() {
            return Ok(());
        }
        // The set holds the listed names, because a few bytes of untouched ranges can stand for a large backlog.
        let listed = self.transferred.names().chain(self.expiries.names());
        let mut missing: BTreeSet<PackedName> = listed
            .filter(|name| self.tracked.get(*name).is_none())
            .collect();
        for name in self.untouched().flat_map(NameRange::names) {
            missing.remove(&name);
        }
        missing
            .is_empty()
            .then_some(())
            .ok_or("a transferred or expiring message exists")
    }

    fn check_group(&self, slot: u32, group: &Group) -> Result<(), &'static str> {
        group.untouched.check()?;
        let of_this_group = |name: &PackedName| {
            self.tracked
                .get(*name)
                .is_some_and(|tracked| tracked.group == slot)
        };
        if !group.received.iter().all(of_this_group) {
            return Err("a received message is tracked, with its group");
        }
        let first_waiting = group.untouched.front().map(|it| it.first());
        let names: Vec<_> = group
            .received
            .iter()
            .copied()
            .chain(first_waiting)
            .collect();
        if !names.is_sorted() || names.first() != Some(&group.indexed_head) {
            return Err("a group is indexed by its oldest message");
        }
        let filed = self.find_slot(&group.key) == Some(slot)
            && self.oldest.get(group.indexed_head) == Some(slot)
            && group
                .turn
                .is_none_or(|turn| self.turns.get(turn) == Some(slot));
        if !filed {
            return Err("a group is indexed by its key, its head and its turn");
        }
        let throttled_until = self.throttled.until(slot);
        let allowance = group.turn.map_or(0, |_| self.allowance_if_ready(slot));
        if (throttled_until, group.allowance) != (self.empty_until(slot), allowance) {
            return Err("a group follows its token bucket");
        }
        let ready = self.is_ready(slot, self.tracked.advanced_to()) && throttled_until.is_none();
        (ready == group.turn.is_some())
            .then_some(())
            .ok_or("a group is ready or has no turn")
    }

    /// Every delayed message exists and is listed once, with the right number of messages per send
    /// of a group.
    fn check_delayed(&self) -> Result<(), &'static str> {
        let mut listed: BTreeMap<(u64, u32), u64> = BTreeMap::new();
        for delayed in self.delayed.iter() {
            *listed.entry((delayed.sent_at, delayed.group)).or_default() +=
                u64::from(delayed.messages);
        }
        let mut existing: BTreeMap<(u64, u32), u64> = BTreeMap::new();
        for (slot, group) in (0u32..).zip(self.groups.iter()) {
            for range in group.iter().flat_map(|group| group.untouched.iter()) {
                *existing.entry((range.sent_at(), slot)).or_default() += range.messages();
            }
        }
        let right = listed
            .iter()
            .all(|(sent, messages)| existing.get(sent) == Some(messages))
            && listed.values().sum::<u64>() == self.delayed_messages
            && self
                .delayed
                .iter()
                .map(|delayed| delayed.sent_at)
                .is_sorted();
        right
            .then_some(())
            .ok_or("delayed messages exist, are counted and in order")
    }
}

fn read_name(reader: &mut Reader<'_>) -> Result<PackedName, DecodeError> {
    PackedName::from_bits(reader.number("name")?).ok_or(DecodeError::Impossible("name"))
}

fn read_delayed(reader: &mut Reader<'_>) -> Result<Delayed, DecodeError> {
    Ok(Delayed {
        sent_at: reader.number("sent at")?,
        first: read_name(reader)?,
        group: reader.small("delayed group")?,
        messages: reader.small("delayed messages")?,
    })
}

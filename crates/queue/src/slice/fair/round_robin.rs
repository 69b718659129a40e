//! Lets message groups with a limit take turns.
//!
//! Served by age, groups with backlogs would keep a new one waiting for all their older messages: at a low cap, none of them takes
//! enough to be noisy. So the next delivery goes to the group that has been ready for longest, and puts it last. Messages without a
//! group count as one group. Noisy groups still come after all others.

use super::places::{Place, RoundRobin};
use super::{Candidates, FairGroups};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::messages::chunked_map::ChunkedMap;

impl FairGroups {
    /// Turning it on visits every group.
    pub fn set_round_robin(&mut self, is_on: bool) {
        if is_on == self.round_robin.is_some() {
            return;
        }
        self.round_robin = is_on.then(|| RoundRobin {
            ready: ChunkedMap::default(),
            ungrouped_since: self.advanced_to,
        });
        for slot in (0..self.groups.len() as u32).filter(|_| is_on) {
            if let Some(group) = &mut self.groups[slot as usize] {
                group.place = None;
                self.update_place(slot, None);
            }
        }
    }

    /// The messages to choose from next, given those without a group; `None` unless the groups take turns.
    pub fn round_robin_candidates(&self, ungrouped: Candidates, now: u64) -> Option<Candidates> {
        let round_robin = self.round_robin.as_ref()?;
        let name = ungrouped
            .untouched
            .map(|(name, _)| name)
            .or(ungrouped.tracked.map(|(_, name)| name));
        let ungrouped_place = name.map(|name| (false, round_robin.ungrouped_since, name));
        Some(match round_robin.ready.first() {
            Some((place, slot)) if ungrouped_place.is_none_or(|other| place < other) => {
                self.candidates_of(slot, now)
            }
            _ => ungrouped,
        })
    }

    /// Puts a group last, or else the messages without one.
    pub(super) fn end_turn(&mut self, slot: Option<u32>, now: u64) {
        match (slot, &mut self.round_robin) {
            (Some(slot), Some(_)) => self.update_place(slot, Some(now)),
            (None, Some(round_robin)) => round_robin.ungrouped_since = now,
            (_, None) => (),
        }
    }

    /// Follows a change of a group's index keys. Without `since`, a group that stays ready keeps its time.
    pub(super) fn update_place(&mut self, slot: u32, since: Option<u64>) {
        if self.round_robin.is_none() {
            return;
        }
        let before = self.group(slot).place;
        let since = since.or(before.map(|(_, since, _)| since));
        let place = self.place_of(slot, since.unwrap_or(self.advanced_to));
        if place != before
            && let Some(round_robin) = &mut self.round_robin
        {
            if let Some(before) = before {
                round_robin.ready.remove(before);
            }
            if let Some(place) = place {
                round_robin.ready.insert(place, slot);
            }
            self.group_mut(slot).place = place;
        }
    }

    fn place_of(&self, slot: u32, since: u64) -> Option<Place> {
        let group = self.group(slot);
        let keys = group.index_keys;
        let name = keys.untouched.or(keys.tracked.map(|(_, name)| name))?;
        let is_ready = !keys.is_held && group.visible() > u64::from(group.taken_visible);
        is_ready.then_some((keys.noisy.is_some(), since, name))
    }

    /// The ready groups by key, with their places.
    fn places(&self) -> impl Iterator<Item = (u32, Place)> {
        self.by_key
            .iter()
            .filter_map(|(_, slot)| Some((*slot, self.group(*slot).place?)))
    }

    pub fn write_round_robin(&self, writer: &mut Writer) {
        if let Some(round_robin) = &self.round_robin {
            writer.number(round_robin.ungrouped_since);
            self.places()
                .for_each(|(_, (_, since, _))| since.write(writer));
        }
    }

    /// The limits and occupied slots must be set, since they decide which groups are ready.
    pub fn read_round_robin(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let Some(round_robin) = &mut self.round_robin else {
            return Ok(());
        };
        round_robin.ungrouped_since = reader.number("turn of ungrouped messages")?;
        for (slot, _) in Vec::from_iter(self.places()) {
            self.update_place(slot, Some(reader.number("turn of a group")?));
        }
        Ok(())
    }

    pub(super) fn check_round_robin(&self) -> Result<(), &'static str> {
        let Some(RoundRobin { ready, .. }) = &self.round_robin else {
            return Ok(());
        };
        let is_current = |slot: u32| {
            let place = self.group(slot).place;
            place == self.place_of(slot, place.map_or(0, |(_, since, _)| since))
                && place.is_none_or(|place| ready.get(place) == Some(slot))
        };
        let is_consistent = self.by_key.iter().all(|(_, slot)| is_current(*slot))
            && self.places().count() == ready.len();
        is_consistent
            .then_some(())
            .ok_or("exactly the ready groups await a turn")
    }
}

//! Holds the message groups that are at their cap or have no token.
//!
//! A held group is in no order that receives search, so its backlog costs other groups nothing. Time can only release a
//! group. The state ahead of the last advance therefore follows from the deadlines that have passed since.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::FairGroups;
use crate::limits::Limit;
use crate::messages::tracked::{TrackedMessages, Wait};
use crate::slice::group_rates::GroupRates;

/// The groups at a log time that may be ahead of the last advance.
pub(crate) struct GroupsAt<'a> {
    fair: &'a FairGroups,
    now: u64,
    released: BTreeMap<u32, Released>,
}

/// The messages of a group that became visible since the last advance.
#[derive(Debug, Default, Clone, Copy)]
struct Released {
    all: u64,
    timed_out: u64,
}

impl FairGroups {
    /// Sets the limits. It reads every group, but moves only those that become held or free. `now` is the time of the last advance.
    pub fn set_limits(&mut self, cap: Option<u32>, rates: Option<&GroupRates>, now: u64) {
        self.cap = cap;
        self.burst = rates.map(|rates| rates.rate().burst());
        let throttled = rates.filter(|_| !self.is_empty()).map(|rates| {
            let mut groups = self.by_key.iter().peekable();
            rates.throttled(now, |key| {
                while groups.next_if(|(other, _)| **other < *key).is_some() {}
                groups
                    .next_if(|(other, _)| **other == *key)
                    .map(|(_, slot)| *slot)
            })
        });
        self.throttled = throttled.unwrap_or_default();
        for slot in 0..self.groups.len() as u32 {
            let Some(group) = &self.groups[slot as usize] else {
                continue;
            };
            let (is_held, held) = self.hold(slot);
            if is_held != group.index_keys.is_held {
                self.reindex(slot);
            } else if held != group.held {
                self.held_messages = self.held_messages + held - group.held;
                self.group_mut(slot).held = held;
            }
        }
    }

    pub fn is_limited(&self) -> bool {
        self.cap.is_some() || self.burst.is_some()
    }

    pub fn has_visible_in(&self, key: &str) -> bool {
        self.find_slot(key)
            .is_some_and(|slot| self.group(slot).visible() > 0)
    }

    /// Charges a group for a message, before [`Self::hand_out`].
    pub fn take_token(&mut self, slot: u32, rates: &mut GroupRates, now: u64) {
        let until = rates.take(self.key(slot), 1, now);
        self.throttled.set(slot, until);
    }

    /// Sets when a group, if it has messages, has a token again.
    pub fn throttle(&mut self, key: &str, until: Option<u64>) {
        if let Some(slot) = self.find_slot(key) {
            self.throttled.set(slot, until);
            self.reindex(slot);
        }
    }

    /// Sets the slots of a group, if it has messages, that none of these occupies.
    pub fn set_occupied(&mut self, key: &str, slots: u64) {
        if let Some(slot) = self.find_slot(key) {
            self.preset_occupied(slot, slots);
            self.reindex(slot);
        }
    }

    /// The same for a group that is about to get a message.
    pub fn preset_occupied(&mut self, slot: u32, slots: u64) {
        self.group_mut(slot).occupied = u32::try_from(slots).unwrap_or(u32::MAX);
    }

    /// The messages in flight of each group, from one on.
    pub fn in_flight_from(&self, key: &Arc<str>) -> impl Iterator<Item = (&Arc<str>, u64)> {
        self.by_key
            .range_from(key)
            .map(|(key, slot)| (key, self.group(*slot).in_flight))
    }

    pub(super) fn release_throttled(&mut self, now: u64) {
        let due: Vec<(u64, u32)> = self.throttled.due(now).collect();
        for (_, slot) in due {
            self.throttled.set(slot, None);
            self.reindex(slot);
        }
    }

    /// Whether a group is held, and how many of its visible messages are beyond its room.
    pub(super) fn hold(&self, slot: u32) -> (bool, u64) {
        if !self.is_limited() {
            return (false, 0);
        }
        let group = self.group(slot);
        let has_token = self.throttled.until(slot).is_none();
        let slots = group.in_flight + u64::from(group.taken_visible) + u64::from(group.occupied);
        let room = self.room(slots, has_token);
        (room == 0, group.visible().saturating_sub(room))
    }

    /// An upper bound for what a group may deliver, which is zero exactly if it is held.
    fn room(&self, in_flight: u64, has_token: bool) -> u64 {
        let free = self
            .cap
            .map_or(u64::MAX, |cap| u64::from(cap).saturating_sub(in_flight));
        match has_token {
            true => free.min(self.burst.map_or(u64::MAX, u64::from)),
            false => 0,
        }
    }

    /// Whether a group may deliver a message at `now`, which may be ahead of the last advance.
    pub fn has_receivable(&self, tracked: &TrackedMessages, now: u64) -> bool {
        if !self.quiet_candidates(now).is_empty() || !self.noisy_candidates(now).is_empty() {
            return true;
        }
        let groups = self.at(tracked, now);
        groups
            .changed()
            .any(|slot| groups.visible(slot) > 0 && groups.room(slot) > 0)
    }

    pub fn at(&self, tracked: &TrackedMessages, now: u64) -> GroupsAt<'_> {
        let mut released: BTreeMap<u32, Released> = BTreeMap::new();
        for message in tracked
            .released(now)
            .filter_map(|(_, name)| tracked.get(name))
        {
            if let Some(slot) = message.fair_group() {
                let of_group = released.entry(slot).or_default();
                of_group.all += 1;
                of_group.timed_out += u64::from(tracked.wait(message) == Wait::InFlight);
            }
        }
        GroupsAt {
            fair: self,
            now,
            released,
        }
    }
}

impl<'a> GroupsAt<'a> {
    /// The limit that holds a group.
    pub fn reached_limit(&self, slot: u32) -> Option<Limit> {
        if self
            .fair
            .cap
            .is_some_and(|cap| self.slots(slot) >= u64::from(cap))
        {
            return Some(Limit::MaxInFlightPerGroup);
        }
        (!self.fair.throttled.has_token(slot, self.now)).then_some(Limit::RatePerGroup)
    }

    /// The visible messages of all groups that are beyond their room.
    pub fn held_messages(&self) -> u64 {
        self.changed().fold(self.fair.held_messages, |total, slot| {
            total - self.fair.group(slot).held + self.visible(slot).saturating_sub(self.room(slot))
        })
    }

    /// Each group's key, its messages that are not in flight, and those that are.
    pub fn backlogs(self) -> impl Iterator<Item = (&'a str, u64, u64)> {
        let fair = self.fair;
        fair.groups
            .iter()
            .zip(0..)
            .filter_map(move |(group, slot)| {
                let (group, in_flight) = (group.as_ref()?, self.in_flight(slot));
                Some((&*group.key, group.messages() - in_flight, in_flight))
            })
    }

    /// The groups that differ from the last advance, each once.
    fn changed(&self) -> impl Iterator<Item = u32> {
        let with_token = self.fair.throttled.due(self.now).map(|(_, slot)| slot);
        let others = with_token.filter(|slot| !self.released.contains_key(slot));
        others.chain(self.released.keys().copied())
    }

    fn released(&self, slot: u32) -> Released {
        self.released.get(&slot).copied().unwrap_or_default()
    }

    fn in_flight(&self, slot: u32) -> u64 {
        self.fair.group(slot).in_flight - self.released(slot).timed_out
    }

    fn slots(&self, slot: u32) -> u64 {
        self.in_flight(slot) + u64::from(self.fair.group(slot).occupied)
    }

    fn visible(&self, slot: u32) -> u64 {
        self.fair.group(slot).visible() + self.released(slot).all
    }

    fn room(&self, slot: u32) -> u64 {
        let has_token = self.fair.throttled.has_token(slot, self.now);
        self.fair.room(self.slots(slot), has_token)
    }
}

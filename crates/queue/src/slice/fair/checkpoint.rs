//! The checkpoint of a standard queue's message groups, and their invariants.
//!
//! Slots and orders are made again on reading: no receive depends on them.

use super::group::IndexKeys;
use super::{FairGroups, Group, Processing, SLOTS_MAX, TIME_BITS, place};
use crate::codec::{DecodeError, Reader, Writer};
use crate::ids::PackedName;
use crate::messages::tracked::{TrackedMessage, TrackedMessages, Wait};
use crate::messages::untouched::{NameRange, UntouchedMessages};

impl FairGroups {
    /// A group's tracked messages.
    fn tracked_of(&self, slot: u32) -> impl Iterator<Item = PackedName> {
        let from = u64::from(slot) << TIME_BITS;
        let tracked = self.tracked.range_from((from, PackedName::new(0, 0)));
        let of_this = move |(at, _): &(u64, PackedName)| at >> TIME_BITS == u64::from(slot);
        tracked
            .map(|(place, ())| place)
            .take_while(of_this)
            .map(|(_, name)| name)
    }

    pub fn write(&self, writer: &mut Writer) {
        self.processing.write(writer);
        writer.length(self.by_key.len());
        for (key, slot) in self.by_key.iter() {
            let group = self.group(*slot);
            writer.text(key);
            writer.number(group.sent_at);
            writer.optional_number(group.noisy_since);
            group.processing.write(writer);
            group.untouched.write(writer);
            let mut tracked: Vec<PackedName> = self.tracked_of(*slot).collect();
            tracked.sort_unstable();
            writer.length(tracked.len());
            tracked.iter().for_each(|name| writer.number(name.bits()));
        }
    }

    /// Reads what [`FairGroups::write`] wrote, and sets the groups of the tracked messages.
    pub fn read(
        reader: &mut Reader<'_>,
        tracked: &mut TrackedMessages,
    ) -> Result<Self, DecodeError> {
        let mut fair = Self::new(tracked.in_flight(), tracked.advanced_to());
        fair.processing = Processing::read(reader)?;
        for _ in 0..reader.length("fair groups")? {
            let key = reader.text("fair group")?;
            if fair.by_key.contains_key(key) || fair.by_key.len() >= SLOTS_MAX {
                return Err(DecodeError::Impossible("a fair group twice, or too many"));
            }
            let mut group = Group::new(key.into(), reader.number("last send")?);
            group.noisy_since = reader.optional_number("noisy since")?;
            group.processing = Processing::read(reader)?;
            let untouched = UntouchedMessages::read(reader)?;
            let slot = fair.add_group(group);
            fair.change_untouched(slot, |group| group.untouched = untouched);
            for _ in 0..reader.length("fair group's tracked messages")? {
                let name = PackedName::from_bits(reader.number("tracked name")?);
                let name = name.ok_or(DecodeError::Impossible("tracked name"))?;
                let message = tracked.set_fair_group(name, slot)?;
                fair.tracked.insert(place(slot, name, message), ());
                fair.count_in(slot, tracked.wait(message));
            }
            if fair.group(slot).messages() == 0 {
                return Err(DecodeError::Impossible("a fair group without messages"));
            }
            fair.reindex(slot);
        }
        Ok(fair)
    }

    fn count_in(&mut self, slot: u32, wait: Wait) {
        let group = self.group_mut(slot);
        group.tracked += 1;
        group.in_flight += u64::from(wait == Wait::InFlight);
        group.delayed += u64::from(wait == Wait::Delayed);
    }

    pub fn check(&self, tracked: &TrackedMessages) -> Result<(), &'static str> {
        let in_groups = |(name, message): (PackedName, TrackedMessage)| {
            message
                .fair_group()
                .is_none_or(|slot| self.tracked.get(place(slot, name, message)).is_some())
        };
        let grouped = tracked.iter().filter(|(_, it)| it.fair_group().is_some());
        if grouped.count() != self.tracked.len() || !tracked.iter().all(in_groups) {
            return Err("a tracked message of a fair group is in the group's order");
        }
        if self.in_flight != tracked.in_flight() {
            return Err("fair groups count what is in flight");
        }
        let advanced_to = tracked.advanced_to();
        if !self.processing.is_possible(advanced_to) {
            return Err("no processing time is ahead of log time");
        }
        for (_, slot) in self.by_key.iter() {
            self.check_group(*slot, tracked)?;
        }
        self.check_round_robin()?;
        self.check_orders()
    }

    fn check_group(&self, slot: u32, tracked: &TrackedMessages) -> Result<(), &'static str> {
        let group = self.group(slot);
        group.untouched.check()?;
        if group.messages() == 0 {
            return Err("a fair group has messages");
        }
        let waits = |what: Wait| {
            let tracked_here = self.tracked_of(slot).filter_map(|name| tracked.get(name));
            tracked_here.filter(|it| tracked.wait(*it) == what).count() as u64
        };
        let counted = group.tracked == self.tracked_of(slot).count() as u64
            && group.in_flight == waits(Wait::InFlight)
            && group.delayed == waits(Wait::Delayed);
        if !counted {
            return Err("a fair group's messages are counted by what they wait for");
        }
        let advanced_to = tracked.advanced_to();
        let times = group.noisy_since.unwrap_or(0).max(group.sent_at);
        if times > advanced_to || !group.processing.is_possible(advanced_to) {
            return Err("no time of a fair group is ahead of log time");
        }
        if group.noisy_since.is_some() && group.backlog() == 0 {
            return Err("a group without a backlog is quiet");
        }
        let (is_held, held) = self.hold(slot);
        let index_keys = IndexKeys {
            untouched: group.untouched.front().map(NameRange::first),
            tracked: self.first_tracked(slot),
            noisy: group.noisy(),
            is_held,
        };
        (index_keys == group.index_keys && held == group.held)
            .then_some(())
            .ok_or("a fair group is indexed by its current keys")
    }

    fn check_orders(&self) -> Result<(), &'static str> {
        let groups = || self.groups.iter().flatten();
        let count = |of: fn(&Group) -> bool| groups().filter(|group| of(group)).count();
        let noisy = count(|group| group.index_keys.noisy.is_some());
        let is_indexed = |group: &Group| {
            let Some(&slot) = self.by_key.get(&group.key) else {
                return false;
            };
            let keys = group.index_keys;
            let order = match (keys.noisy, keys.is_held) {
                (Some(_), _) => &self.noisy_untouched,
                (None, true) => &self.held_untouched,
                (None, false) => &self.quiet_untouched,
            };
            let is_among_noisy = |(in_flight, until)| {
                self.noisy.contains(&(in_flight, group.key.clone(), slot))
                    && self.noisy_until.contains(&(until, slot))
            };
            keys.noisy.is_none_or(is_among_noisy)
                && keys
                    .untouched
                    .is_none_or(|name| order.get(name) == Some(slot))
                && keys
                    .quiet_tracked()
                    .is_none_or(|due| self.quiet_tracked.get(due).is_some())
        };
        let indexed_untouched: usize = self
            .untouched_orders()
            .iter()
            .map(|order| order.len())
            .sum();
        let untouched = count(|group| group.index_keys.untouched.is_some());
        let quiet_with_tracked = count(|group| group.index_keys.quiet_tracked().is_some());
        let sizes = self.by_key.len() == groups().count()
            && (self.noisy.len(), self.noisy_until.len()) == (noisy, noisy)
            && indexed_untouched == untouched
            && self.quiet_tracked.len() == quiet_with_tracked;
        if !sizes || !groups().all(is_indexed) {
            return Err("the orders have each fair group once");
        }
        if groups().map(|group| group.held).sum::<u64>() != self.held_messages {
            return Err("fair groups' held messages are counted");
        }
        let messages: u64 = groups().map(|group| group.untouched.messages()).sum();
        let ranges: usize = groups().map(|group| group.untouched.len()).sum();
        ((messages, ranges) == (self.untouched_messages, self.ranges))
            .then_some(())
            .ok_or("fair groups' untouched messages are counted")
    }
}

impl Processing {
    fn write(self, writer: &mut Writer) {
        writer.number(self.recent_ms);
        writer.number(self.counted_to);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            recent_ms: reader.number("processing time")?,
            counted_to: reader.number("end of processing time")?,
        })
    }
}

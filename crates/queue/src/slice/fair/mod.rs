//! The message groups of a standard queue: fair queues, as on AWS.
//!
//! Messages with the same `MessageGroupId` are a group; a message without one counts as a group of
//! its own and has no data here. A group is *noisy* when it takes too much of the consumers: more
//! than a tenth of all messages in flight, from 30 messages on, or more than a tenth of the recent
//! processing time. Receives hand out messages of quiet groups first, the oldest one next, and then
//! those of the noisy group with the fewest messages in flight. Nothing is dropped, and there is
//! no order within a group. Only the limits in `held.rs` keep a group from delivering, and with them `round_robin.rs` decides the order.
//!
//! A group can become noisy when one of its messages is handed out. It is quiet again when a receive
//! of the queue finds that it no longer takes too much, when all its messages are in flight, or five
//! minutes after its last send or after it became noisy, whichever is later. If it then still takes
//! too much, the next message handed out makes it noisy again. So few groups are noisy at one time.
//!
//! Each partition decides by its own slice. Of a queue on several partitions each sees a sample, and
//! a group may be noisy in some of them earlier than in others.
//!
//! A group is known while it has messages. When there are [`GROUPS_MAX`] groups, messages of further
//! ones count as messages without a group until a group is forgotten. They would escape a limit, so
//! with one the bound is [`SLOTS_MAX`], and sends are rejected long before.
//!
//! Invariants: no group is empty; each group is in the orders under its current keys; messages in
//! flight and delayed ones are counted as in [`TrackedMessages`].

mod checkpoint;
mod group;
mod held;
mod noise;
mod orders;
mod places;
mod round_robin;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;
use crate::messages::tracked::{TrackedMessage, TrackedMessages, Wait};
use crate::messages::untouched::{NAME_RANGE_BYTES, NameRange};
use crate::shared::{SharedDeque, SharedMap};
use crate::slice::group_rates::GroupRates;
use crate::slice::throttled::ThrottledGroups;
use group::{Due, GROUP_BYTES, Group, Processing};

pub(crate) use noise::NoisyCounts;
use places::RoundRobin;

/// The most message groups that a slice without limits knows: 5 MB at some 500 bytes each.
pub(crate) const GROUPS_MAX: usize = 10_000;

/// With fewer messages in flight a group is quiet by that measure, whatever its share; as on AWS.
const NOISY_IN_FLIGHT: u64 = 30;

/// A noisy group has more than this part of all messages in flight, or of the processing time: 10 %
/// on AWS.
const NOISY_ONE_IN: u64 = 10;

/// Memory of a tracked message's entry in its group, in a map that is 7/8 full.
const FAIR_TRACKED_BYTES: usize = 16 * 8 / 7;

/// Bits of the time in the keys of `tracked`: log times have no more.
const TIME_BITS: u32 = 44;

/// The slots that fit in the other bits.
const SLOTS_MAX: usize = 1 << (u64::BITS - TIME_BITS);

/// The message groups of one slice.
#[derive(Debug, Clone)]
pub(crate) struct FairGroups {
    /// Message groups by slot; slots are reused and mean nothing outside this slice.
    groups: SharedDeque<Option<Group>>,
    free_slots: SharedDeque<u32>,
    by_key: SharedMap<Arc<str>, u32>,
    /// Tracked messages by their group's slot and the time at which they are visible, in one number,
    /// and by name.
    tracked: ChunkedMap<(u64, PackedName), ()>,
    /// Quiet groups that are not held, by their oldest untouched message.
    quiet_untouched: ChunkedMap<PackedName, u32>,
    /// Of each of them, the tracked message that is visible first.
    quiet_tracked: ChunkedMap<Due, ()>,
    /// Quiet groups that are held, by their oldest untouched message.
    held_untouched: ChunkedMap<PackedName, u32>,
    /// Noisy groups by their messages in flight.
    noisy: BTreeSet<(u64, Arc<str>, u32)>,
    /// Noisy groups by their oldest untouched message.
    noisy_untouched: ChunkedMap<PackedName, u32>,
    /// Noisy groups by when they are quiet again if they send nothing more.
    noisy_until: BTreeSet<(u64, u32)>,
    /// All messages in flight, also those without a group.
    in_flight: u64,
    processing: Processing,
    untouched_messages: u64,
    ranges: usize,
    key_bytes: usize,
    /// The most messages in flight of each group.
    cap: Option<u32>,
    /// That of the rate per group.
    burst: Option<u32>,
    pub throttled: ThrottledGroups,
    /// The sum of [`Group::held`].
    held_messages: u64,
    round_robin: Option<RoundRobin>,
    /// Log time of the last advance.
    advanced_to: u64,
}

/// The next messages that a receive can hand out: an untouched one, and one that is visible again.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Candidates {
    /// The oldest untouched message, and its group's slot.
    pub untouched: Option<(PackedName, Option<u32>)>,
    /// The tracked message that has been visible for longest.
    pub tracked: Option<Due>,
}

impl Candidates {
    pub fn is_empty(self) -> bool {
        self.untouched.is_none() && self.tracked.is_none()
    }

    /// The older message of each kind.
    pub fn or_older(self, other: Self) -> Self {
        let older_untouched = [self.untouched, other.untouched]
            .into_iter()
            .flatten()
            .min();
        let older_tracked = [self.tracked, other.tracked].into_iter().flatten().min();
        Self {
            untouched: older_untouched,
            tracked: older_tracked,
        }
    }
}

impl FairGroups {
    /// No groups yet, in a slice with this number of messages in flight.
    pub fn new(in_flight: u64, now: u64) -> Self {
        Self {
            groups: SharedDeque::default(),
            free_slots: SharedDeque::default(),
            by_key: SharedMap::default(),
            tracked: ChunkedMap::default(),
            quiet_untouched: ChunkedMap::default(),
            quiet_tracked: ChunkedMap::default(),
            held_untouched: ChunkedMap::default(),
            noisy: BTreeSet::new(),
            noisy_untouched: ChunkedMap::default(),
            noisy_until: BTreeSet::new(),
            in_flight,
            processing: Processing::from(now),
            untouched_messages: 0,
            ranges: 0,
            key_bytes: 0,
            cap: None,
            burst: None,
            throttled: ThrottledGroups::default(),
            held_messages: 0,
            round_robin: None,
            advanced_to: now,
        }
    }

    /// The slot of the group `key`, which is made if it is new, for a message that is about to be
    /// added. `None` when there is no room for another group. `was_limited`: whether it comes from a queue with a limit per group.
    pub fn slot(
        &mut self,
        key: &str,
        was_limited: bool,
        rates: Option<&GroupRates>,
        now: u64,
    ) -> Option<u32> {
        if let Some(slot) = self.find_slot(key) {
            self.group_mut(slot).sent_at = now;
            return Some(slot);
        }
        let groups_max = match self.is_limited() || was_limited {
            true => SLOTS_MAX,
            false => GROUPS_MAX,
        };
        if self.len() >= groups_max {
            return None;
        }
        let slot = self.add_group(Group::new(key.into(), now));
        if let Some(rates) = rates {
            self.throttled.set(slot, rates.empty_until(key, now));
        }
        Some(slot)
    }

    /// The slot of the group `key`, if it has messages.
    pub fn find_slot(&self, key: &str) -> Option<u32> {
        self.by_key.get(key).copied()
    }

    fn add_group(&mut self, group: Group) -> u32 {
        let key = Arc::clone(&group.key);
        let slot = match self.free_slots.pop_back() {
            Some(slot) => {
                self.groups[slot as usize] = Some(group);
                slot
            }
            None => {
                self.groups.push_back(Some(group));
                u32::try_from(self.groups.len() - 1).expect("groups are limited")
            }
        };
        self.key_bytes += key.len();
        self.by_key.insert(key, slot);
        slot
    }

    fn group(&self, slot: u32) -> &Group {
        self.groups[slot as usize]
            .as_ref()
            .expect("a slot in use has its group")
    }

    fn group_mut(&mut self, slot: u32) -> &mut Group {
        self.groups[slot as usize]
            .as_mut()
            .expect("a slot in use has its group")
    }

    /// The `MessageGroupId` of a group.
    pub fn key(&self, slot: u32) -> Arc<str> {
        Arc::clone(&self.group(slot).key)
    }

    /// How many groups are known.
    pub fn len(&self) -> usize {
        self.by_key.len()
    }

    /// Whether no group is known.
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Adds a message that is visible at once.
    pub fn push(&mut self, slot: u32, name: PackedName, sent_at: u64) {
        self.change_untouched(slot, |group| group.untouched.push(name, sent_at));
        self.reindex(slot);
    }

    /// Removes a group's oldest untouched message, to be handed out.
    pub fn pop(&mut self, slot: u32) -> Option<(PackedName, u64)> {
        let popped = self.change_untouched(slot, |group| group.untouched.pop())?;
        self.group_mut(slot).tracked += 1;
        self.reindex(slot);
        Some(popped)
    }

    /// Removes an untouched message of the group `key`, and returns its stamp.
    pub fn remove_untouched(&mut self, key: &str, name: PackedName) -> Option<u64> {
        let slot = *self.by_key.get(key)?;
        let sent_at = self.change_untouched(slot, |group| group.untouched.remove(name))?;
        self.reindex(slot);
        Some(sent_at)
    }

    /// The group with the oldest untouched message, and its oldest range.
    pub fn oldest_range(&self) -> Option<(u32, NameRange)> {
        let oldest = self.untouched_orders().map(ChunkedMap::first);
        let (_, slot) = oldest.into_iter().flatten().min()?;
        Some((slot, self.group(slot).untouched.front()?))
    }

    /// Untouched messages of entries before `before`: at least the oldest `max` of them, in no
    /// order.
    pub fn older(&self, before: u64, max: usize) -> Vec<PackedName> {
        let older = |name: &PackedName| name.index() < before;
        let mut heads: Vec<(PackedName, u32)> = Vec::new();
        for order in self.untouched_orders() {
            let older = order.iter().take_while(|(head, _)| older(head));
            heads.extend(older.take(max));
        }
        // The oldest messages are in the groups whose oldest messages come first.
        heads.sort_unstable();
        let names = heads.into_iter().take(max).flat_map(|(_, slot)| {
            let names = self.group(slot).untouched.names().map(|(name, _)| name);
            names.take_while(older).take(max)
        });
        names.collect()
    }

    /// The slot of each group, and its untouched messages after a name, in order.
    pub fn untouched_after(
        &self,
        name: PackedName,
    ) -> impl Iterator<Item = (u32, impl Iterator<Item = PackedName>)> {
        self.groups
            .iter()
            .zip(0..)
            .filter_map(move |(group, slot)| {
                let names = group.as_ref()?.untouched.names_after(name);
                Some((slot, names.map(|(name, _)| name)))
            })
    }

    /// The group whose oldest untouched message has this name.
    pub fn with_oldest(&self, name: PackedName) -> Option<u32> {
        let mut orders = self.untouched_orders().into_iter();
        orders.find_map(|order| order.get(name))
    }

    /// Drops a group's oldest range.
    pub fn drop_range(&mut self, slot: u32) {
        self.change_untouched(slot, |group| group.untouched.drop_front());
        self.reindex(slot);
    }

    fn change_untouched<T>(&mut self, slot: u32, change: impl FnOnce(&mut Group) -> T) -> T {
        let group = self.group_mut(slot);
        let (messages, ranges) = (group.untouched.messages(), group.untouched.len());
        let result = change(group);
        let (messages_now, ranges_now) = (group.untouched.messages(), group.untouched.len());
        self.untouched_messages = self.untouched_messages + messages_now - messages;
        self.ranges = self.ranges + ranges_now - ranges;
        result
    }

    /// The next messages of quiet groups.
    pub fn quiet_candidates(&self, now: u64) -> Candidates {
        let untouched = self.quiet_untouched.first();
        let tracked = self.quiet_tracked.first().map(|(due, ())| due);
        Candidates {
            untouched: untouched.map(|(name, slot)| (name, Some(slot))),
            tracked: tracked.filter(|(visible_at, _)| *visible_at <= now),
        }
    }

    /// The next messages of the noisy group with the fewest in flight that has any to hand out.
    pub fn noisy_candidates(&self, now: u64) -> Candidates {
        let free = self
            .noisy
            .iter()
            .filter(|(.., slot)| !self.group(*slot).index_keys.is_held);
        let candidates = free.map(|(.., slot)| self.candidates_of(*slot, now));
        let mut candidates = candidates.filter(|candidates| !candidates.is_empty());
        candidates.next().unwrap_or_default()
    }

    /// Up to `max` untouched messages from each of the first `max` groups, with quiet groups before noisy ones.
    pub fn first_untouched(&self, max: usize) -> Vec<PackedName> {
        let groups = self
            .quiet_untouched
            .iter()
            .chain(self.noisy_untouched.iter());
        let mut names = Vec::new();
        for (_, slot) in groups.take(max) {
            let untouched = self.group(slot).untouched.names();
            names.extend(untouched.take(max).map(|(name, _)| name));
        }
        names
    }

    fn candidates_of(&self, slot: u32, now: u64) -> Candidates {
        let index_keys = self.group(slot).index_keys;
        Candidates {
            untouched: index_keys.untouched.map(|name| (name, Some(slot))),
            tracked: index_keys
                .tracked
                .filter(|(visible_at, _)| *visible_at <= now),
        }
    }

    /// Removes a visible tracked message from its group's order, to be handed out.
    pub fn take_tracked(&mut self, name: PackedName, tracked: TrackedMessage) {
        if let Some(slot) = tracked.fair_group() {
            self.tracked.remove(place(slot, name, tracked));
            self.reindex(slot);
        }
    }

    /// Counts a message that is being handed out. Unless its timeout is zero, it is in flight from
    /// now on.
    pub fn hand_out(&mut self, tracked: TrackedMessage, in_flight: bool, now: u64) {
        if in_flight {
            self.count_change(tracked.fair_group(), Wait::Receive, Wait::InFlight, now);
        }
        if let Some(slot) = tracked.fair_group() {
            if !in_flight {
                self.group_mut(slot).taken_visible += 1;
            }
            self.mark_if_noisy(slot, now);
            self.reindex(slot);
        }
        self.end_turn(tracked.fair_group(), now);
    }

    /// Adds a message that was handed out to its group's order.
    pub fn place_tracked(&mut self, name: PackedName, tracked: TrackedMessage) {
        if let Some(slot) = tracked.fair_group() {
            self.tracked.insert(place(slot, name, tracked), ());
            if self.group(slot).taken_visible > 0 {
                self.group_mut(slot).taken_visible = 0;
            }
            self.reindex(slot);
        }
    }

    /// Adds a message that is tracked from the start.
    pub fn add_tracked(&mut self, name: PackedName, tracked: TrackedMessage, wait: Wait, now: u64) {
        if let Some(slot) = tracked.fair_group() {
            self.group_mut(slot).tracked += 1;
        }
        self.count_change(tracked.fair_group(), Wait::Receive, wait, now);
        self.place_tracked(name, tracked);
    }

    /// Replaces the record of a tracked message.
    pub fn replace(
        &mut self,
        name: PackedName,
        before: (TrackedMessage, Wait),
        after: (TrackedMessage, Wait),
        now: u64,
    ) {
        if let Some(slot) = before.0.fair_group() {
            self.tracked.remove(place(slot, name, before.0));
        }
        self.count_change(after.0.fair_group(), before.1, after.1, now);
        self.place_tracked(name, after.0);
    }

    /// Forgets a tracked message.
    pub fn remove(&mut self, name: PackedName, tracked: TrackedMessage, wait: Wait, now: u64) {
        self.count_change(tracked.fair_group(), wait, Wait::Receive, now);
        if let Some(slot) = tracked.fair_group() {
            self.tracked.remove(place(slot, name, tracked));
            self.group_mut(slot).tracked -= 1;
            self.reindex(slot);
        }
    }

    /// Forgets a message that was taken to be handed out and is a dead letter instead; returns its
    /// group.
    pub fn leave(&mut self, tracked: TrackedMessage) -> Option<Arc<str>> {
        let slot = tracked.fair_group()?;
        let key = self.key(slot);
        self.group_mut(slot).tracked -= 1;
        self.reindex(slot);
        Some(key)
    }

    /// Lets time pass up to `now`. To be called before the tracked messages advance.
    pub fn advance_to(&mut self, tracked: &TrackedMessages, now: u64) {
        self.advanced_to = now;
        let mut passed: Vec<(u64, PackedName)> = tracked.released(now).collect();
        passed.sort_unstable();
        for (at, name) in passed {
            let message = tracked.get(name).expect("a message is in both orders");
            let slot = message.fair_group();
            self.count_change(slot, tracked.wait(message), Wait::Receive, at);
            if let Some(slot) = slot {
                self.reindex(slot);
            }
        }
        if self.burst.is_some() {
            self.release_throttled(now);
        }
        while let Some((until, slot)) = self.noisy_until.first().copied()
            && until <= now
        {
            self.group_mut(slot).noisy_since = None;
            self.reindex(slot);
        }
    }

    /// Counts that a message waits for something else from `now` on, after adding the processing
    /// time up to `now`.
    fn count_change(&mut self, slot: Option<u32>, from: Wait, to: Wait, now: u64) {
        let before = self.in_flight;
        self.processing.count_until(before, now);
        self.in_flight = after(before, Wait::InFlight, from, to);
        if let Some(slot) = slot {
            let group = self.group_mut(slot);
            group.processing.count_until(group.in_flight, now);
            group.in_flight = after(group.in_flight, Wait::InFlight, from, to);
            group.delayed = after(group.delayed, Wait::Delayed, from, to);
        }
    }

    /// Marks a group as noisy if it takes too much.
    fn mark_if_noisy(&mut self, slot: u32, now: u64) {
        if self.takes_too_much(slot, now) {
            self.group_mut(slot).noisy_since.get_or_insert(now);
        }
    }

    /// Removes the mark from noisy groups that no longer take too much.
    pub fn unmark_quiet(&mut self, now: u64) {
        let noisy: Vec<u32> = self.noisy.iter().map(|(.., slot)| *slot).collect();
        for slot in noisy {
            if !self.takes_too_much(slot, now) {
                self.group_mut(slot).noisy_since = None;
                self.reindex(slot);
            }
        }
    }

    fn takes_too_much(&mut self, slot: u32, now: u64) -> bool {
        self.processing.count_until(self.in_flight, now);
        let (in_flight, processed) = (self.in_flight, self.processing.recent());
        let group = self.group_mut(slot);
        group.processing.count_until(group.in_flight, now);
        let many = group.in_flight >= NOISY_IN_FLIGHT && is_too_much(group.in_flight, in_flight);
        many || is_too_much(group.processing.recent(), processed)
    }

    /// Whether there is an untouched message.
    pub fn has_untouched(&self) -> bool {
        self.untouched_messages > 0
    }

    /// The number of untouched messages.
    pub fn untouched_messages(&self) -> u64 {
        self.untouched_messages
    }

    pub fn untouched(&self) -> impl Iterator<Item = NameRange> {
        let groups = self.groups.iter().flatten();
        groups.flat_map(|group| group.untouched.iter())
    }

    pub fn bytes(&self) -> usize {
        // Slots are freed only with the last group, which matters once a limit has allowed many.
        let unused_slots = self.free_slots.len().saturating_sub(GROUPS_MAX);
        size_of::<Self>()
            + self.by_key.len() * GROUP_BYTES
            + unused_slots * size_of::<Option<Group>>()
            + self.key_bytes
            + self.ranges * NAME_RANGE_BYTES
            + self.tracked.len() * FAIR_TRACKED_BYTES
    }
}

/// The last time that a key can hold; a message that is visible later is never visible.
const LAST_TIME: u64 = (1 << TIME_BITS) - 1;

fn place(slot: u32, name: PackedName, tracked: TrackedMessage) -> (u64, PackedName) {
    let at = tracked.visible_at.min(LAST_TIME);
    (u64::from(slot) << TIME_BITS | at, name)
}

fn is_too_much(part: u64, whole: u64) -> bool {
    part * NOISY_ONE_IN > whole
}

/// The number of messages that wait for `what`, after one changed from waiting for `from` to waiting
/// for `to`.
fn after(count: u64, what: Wait, from: Wait, to: Wait) -> u64 {
    count + u64::from(to == what) - u64::from(from == what)
}

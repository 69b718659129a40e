//! The messages of a FIFO queue in one partition.
//!
//! A message group delivers its oldest messages up to the first one that is not visible. So a group
//! is *ready* exactly when its oldest message is visible. Ready groups take turns: a group that was
//! received from, or became ready again, goes to the end. At most one batch of a group is
//! received at a time, and it has the oldest messages, because nothing after an invisible message is
//! delivered.
//!
//! The queue's delay applies to all untouched messages, also to those sent before it was changed. It
//! is the same for all, so they become visible in the order in which they were sent.
//!
//! An operator may pause a group: nothing of it is handed out, and it has no turn.
//!
//! Invariants, as of the last advance: a group has a turn exactly when its oldest message is
//! visible and it is neither paused, throttled nor held for an earlier generation; no group is empty;
//! `oldest` has every group once, by its oldest message.

mod ages;
mod blocked;
mod checkpoint;
mod generation_state;
pub(crate) mod generations;
mod group;
mod groups;
mod rates;
mod receive;
mod removal;
mod waiting;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::descriptor::DeduplicationScope;
use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;
use crate::messages::expiries::Expiries;
use crate::messages::sizes::Sizes;
use crate::messages::tracked::{TRACKED_BYTES, TrackedMessage, TrackedMessages};
use crate::messages::transferred::{Transferred, TransferredMessages};
use crate::messages::untouched::{NAME_RANGE_BYTES, NameRange};
use crate::shared::{HashIndex, SharedDeque};
use crate::slice::dead_lettering::{CarriedOptions, RemovedMessage};
use crate::slice::deduplication::Deduplication;
use crate::slice::group_rates::GroupRates;
use crate::slice::lease::Lease;
use crate::slice::receive_attempts::Attempts;
use crate::slice::throttled::ThrottledGroups;
use generation_state::Generations;
use group::{GROUP_BYTES, Group};

/// Untouched messages of one message group, sent at one log time while the queue has a delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Delayed {
    sent_at: u64,
    first: PackedName,
    group: u32,
    messages: u32,
}

/// See the module.
#[derive(Debug, Clone)]
pub(crate) struct Fifo {
    pub scope: DeduplicationScope,
    pub deduplication: Deduplication,
    pub attempts: Attempts,
    pub expiries: Expiries,
    pub group_rates: Option<Box<GroupRates>>,
    pub throttled: ThrottledGroups,
    /// The sum of [`Group::allowance`].
    allowance: u64,
    delay_ms: u64,
    /// The message groups of which nothing is handed out.
    paused: BTreeSet<String>,
    /// `None` while the queue has the spread of its creation.
    generations: Option<Box<Generations>>,
    tracked: TrackedMessages,
    transferred: TransferredMessages,
    sizes: Sizes,
    /// Message groups by slot; slots are reused and mean nothing outside this value.
    groups: SharedDeque<Option<Group>>,
    free_slots: SharedDeque<u32>,
    by_key: HashIndex<u32>,
    turns: ChunkedMap<u64, u32>,
    next_turn: u64,
    oldest: ChunkedMap<PackedName, u32>,
    delayed: SharedDeque<Delayed>,
    delayed_messages: u64,
    untouched_messages: u64,
    ranges: usize,
    key_bytes: usize,
}

impl Fifo {
    pub fn new(scope: DeduplicationScope, delay_ms: u64, paused: BTreeSet<String>) -> Self {
        Self {
            scope,
            delay_ms,
            paused,
            deduplication: Deduplication::default(),
            attempts: Attempts::default(),
            expiries: Expiries::default(),
            group_rates: None,
            throttled: ThrottledGroups::default(),
            allowance: 0,
            generations: None,
            tracked: TrackedMessages::default(),
            transferred: TransferredMessages::default(),
            sizes: Sizes::default(),
            groups: SharedDeque::default(),
            free_slots: SharedDeque::default(),
            by_key: HashIndex::default(),
            turns: ChunkedMap::default(),
            next_turn: 0,
            oldest: ChunkedMap::default(),
            delayed: SharedDeque::default(),
            delayed_messages: 0,
            untouched_messages: 0,
            ranges: 0,
            key_bytes: 0,
        }
    }

    pub fn send(&mut self, name: PackedName, now: u64, message_group: &str, bytes: u32) {
        self.sizes.add(name, bytes);
        let slot = self.slot(message_group, name);
        self.change_untouched(slot, |group| group.untouched.push(name, now));
        if self.delay_ms > 0 {
            self.delay(Delayed {
                sent_at: now,
                first: name,
                group: slot,
                messages: 1,
            });
        }
        self.reindex(slot, now, false);
    }

    /// Sets the scope of deduplication. Earlier ids then match only within their own message groups, where those are known.
    ///
    /// `keeps_all_ids` is [`crate::Descriptor::keeps_all_ids`].
    pub fn set_scope(&mut self, scope: DeduplicationScope, keeps_all_ids: bool) {
        if scope != self.scope {
            self.deduplication.leave_scope(self.scope, keeps_all_ids);
            self.scope = scope;
        }
    }

    /// Adds a message that was removed from another queue, as if it had been sent at `now`.
    pub fn accept(
        &mut self,
        name: PackedName,
        now: u64,
        left: &RemovedMessage,
        transferred: Transferred,
        source: &Arc<str>,
    ) {
        self.transferred.insert(name, transferred, source);
        let message_group = left.message_group.as_deref().unwrap_or_default();
        self.send(name, now, message_group, left.bytes);
    }

    /// See [`crate::slice::Slice::movable`]: groups by their oldest messages, and of each group what
    /// it would deliver, in order.
    pub fn movable(&self, before: u64, max: usize, now: u64) -> Vec<PackedName> {
        let mut names = Vec::new();
        let heads = self.oldest.iter();
        for (_, slot) in heads.take_while(|(head, _)| head.index() < before) {
            let (_, of_group) = self.group_after(slot, PackedName::BEFORE_ALL, now);
            let movable = of_group.map_while(|(name, is_visible)| {
                (is_visible && name.index() < before && !self.is_held(slot, name)).then_some(name)
            });
            names.extend(movable.take(max - names.len()));
            if names.len() == max {
                break;
            }
        }
        names
    }

    /// The oldest message's name.
    pub fn first_name(&self) -> Option<PackedName> {
        self.oldest.first().map(|(name, _)| name)
    }

    /// Takes out the oldest message of its group.
    pub fn take_out(&mut self, name: PackedName, now: u64) -> RemovedMessage {
        let slot = self.oldest.get(name);
        let slot = slot.expect("a message is taken out when it is its group's oldest");
        let removed = match self.tracked.get(name) {
            Some(_) => self.take_out_received(slot, name),
            None => {
                let popped = self.change_untouched(slot, |group| group.untouched.pop());
                let (_, sent_at) = popped.expect("a message that is not tracked is untouched");
                self.forget(slot, name, TrackedMessage::unread(sent_at, now))
            }
        };
        self.reindex(slot, now, false);
        removed
    }

    fn receives_here(&self, name: PackedName, tracked: TrackedMessage) -> u32 {
        let before = self.transferred.get(name).map_or(0, |it| it.receive_count);
        tracked.receive_count.saturating_sub(before)
    }

    /// Removes a received message; the caller has to reindex its group.
    fn take_out_received(&mut self, slot: u32, name: PackedName) -> RemovedMessage {
        let tracked = self
            .tracked
            .remove(name)
            .expect("a received message is tracked");
        self.group_mut(slot).remove_received(name);
        self.forget(slot, name, tracked)
    }

    /// Forgets a message that its group no longer has.
    fn forget(&mut self, slot: u32, name: PackedName, tracked: TrackedMessage) -> RemovedMessage {
        self.expiries.remove(name);
        RemovedMessage {
            name,
            tracked,
            message_group: Some(Arc::clone(&self.group(slot).key)),
            bytes: self.sizes.take(name),
            transferred: self.transferred.remove(name),
            options: CarriedOptions::default(),
        }
    }

    pub fn transferred(&self) -> &TransferredMessages {
        &self.transferred
    }

    pub fn sizes(&self) -> &Sizes {
        &self.sizes
    }

    /// Sets the sizes that were read from a checkpoint.
    pub fn set_sizes(&mut self, sizes: Sizes) {
        self.sizes = sizes;
    }

    /// Sets the transferred messages that were read from a checkpoint.
    pub fn set_transferred(&mut self, transferred: TransferredMessages) {
        self.transferred = transferred;
    }

    pub fn tracked(&self) -> &TrackedMessages {
        &self.tracked
    }

    /// Removes a message that was received.
    pub fn delete(&mut self, name: PackedName, now: u64) {
        if let Some(tracked) = self.tracked.remove(name) {
            self.transferred.remove(name);
            self.sizes.take(name);
            self.expiries.remove(name);
            self.group_mut(tracked.group).remove_received(name);
            self.reindex(tracked.group, now, false);
        }
    }

    /// Replaces the record of a received message; if that becomes visible, its group may be ready.
    pub fn replace(&mut self, name: PackedName, tracked: TrackedMessage, now: u64) {
        self.tracked.replace(name, tracked);
        self.expiries.resume(name);
        self.reindex(tracked.group, now, false);
    }

    /// Counts passed deadlines, drops messages sent at or before `horizon`, at most `budget`, and
    /// gives turns to the groups that became ready, in the order in which they did.
    pub fn advance_to(
        &mut self,
        now: u64,
        horizon: Option<u64>,
        budget: &mut usize,
        leases: &mut Vec<(PackedName, Lease)>,
    ) {
        let mut ready = self.passed_deadlines(now, horizon);
        if let Some(horizon) = horizon {
            self.drop_expired(now, horizon, budget, leases);
        }
        if self.group_rates.is_some() {
            ready.extend(self.passed_tokens(now));
        }
        ready.sort_unstable();
        for (at, name, slot) in ready {
            // Only the oldest message makes a group ready; a later one must not bring its turn
            // forward.
            let group = self.groups.get(slot as usize).and_then(Option::as_ref);
            if group.is_some_and(|group| group.indexed_head == name) {
                if self.throttled.has_token(slot, at.min(now)) {
                    self.throttled.set(slot, None);
                }
                self.reindex(slot, now, false);
            }
        }
    }

    /// The messages that became visible since the last advance: when, which, and the slot of the
    /// group.
    fn passed_deadlines(&mut self, now: u64, horizon: Option<u64>) -> Vec<(u64, PackedName, u32)> {
        let group = |name| self.tracked.get(name).map(|it| it.group);
        let passed = self.tracked.released(now);
        let mut passed: Vec<_> = passed
            .filter_map(|(at, name)| Some((at, name, group(name)?)))
            .collect();
        self.tracked.advance_to(now);
        while let Some(front) = self.delayed.front().copied() {
            let due = front.sent_at.saturating_add(self.delay_ms);
            let expired = horizon.is_some_and(|horizon| front.sent_at <= horizon);
            if due > now && !expired {
                break;
            }
            passed.push((due, front.first, front.group));
            self.delayed_messages -= u64::from(front.messages);
            self.delayed.pop_front();
        }
        passed
    }

    fn drop_expired(
        &mut self,
        now: u64,
        horizon: u64,
        budget: &mut usize,
        leases: &mut Vec<(PackedName, Lease)>,
    ) {
        while *budget > 0
            && let Some((_, slot)) = self.oldest.first()
            && self.head_sent_at(slot) <= horizon
        {
            while *budget > 0 && self.head_sent_at(slot) <= horizon {
                leases.extend(self.drop_head(slot, now));
                *budget -= 1;
            }
            self.reindex(slot, now, false);
        }
    }

    /// Log time at which a group's oldest message was sent; `u64::MAX` for a group without messages.
    fn head_sent_at(&self, slot: u32) -> u64 {
        let group = self.group(slot);
        let received = group
            .received
            .front()
            .and_then(|name| self.tracked.get(*name));
        let untouched = group.untouched.front().map(NameRange::sent_at);
        received
            .map(|it| it.sent_at)
            .or(untouched)
            .unwrap_or(u64::MAX)
    }

    /// Drops a group's oldest message, or its oldest range if none was received.
    /// Returns its lease if it is in flight.
    fn drop_head(&mut self, slot: u32, now: u64) -> Option<(PackedName, Lease)> {
        match self.group_mut(slot).received.pop_front() {
            Some(name) => {
                self.transferred.remove(name);
                self.sizes.take(name);
                self.expiries.remove(name);
                Some((name, Lease::of(self.tracked.remove(name)?, None, now)?))
            }
            None => {
                if let Some(range) = self.group(slot).untouched.front() {
                    self.transferred.remove_range(range);
                    self.sizes.take_range(range);
                    self.expiries.remove_range(range);
                }
                self.change_untouched(slot, |group| group.untouched.drop_front());
                None
            }
        }
    }

    /// Sets the delay of all untouched messages, and the message groups that are paused. A change visits every
    /// message group: changing attributes is expensive, so that receives are not.
    pub fn configure(&mut self, delay_ms: u64, paused: &BTreeSet<String>, now: u64) {
        if delay_ms == self.delay_ms && *paused == self.paused {
            return;
        }
        self.paused.clone_from(paused);
        self.delay_ms = delay_ms;
        self.delayed_messages = 0;
        let mut delayed = Vec::new();
        for (slot, group) in (0u32..).zip(self.groups.iter()) {
            for range in group.iter().flat_map(|group| group.untouched.iter()) {
                if range.sent_at().saturating_add(delay_ms) > now {
                    let messages = range.messages() as u32;
                    let (sent_at, first) = (range.sent_at(), range.first());
                    delayed.push(Delayed {
                        sent_at,
                        first,
                        group: slot,
                        messages,
                    });
                }
            }
        }
        delayed.sort_unstable_by_key(|delayed| delayed.first);
        self.delayed = SharedDeque::default();
        delayed.into_iter().for_each(|delayed| self.delay(delayed));
        let heads: Vec<u32> = self.oldest.iter().map(|(_, slot)| slot).collect();
        heads
            .into_iter()
            .for_each(|slot| self.reindex(slot, now, false));
    }

    fn delay(&mut self, delayed: Delayed) {
        self.delayed_messages += u64::from(delayed.messages);
        if let Some(last) = self.delayed.back_mut()
            && (last.sent_at, last.group) == (delayed.sent_at, delayed.group)
        {
            last.messages += delayed.messages;
        } else {
            self.delayed.push_back(delayed);
        }
    }

    /// Messages in flight and delayed at `now`, which may be ahead of the last advance.
    pub fn waiting_at(&self, now: u64) -> (u64, u64) {
        let due = |delayed: &&Delayed| delayed.sent_at.saturating_add(self.delay_ms) <= now;
        let passed = self.delayed.iter().take_while(due);
        let passed: u64 = passed.map(|delayed| u64::from(delayed.messages)).sum();
        let (in_flight, backing_off) = self.tracked.waiting_at(now);
        (in_flight, self.delayed_messages - passed + backing_off)
    }

    /// How many groups were ready at the last advance.
    pub fn ready_groups(&self) -> u64 {
        self.turns.len() as u64
    }

    /// Whether a group is ready at `now`, which may be ahead of the last advance.
    pub fn has_visible(&self, now: u64) -> bool {
        self.turns.len() > 0 || self.became_ready(now).next().is_some()
    }

    /// Those of [`Self::with_passed_deadline`] that are ready.
    fn became_ready(&self, now: u64) -> impl Iterator<Item = u32> {
        self.with_passed_deadline(now)
            .filter(move |slot| self.is_ready(*slot, now) && self.throttled.has_token(*slot, now))
    }

    /// The group of each timeout, delay and token between the last advance and `now`.
    pub fn with_passed_deadline(&self, now: u64) -> impl Iterator<Item = u32> {
        let tracked_group = |(_, name)| self.tracked.get(name).map(|tracked| tracked.group);
        let due = move |delayed: &&Delayed| delayed.sent_at.saturating_add(self.delay_ms) <= now;
        let released = self.tracked.released(now).filter_map(tracked_group);
        let delayed = self.delayed.iter().take_while(due);
        released
            .chain(delayed.map(|delayed| delayed.group))
            .chain(self.throttled.due(now).map(|(_, slot)| slot))
    }

    /// The next log time after `now` at which a message becomes visible by itself.
    pub fn next_deadline(&self, now: u64) -> Option<u64> {
        let due = |delayed: &Delayed| delayed.sent_at.saturating_add(self.delay_ms);
        let next = self.delayed.partition_point(|delayed| due(delayed) <= now);
        let delayed = self.delayed.get(next).map(due);
        delayed
            .into_iter()
            .chain(self.tracked.next_deadline(now))
            .min()
    }

    pub fn messages(&self) -> u64 {
        self.untouched_messages + self.tracked.len() as u64
    }

    /// The stamp of the oldest message.
    pub fn oldest(&self) -> Option<u64> {
        self.oldest.first().map(|(_, slot)| self.head_sent_at(slot))
    }

    pub fn untouched(&self) -> impl Iterator<Item = NameRange> {
        self.groups
            .iter()
            .flatten()
            .flat_map(|group| group.untouched.iter())
    }

    pub fn bytes(&self) -> usize {
        self.ranges * NAME_RANGE_BYTES
            + self.tracked.len() * TRACKED_BYTES
            + self.groups.len() * GROUP_BYTES
            + self.key_bytes
            + self.transferred.bytes()
            + self.sizes.bytes()
            + self.expiries.bytes()
            + self.delayed.len() * size_of::<Delayed>()
            + self.deduplication.bytes()
            + self.attempts.bytes()
            + self.generation_bytes()
    }
}

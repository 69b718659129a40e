//! The messages of a standard queue in one partition.
//!
//! A message is untouched until its first receive, then tracked until it is deleted; one with a delay or
//! a time to live is tracked from the start. When there are both messages that became visible again and
//! untouched ones, receives alternate between the two, beginning with the former, so that neither
//! kind starves the other. Within each kind the oldest message comes first. Messages of message
//! groups that take too much of the consumers come last: see `fair/`.
//!
//! Stamps are log times rounded up to four seconds, so that ranges grow long. Retention therefore
//! ends at most four seconds late and never early.
//!
//! A message that came from another queue is tracked under a new name but keeps its old stamp:
//! `transferred_by_age` finds those whose retention has ended.

mod ages;
mod checkpoint;
mod expiry;
mod limits;
mod receive;
mod waiting;

use std::sync::Arc;

use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;
use crate::messages::expiries::Expiries;
use crate::messages::sizes::Sizes;
use crate::messages::tracked::{STAMP_MS, TRACKED_BYTES, TrackedMessage, TrackedMessages};
use crate::messages::transferred::{Transferred, TransferredMessages};
use crate::messages::untouched::{NAME_RANGE_BYTES, NameRange, UntouchedMessages};
use crate::options::Priority;
use crate::shared::SharedMap;
use crate::slice::dead_lettering::{CarriedOptions, RemovedMessage};
use crate::slice::fair::{FairGroups, NoisyCounts};
use crate::slice::group_rates::GroupRates;
use crate::slice::lease::Lease;

/// Memory of a transferred message's entry in the order by age, which is 7/8 full.
const TRANSFERRED_AGE_BYTES: usize = 16 * 8 / 7;

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct Standard {
    /// The priority of all its messages; a slice has one `Standard` for each priority in use.
    pub priority: Priority,
    pub expiries: Expiries,
    untouched: UntouchedMessages,
    tracked: TrackedMessages,
    transferred: TransferredMessages,
    sizes: Sizes,
    /// Transferred messages by their stamps.
    transferred_by_age: ChunkedMap<(u64, PackedName), ()>,
    /// Whether the next receive takes the other kind of message first.
    swapped: bool,
    /// The message groups, while there are any. `untouched` has only messages without a group.
    fair: Option<Box<FairGroups>>,
    /// The most messages in flight of each group.
    group_cap: Option<u32>,
    pub group_rates: Option<Box<GroupRates>>,
    /// The slots of groups that no message here occupies.
    occupied: SharedMap<Arc<str>, u64>,
    /// Whether the groups take turns.
    is_round_robin: bool,
}

impl Standard {
    /// No messages yet, at the log time `now`.
    pub fn with_priority(priority: Priority, now: u64) -> Self {
        let mut standard = Self {
            priority,
            ..Self::default()
        };
        standard.tracked.advance_to(now);
        standard
    }

    pub fn send(
        &mut self,
        name: PackedName,
        now: u64,
        delay_ms: u64,
        message_group: Option<&str>,
        bytes: u32,
        expires_at: Option<u64>,
    ) {
        self.sizes.add(name, bytes);
        if let Some(at) = expires_at {
            self.expiries.insert(name, at);
        }
        let sent_at = now.next_multiple_of(STAMP_MS);
        let slot = message_group.and_then(|key| self.slot(key, false, now));
        match (slot, &mut self.fair) {
            _ if delay_ms > 0 || expires_at.is_some() => {
                let tracked = TrackedMessage::unread(sent_at, now.saturating_add(delay_ms));
                self.add_tracked(name, in_group(tracked, slot), now);
            }
            (Some(slot), Some(fair)) => fair.push(slot, name, sent_at),
            _ => self.untouched.push(name, sent_at),
        }
    }

    /// The slot of the message group that a new message belongs to; `None` if there is no room for
    /// another group.
    fn slot(&mut self, key: &str, was_limited: bool, now: u64) -> Option<u32> {
        let rates = self.group_rates.as_deref();
        let fair = self.fair.get_or_insert_with(|| {
            let mut fair = Box::new(FairGroups::new(self.tracked.in_flight(), now));
            fair.set_limits(self.group_cap, rates, now);
            fair.set_round_robin(self.is_round_robin);
            fair
        });
        let slot = fair.slot(key, was_limited, rates, now)?;
        if let Some(occupied) = self.occupied.get(key) {
            fair.preset_occupied(slot, *occupied);
        }
        Some(slot)
    }

    /// Adds a dead letter that was removed from another queue at `now`.
    pub fn accept_dead_letter(
        &mut self,
        name: PackedName,
        now: u64,
        left: &RemovedMessage,
        transferred: Transferred,
        source: &Arc<str>,
    ) {
        let tracked = left.tracked.in_no_group().as_dead_letter(now);
        self.accept(name, now, tracked, left, transferred, source);
    }

    fn accept(
        &mut self,
        name: PackedName,
        now: u64,
        tracked: TrackedMessage,
        left: &RemovedMessage,
        transferred: Transferred,
        source: &Arc<str>,
    ) {
        self.sizes.add(name, left.bytes);
        self.transferred.insert(name, transferred, source);
        self.transferred_by_age
            .insert((transferred.stamp, name), ());
        let message_group = left.message_group.as_deref();
        let was_limited = left.options.is_group_limited;
        let slot = message_group.and_then(|key| self.slot(key, was_limited, now));
        self.add_tracked(name, in_group(tracked, slot), now);
    }

    /// Adds a tracked message.
    fn add_tracked(&mut self, name: PackedName, tracked: TrackedMessage, now: u64) {
        self.tracked.insert(name, tracked);
        if let Some(fair) = &mut self.fair {
            fair.add_tracked(name, tracked, self.tracked.wait(tracked), now);
        }
    }

    /// Adds a message that comes back from a dead-letter queue, or is due, as if it had been sent at `now`.
    pub fn accept_as_sent(
        &mut self,
        name: PackedName,
        now: u64,
        delay_ms: u64,
        left: &RemovedMessage,
        transferred: Transferred,
    ) {
        let tracked = TrackedMessage::unread(transferred.stamp, now.saturating_add(delay_ms));
        self.accept(name, now, tracked, left, transferred, &"".into());
    }

    /// See [`crate::slice::Slice::movable`]; ordered by name.
    pub fn movable(&self, before: u64, max: usize, now: u64) -> Vec<PackedName> {
        let older = |name: &PackedName| name.index() < before;
        let tracked = self.tracked.older(before, now).take(max);
        let untouched = self.untouched.names().map(|(name, _)| name);
        let mut names: Vec<PackedName> = untouched.take_while(older).take(max).collect();
        names.extend(tracked);
        names.extend(self.fair.iter().flat_map(|fair| fair.older(before, max)));
        names.sort_unstable();
        names.truncate(max);
        names
    }

    /// The oldest message's name.
    pub fn first_name(&self) -> Option<PackedName> {
        let untouched = self.untouched.front().map(|it| it.first());
        let grouped = self.fair.as_ref().and_then(|fair| fair.oldest_range());
        let grouped = grouped.map(|(_, range)| range.first());
        let tracked = self.tracked.oldest().map(|(name, _)| name);
        [untouched, grouped, tracked].into_iter().flatten().min()
    }

    /// Whether [`Standard::take_out`] can remove a message.
    pub fn can_take_out(&self, name: PackedName) -> bool {
        self.tracked.get(name).is_some()
            || self.untouched.front().is_some_and(|it| it.first() == name)
            || self.fair().is_some_and(|it| it.with_oldest(name).is_some())
    }

    /// Removes a tracked message, or else the oldest untouched one of its message group, or of those
    /// without a group.
    pub fn take_out(&mut self, name: PackedName) -> RemovedMessage {
        let tracked = match (self.tracked.remove(name), &mut self.fair) {
            (Some(tracked), Some(fair)) => {
                fair.take_tracked(name, tracked);
                tracked
            }
            (Some(tracked), None) => tracked,
            (None, fair) => {
                let slot = fair.as_ref().and_then(|fair| fair.with_oldest(name));
                let popped = match (slot, fair) {
                    (Some(slot), Some(fair)) => fair.pop(slot),
                    _ => self.untouched.pop(),
                };
                let (popped, sent_at) = popped.expect("a message that is not tracked is untouched");
                assert!(popped == name, "the oldest message is taken out first");
                in_group(TrackedMessage::unread(sent_at, 0), slot)
            }
        };
        self.finish_removal(name, tracked)
    }

    fn receives_here(&self, name: PackedName, tracked: TrackedMessage) -> u32 {
        let before = self.transferred.get(name).map_or(0, |it| it.receive_count);
        tracked.receive_count.saturating_sub(before)
    }

    /// Removes everything else that is known of a message that was taken out.
    fn finish_removal(&mut self, name: PackedName, tracked: TrackedMessage) -> RemovedMessage {
        let message_group = self.fair.as_mut().and_then(|fair| fair.leave(tracked));
        self.forget(name, tracked, message_group)
    }

    /// Forgets a message that is no longer tracked, untouched or in a group.
    fn forget(
        &mut self,
        name: PackedName,
        tracked: TrackedMessage,
        message_group: Option<Arc<str>>,
    ) -> RemovedMessage {
        self.drop_empty_groups();
        self.expiries.remove(name);
        RemovedMessage {
            name,
            tracked,
            message_group,
            bytes: self.sizes.take(name),
            transferred: self.forget_transfer(name),
            options: CarriedOptions {
                priority: self.priority,
                is_group_limited: self.group_cap.is_some() || self.group_rates.is_some(),
                ..CarriedOptions::default()
            },
        }
    }

    fn forget_transfer(&mut self, name: PackedName) -> Option<Transferred> {
        let transferred = self.transferred.remove(name)?;
        self.transferred_by_age.remove((transferred.stamp, name));
        Some(transferred)
    }

    /// A slice whose messages have no groups keeps no data about groups.
    fn drop_empty_groups(&mut self) {
        if self.fair.as_ref().is_some_and(|fair| fair.is_empty()) {
            self.fair = None;
        }
    }

    pub fn tracked(&self) -> &TrackedMessages {
        &self.tracked
    }

    pub fn transferred(&self) -> &TransferredMessages {
        &self.transferred
    }

    /// Replaces the record of a tracked message.
    pub fn replace(&mut self, name: PackedName, tracked: TrackedMessage, now: u64) {
        let before = self
            .tracked
            .remove(name)
            .expect("only tracked messages are replaced");
        let before = (before, self.tracked.wait(before));
        self.tracked.insert(name, tracked);
        self.expiries.resume(name);
        if let Some(fair) = &mut self.fair {
            fair.replace(name, before, (tracked, self.tracked.wait(tracked)), now);
        }
    }

    /// Removes a tracked message.
    pub fn remove(&mut self, name: PackedName, now: u64) -> Option<RemovedMessage> {
        let tracked = self.tracked.remove(name)?;
        Some(self.forget_tracked(name, tracked, now))
    }

    /// Like [`Standard::remove`] for each; returns their records.
    pub fn remove_all(&mut self, names: &[PackedName], now: u64) -> Vec<Option<TrackedMessage>> {
        let removed = self.tracked.remove_all(names);
        for (name, tracked) in names.iter().zip(&removed) {
            if let Some(tracked) = tracked {
                self.forget_tracked(*name, *tracked, now);
            }
        }
        removed
    }

    /// Forgets a message that was just removed from the tracked ones.
    fn forget_tracked(
        &mut self,
        name: PackedName,
        tracked: TrackedMessage,
        now: u64,
    ) -> RemovedMessage {
        let mut message_group = None;
        if let Some(fair) = &mut self.fair {
            message_group = tracked.fair_group().map(|slot| fair.key(slot));
            fair.remove(name, tracked, self.tracked.wait(tracked), now);
        }
        self.forget(name, tracked, message_group)
    }

    /// Removes an untouched message that was sent with this message group.
    pub fn remove_untouched(
        &mut self,
        name: PackedName,
        message_group: Option<&str>,
    ) -> Option<RemovedMessage> {
        let grouped = message_group.zip(self.fair.as_mut());
        let grouped = grouped.and_then(|(key, fair)| fair.remove_untouched(key, name));
        // There may have been no room for its group.
        let sent_at = grouped.or_else(|| self.untouched.remove(name))?;
        let message_group = message_group.filter(|_| grouped.is_some()).map(Arc::from);
        Some(self.forget(name, TrackedMessage::unread(sent_at, 0), message_group))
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
        let by_age = transferred
            .names()
            .filter_map(|name| Some((transferred.get(name)?.stamp, name)));
        by_age.for_each(|age| {
            self.transferred_by_age.insert(age, ());
        });
        self.transferred = transferred;
    }

    /// Counts passed deadlines and drops messages sent at or before `horizon`, at most `budget`.
    pub fn advance_to(
        &mut self,
        now: u64,
        horizon: Option<u64>,
        budget: &mut usize,
        leases: &mut Vec<(PackedName, Lease)>,
    ) {
        if let Some(fair) = &mut self.fair {
            fair.advance_to(&self.tracked, now);
        }
        self.tracked.advance_to(now);
        if let Some(horizon) = horizon {
            self.drop_expired(now, horizon, budget, leases);
        }
    }

    fn drop_expired(
        &mut self,
        now: u64,
        horizon: u64,
        budget: &mut usize,
        leases: &mut Vec<(PackedName, Lease)>,
    ) {
        while *budget > 0
            && let Some(range) = self.untouched.front()
            && range.sent_at() <= horizon
        {
            self.sizes.take_range(range);
            self.untouched.drop_front();
            *budget -= 1;
        }
        while *budget > 0
            && let Some(fair) = &mut self.fair
            && let Some((slot, range)) = fair.oldest_range()
            && range.sent_at() <= horizon
        {
            self.sizes.take_range(range);
            fair.drop_range(slot);
            self.drop_empty_groups();
            *budget -= 1;
        }
        while *budget > 0
            && let Some((name, tracked)) = self.tracked.oldest()
            && tracked.sent_at <= horizon
        {
            leases.extend(self.drop_tracked(name, now));
            *budget -= 1;
        }
        while *budget > 0
            && let Some(((stamp, name), ())) = self.transferred_by_age.first()
            && stamp <= horizon
        {
            leases.extend(self.drop_tracked(name, now));
            *budget -= 1;
        }
    }

    /// Whether a message outside held groups is visible.
    pub fn has_visible(&self, now: u64) -> bool {
        if let Some(fair) = self.limited_groups() {
            return !self.untouched.is_empty()
                || self.tracked.first_visible(now).is_some()
                || fair.has_receivable(&self.tracked, now);
        }
        let grouped = self.fair.as_ref().is_some_and(|fair| fair.has_untouched());
        !self.untouched.is_empty() || grouped || self.tracked.has_visible(now)
    }

    pub fn messages(&self) -> u64 {
        let grouped = self
            .fair
            .as_ref()
            .map_or(0, |fair| fair.untouched_messages());
        self.untouched.messages() + grouped + self.tracked.len() as u64
    }

    /// The messages of groups that are noisy at `now`.
    pub fn noisy_counts(&self, now: u64) -> NoisyCounts {
        let fair = self.fair.as_ref();
        fair.map_or(NoisyCounts::default(), |fair| {
            fair.noisy_counts(&self.tracked, now)
        })
    }

    /// The stamp of the oldest message.
    pub fn oldest(&self) -> Option<u64> {
        let untouched = self.untouched.front().map(|it| it.sent_at());
        let grouped = self.fair.as_ref().and_then(|fair| fair.oldest_range());
        let grouped = grouped.map(|(_, range)| range.sent_at());
        let tracked = self.tracked.oldest().map(|(_, tracked)| tracked.sent_at);
        let transferred = self
            .transferred_by_age
            .first()
            .map(|((stamp, _), ())| stamp);
        [untouched, grouped, tracked, transferred]
            .into_iter()
            .flatten()
            .min()
    }

    pub fn untouched(&self) -> impl Iterator<Item = NameRange> {
        let grouped = self.fair.iter().flat_map(|fair| fair.untouched());
        self.untouched.iter().chain(grouped)
    }

    /// The message groups, if there are any.
    pub fn fair(&self) -> Option<&FairGroups> {
        self.fair.as_deref()
    }

    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + self.untouched.len() * NAME_RANGE_BYTES
            + self.tracked.len() * TRACKED_BYTES
            + self.transferred.bytes()
            + self.transferred_by_age.len() * TRANSFERRED_AGE_BYTES
            + self.sizes.bytes()
            + self.expiries.bytes()
            + self.fair.as_ref().map_or(0, |fair| fair.bytes())
    }
}

fn in_group(tracked: TrackedMessage, slot: Option<u32>) -> TrackedMessage {
    match slot {
        Some(slot) => tracked.in_fair_group(slot),
        None => tracked,
    }
}

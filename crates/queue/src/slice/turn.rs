//! A slice's side of the delivery turn, which `crate::turn` describes.

use std::sync::Arc;

use super::Slice;
use crate::reply::Reply;
use crate::slice::messages::Messages;
use crate::slice::occupied::OccupiedSlots;
use crate::slice::turn_state::Turn;
use crate::turn::{LimitUsage, TURN_MS, TurnStatus};

/// The most message groups in each list of a page.
const PAGE_GROUPS: usize = 500;
/// The most that a page visits for one list: well under a millisecond of work.
const PAGE_VISITS: usize = 10_000;

/// See [`LimitUsage::group_slots`]. A partition that receives a claim makes none for that group, so two cannot block each other.
const CLAIM: u64 = u32::MAX as u64;

impl Slice {
    fn turn(&self) -> Option<&Turn> {
        self.option_state.as_ref()?.turn.as_ref()
    }

    fn turn_mut(&mut self) -> Option<&mut Turn> {
        self.option_state.as_mut()?.turn.as_mut()
    }

    pub fn takes_turns(&self) -> bool {
        self.turn().is_some()
    }

    /// Whether another partition may be delivering.
    pub(super) fn lacks_turn(&self) -> bool {
        self.turn().is_some_and(|turn| !turn.is_holder)
    }

    /// Whether its messages may need a handover, now or when they are visible.
    pub(super) fn awaits_turn(&self) -> bool {
        let is_limited_elsewhere = self
            .occupied()
            .is_some_and(OccupiedSlots::has_any_elsewhere);
        (self.lacks_turn() || is_limited_elsewhere)
            && self.by_priority().any(|messages| messages.len() > 0)
    }

    /// Ends the turn for a new descriptor, which came with the entry `index`.
    pub fn reset_turn(&mut self, index: u64) {
        let takes_turns = self.descriptor.takes_turns();
        if let Some(state) = &mut self.option_state {
            let delivered_at = state.turn.and_then(|turn| turn.delivered_at);
            state.turn = takes_turns.then(|| {
                let mut turn = Turn {
                    delivered_at,
                    ..Turn::default()
                };
                turn.move_fence(index);
                turn
            });
        }
    }

    /// `now` may be ahead of the last advance.
    pub fn turn_status(&self, now: u64) -> Option<TurnStatus> {
        let (turn, occupied) = (self.turn()?, self.occupied()?);
        let has_visible = !self.descriptor.paused.queue
            && self.by_priority().any(|messages| messages.visible(now) > 0);
        let has_free = has_visible && self.by_priority().any(|messages| messages.has_visible(now));
        let ends_in_ms = match has_visible && turn.served == turn.number {
            true => Some(turn.since.saturating_add(TURN_MS).saturating_sub(now)),
            false => (!has_free).then_some(0),
        };
        Some(TurnStatus {
            fence: turn.fence,
            is_holder: turn.is_holder,
            number: turn.number,
            unserved_ms: turn
                .delivered_at
                .map_or(u64::MAX, |at| now.saturating_sub(at)),
            deliveries: turn.deliveries,
            slots: self.in_flight(now) + occupied.leases(),
            is_ready: has_free,
            is_blocked: has_visible && occupied.has_any_elsewhere() && self.held(now) > 0,
            can_deliver: self.has_candidate(now),
            ends_in_ms,
        })
    }

    /// See [`crate::TurnCommand::Revoke`]. The slice must have been advanced to `now`.
    pub fn revoke_turn(
        &mut self,
        buckets_from: u64,
        after: Option<&Arc<str>>,
        index: u64,
        now: u64,
    ) -> Option<Reply> {
        let turn = self.turn_mut()?;
        turn.is_holder = false;
        turn.move_fence(index);
        let (number, occupied) = (turn.number, self.occupied()?);
        let has_buckets = number >= buckets_from;
        let mut usage = LimitUsage::default();
        if after.is_none() && self.limits().has_cap() {
            usage.slots =
                u32::try_from(self.in_flight(now) + occupied.leases()).unwrap_or(u32::MAX);
        }
        if let Some((bucket, rate)) = self.bucket().filter(|_| has_buckets) {
            usage.missing_ticks = bucket.missing_ticks(rate, now);
        }
        let mut page = Page { after, last: None };
        let from = after.cloned().unwrap_or_default();
        if let Some(cap) = self.limits().max_in_flight_per_group {
            if let Some(fair) = self.messages.fair().filter(|_| self.in_flight(now) > 0) {
                usage.group_slots = page.take(fair.in_flight_from(&from));
            }
            let leases = occupied.leases_by_group.range_from(&from);
            usage
                .group_slots
                .extend(page.take(leases.map(|(key, leases)| (key, *leases))));
            if let Messages::Standard(standard) = &self.messages
                && !self.descriptor.paused.queue
            {
                let claims = occupied
                    .groups_elsewhere
                    .range_from(&from)
                    .map(|(key, slots)| {
                        let is_waiting = (u64::from(cap)..CLAIM).contains(slots)
                            && standard.has_visible_in_group(key);
                        (key, if is_waiting { CLAIM } else { 0 })
                    });
                usage.group_slots.extend(page.take(claims));
            }
        }
        if let Some(rates) = self
            .messages
            .group_rates()
            .filter(|_| has_buckets && self.descriptor.splits_groups())
        {
            usage.group_missing_ticks = page.take(rates.missing_ticks_from(&from, now));
        }
        for list in [&mut usage.group_slots, &mut usage.group_missing_ticks] {
            list.retain(|(key, _)| page.last.as_ref().is_none_or(|last| key <= last));
        }
        Some(Reply::Revoked {
            number,
            usage,
            next: page.last,
        })
    }

    /// Applies a page of [`crate::TurnCommand::Grant`] if it names the fence. The slice must have been advanced to `now`.
    pub fn grant_turn(
        &mut self,
        fence: u64,
        number: Option<u64>,
        index: u64,
        now: u64,
    ) -> Option<Reply> {
        let turn = self.turn_mut().filter(|turn| turn.fence == fence)?;
        turn.move_fence(index);
        turn.is_holder = number.is_some();
        if let Some(number) = number.filter(|number| *number != turn.number) {
            (turn.number, turn.since) = (number, now);
        }
        Some(Reply::Granted { fence: turn.fence })
    }

    /// Forgets the slots that other partitions occupy.
    pub fn clear_usage(&mut self) {
        if let Some((slots, messages)) = self.occupied_mut() {
            slots.clear_elsewhere(messages);
        }
    }

    /// Counts what other partitions use of the limits. The tokens that accrued during the handover are lost.
    pub fn add_usage(&mut self, usage: &LimitUsage, now: u64) {
        if let Some((slots, messages)) = self.occupied_mut() {
            slots.elsewhere = (slots.elsewhere + u64::from(usage.slots)).min(u32::MAX.into());
            for (key, count) in &usage.group_slots {
                slots.add_elsewhere(key, *count, messages);
            }
        }
        if let Some(state) = &mut self.option_state
            && let Some(rate) = state.options.limits.rate
            && usage.missing_ticks > 0
        {
            state
                .bucket
                .get_or_insert_default()
                .drain_to(rate, usage.missing_ticks, now);
        }
        for (key, missing_ticks) in &usage.group_missing_ticks {
            match &mut self.messages {
                Messages::Standard(standard) => standard.drain_bucket(key, *missing_ticks, now),
                Messages::Fifo(fifo) => fifo.drain_bucket(key, *missing_ticks, now),
            }
        }
    }
}

/// A range of message groups, which ends where the first of its lists is full.
struct Page<'a> {
    after: Option<&'a Arc<str>>,
    last: Option<Arc<str>>,
}

impl Page<'_> {
    /// The groups with an amount above zero. `groups` ascend.
    fn take<'a>(
        &mut self,
        groups: impl Iterator<Item = (&'a Arc<str>, u64)>,
    ) -> Vec<(Arc<str>, u64)> {
        let mut list = Vec::new();
        for (visits, (key, amount)) in (1..).zip(groups.filter(|(key, _)| Some(*key) > self.after))
        {
            if amount > 0 {
                list.push((Arc::clone(key), amount));
            }
            if list.len() == PAGE_GROUPS || visits == PAGE_VISITS {
                self.last = self.last.iter().chain([key]).min().cloned();
                break;
            }
        }
        list
    }
}

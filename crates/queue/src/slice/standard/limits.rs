//! The limits of a standard queue's message groups. They outlast the groups, which `fair/held.rs` applies them to.

use std::sync::Arc;

use super::Standard;
use crate::codec::{DecodeError, Reader};
use crate::limits::{LIMITED_GROUPS_MAX, Limit};
use crate::messages::tracked::TrackedMessage;
use crate::slice::fair::{FairGroups, GROUPS_MAX};
use crate::slice::group_rates::GroupRates;

impl Standard {
    /// Sets the limits, and visits every group.
    pub fn set_group_limits(&mut self, cap: Option<u32>, rates: Option<GroupRates>) {
        if let Some(fair) = &mut self.fair {
            fair.set_limits(cap, rates.as_ref(), self.tracked.advanced_to());
        }
        self.group_cap = cap;
        self.group_rates = rates.map(Box::new);
    }

    /// Sets how many slots of a group are occupied by something other than its messages here.
    pub fn set_occupied(&mut self, key: &Arc<str>, slots: u64) {
        match slots {
            0 => self.occupied.remove(key),
            _ => self.occupied.insert(Arc::clone(key), slots),
        };
        if let Some(fair) = &mut self.fair {
            fair.set_occupied(key, slots);
        }
    }

    pub fn clear_occupied(&mut self) {
        for (key, _) in std::mem::take(&mut self.occupied).iter() {
            self.set_occupied(key, 0);
        }
    }

    /// Refunds tokens to the group in a slot.
    pub fn refund_tokens(&mut self, slot: u32, tokens: usize, taken_at: u64, now: u64) {
        if let Some(rates) = &mut self.group_rates
            && let Some(fair) = &mut self.fair
        {
            let key = fair.key(slot);
            rates.refund(&key, tokens, taken_at, now);
            fair.throttle(&key, rates.empty_until(&key, now));
        }
    }

    /// See [`GroupRates::drain_to`].
    pub fn drain_bucket(&mut self, key: &Arc<str>, missing_ticks: u64, now: u64) {
        let Some(rates) = &mut self.group_rates else {
            return;
        };
        let until = rates.drain_to(key, missing_ticks, now);
        if let Some(fair) = &mut self.fair {
            fair.throttle(key, until);
        }
    }

    pub fn set_round_robin(&mut self, is_on: bool) {
        self.is_round_robin = is_on;
        if let Some(fair) = &mut self.fair {
            fair.set_round_robin(is_on);
        }
    }

    pub fn read_round_robin(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.fair
            .as_mut()
            .map_or(Ok(()), |fair| fair.read_round_robin(reader))
    }

    /// The message groups, if there are any and they have a limit.
    pub fn limited_groups(&self) -> Option<&FairGroups> {
        self.fair().filter(|fair| fair.is_limited())
    }

    /// Whether a group with messages is at its cap at `now`, which may be ahead of the last advance.
    pub fn is_group_full(&self, key: &str, now: u64) -> bool {
        let slot = self.limited_groups().and_then(|fair| fair.find_slot(key));
        slot.is_some_and(|slot| self.is_slot_full(slot, now))
    }

    /// Whether a limited group had visible messages at the last advance.
    pub fn has_visible_in_group(&self, key: &str) -> bool {
        self.limited_groups()
            .is_some_and(|fair| fair.has_visible_in(key))
    }

    /// Whether the group of a message is at its cap.
    pub fn is_in_full_group(&self, tracked: TrackedMessage, now: u64) -> bool {
        tracked
            .fair_group()
            .is_some_and(|slot| self.is_slot_full(slot, now))
    }

    fn is_slot_full(&self, slot: u32, now: u64) -> bool {
        self.limited_groups().is_some_and(|fair| {
            fair.at(&self.tracked, now).reached_limit(slot) == Some(Limit::MaxInFlightPerGroup)
        })
    }

    /// Whether messages of a group are rejected, because it is new and there are too many.
    pub fn rejects_group(&self, key: &str) -> bool {
        self.limited_groups()
            .is_some_and(|fair| fair.len() >= LIMITED_GROUPS_MAX && fair.find_slot(key).is_none())
    }

    /// Whether it has as many groups as it tracks without limits, and messages without one.
    pub fn may_have_lost_groups(&self) -> bool {
        self.fair().is_some_and(|fair| fair.len() >= GROUPS_MAX) && !self.untouched.is_empty()
    }

    /// The visible messages that the limits of their groups hold.
    pub fn held_in_groups(&self, now: u64) -> u64 {
        self.limited_groups()
            .map_or(0, |fair| fair.at(&self.tracked, now).held_messages())
    }
}

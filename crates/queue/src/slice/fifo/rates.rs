//! The rate of a FIFO queue's message groups. A group without a token has no turn, like a paused one.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Fifo;
use crate::ids::PackedName;
use crate::slice::group_rates::GroupRates;

impl Fifo {
    /// Sets the rate. It reads every group, but moves only those that get or lose their turn.
    pub fn set_group_rates(&mut self, rates: Option<GroupRates>) {
        let now = self.tracked.advanced_to();
        let throttled = rates
            .as_ref()
            .map(|rates| rates.throttled(now, |key| self.find_slot(key)));
        self.throttled = throttled.unwrap_or_default();
        self.group_rates = rates.map(Box::new);
        let slots: Vec<u32> = self.oldest.iter().map(|(_, slot)| slot).collect();
        for slot in slots {
            let has_token = self.throttled.until(slot).is_none();
            if self.group(slot).turn.is_some() && has_token {
                self.set_allowance(slot, self.allowance_if_ready(slot));
            } else if self.group(slot).turn.is_some() || has_token {
                self.set_allowance(slot, 0);
                self.reindex(slot, now, false);
            }
        }
    }

    /// Log time of a group's next token, if its bucket was empty at the last advance.
    pub(super) fn empty_until(&self, slot: u32) -> Option<u64> {
        let rates = self.group_rates.as_ref()?;
        rates.empty_until(&self.group(slot).key, self.tracked.advanced_to())
    }

    /// Charges a group for its deliveries. The caller has to reindex it.
    pub(super) fn take_tokens(&mut self, slot: u32, deliveries: usize, now: u64) {
        if let Some(rates) = &mut self.group_rates
            && let Some(group) = &self.groups[slot as usize]
            && deliveries > 0
        {
            let until = rates.take(Arc::clone(&group.key), deliveries, now);
            self.throttled.set(slot, until);
        }
    }

    /// Refunds tokens to the group in a slot.
    pub fn refund_tokens(&mut self, slot: u32, tokens: usize, taken_at: u64, now: u64) {
        let key = Arc::clone(&self.group(slot).key);
        if let Some(rates) = &mut self.group_rates {
            rates.refund(&key, tokens, taken_at, now);
            self.throttled.set(slot, rates.empty_until(&key, now));
            self.reindex(slot, now, false);
        }
    }

    /// See [`GroupRates::drain_to`].
    pub fn drain_bucket(&mut self, key: &Arc<str>, missing_ticks: u64, now: u64) {
        let Some(rates) = &mut self.group_rates else {
            return;
        };
        let until = rates.drain_to(key, missing_ticks, now);
        if let Some(slot) = self.find_slot(key) {
            self.throttled.set(slot, until);
            self.reindex(slot, now, false);
        }
    }

    /// The groups that got a token since the last advance: from when each is ready, its oldest message, and its slot.
    pub(super) fn passed_tokens(&self, now: u64) -> impl Iterator<Item = (u64, PackedName, u32)> {
        self.throttled.due(now).map(|(token_at, slot)| {
            let ready_at = token_at.max(self.head_visible_at(slot).unwrap_or(0));
            (ready_at, self.group(slot).indexed_head, slot)
        })
    }

    /// An upper bound for what a ready group may deliver under the rate; 0 without a rate.
    pub(super) fn allowance_if_ready(&self, slot: u32) -> u32 {
        self.group_rates.as_ref().map_or(0, |rates| {
            let messages = u32::try_from(self.group(slot).messages()).unwrap_or(u32::MAX);
            messages.min(rates.rate().burst())
        })
    }

    pub(super) fn set_allowance(&mut self, slot: u32, allowance: u32) {
        let before = self.group(slot).allowance;
        // A write copies the groups that are shared with a checkpoint.
        if allowance != before {
            self.group_mut(slot).allowance = allowance;
            self.allowance = self.allowance + u64::from(allowance) - u64::from(before);
        }
    }

    /// The allowance of all groups at `now`, which may be ahead of the last advance; `None` without a rate.
    pub fn allowance_at(&self, now: u64) -> Option<u64> {
        self.group_rates.as_ref()?;
        let became_ready = self.became_ready(now);
        let slots: BTreeSet<u32> = became_ready
            .filter(|slot| self.group(*slot).turn.is_none())
            .collect();
        let more = slots.into_iter().map(|slot| self.allowance_if_ready(slot));
        Some(self.allowance + more.map(u64::from).sum::<u64>())
    }
}

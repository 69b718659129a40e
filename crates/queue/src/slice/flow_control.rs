//! Applies the caps and rates of a queue to its slice. They are replicated state in log time, so a failover resets nothing.
//!
//! The limits of message groups apply to the default priority only. The two options exclude each other, but messages of other
//! priorities can remain from before. Every query may be ahead of the last advance.

use std::collections::BTreeMap;

use super::Slice;
use crate::ids::PackedName;
use crate::limits::{DeliveryLimits, Limit, Rate};
use crate::messages::tracked::TrackedMessage;
use crate::send_message::SendMessage;
use crate::slice::group_rates::GroupRates;
use crate::slice::messages::Messages;
use crate::slice::token_bucket::TokenBucket;

impl Slice {
    pub fn limits(&self) -> &DeliveryLimits {
        let state = self.option_state.as_ref();
        state.map_or(&DeliveryLimits::NONE, |state| &state.options.limits)
    }

    /// Follows a change of the limits. Buckets keep their tokens, or frequent changes would lift a rate.
    pub(super) fn change_limits(&mut self, before: DeliveryLimits, now: u64) {
        let limits = *self.limits();
        if limits.rate != before.rate
            && let Some(state) = &mut self.option_state
        {
            state.bucket = state
                .bucket
                .and_then(|bucket| bucket.converted(before.rate?, limits.rate?, now));
        }
        let cap = limits.max_in_flight_per_group;
        if limits.rate_per_group != before.rate_per_group {
            let rates = limits
                .rate_per_group
                .map(|rate| match self.messages.group_rates() {
                    Some(rates) => rates.converted(rate, now),
                    None => GroupRates::new(rate),
                });
            self.messages.set_group_limits(cap, rates);
        } else if cap != before.max_in_flight_per_group {
            self.messages
                .set_group_limits(cap, self.messages.group_rates().cloned());
        }
    }

    /// Tells the groups of a standard queue whether their limits are exact.
    pub(super) fn follow_exact_limits(&mut self) {
        let (is_exact, is_per_group) = (self.occupied().is_some(), self.limits().is_per_group());
        if let Messages::Standard(standard) = &mut self.messages {
            if !is_exact {
                standard.clear_occupied();
            }
            standard.set_round_robin(is_exact && is_per_group);
        }
    }

    pub(super) fn bucket(&self) -> Option<(TokenBucket, Rate)> {
        let state = self.option_state.as_ref()?;
        Some((state.bucket.unwrap_or_default(), state.options.limits.rate?))
    }

    fn room_under_cap(&self, now: u64) -> u64 {
        let cap = self.limits().max_in_flight;
        cap.map_or(u64::MAX, |cap| {
            let occupied = self
                .occupied()
                .map_or(0, |slots| slots.elsewhere + slots.leases());
            u64::from(cap).saturating_sub(self.in_flight(now) + occupied)
        })
    }

    fn tokens(&self, now: u64) -> u64 {
        self.bucket()
            .map_or(u64::MAX, |(bucket, rate)| bucket.tokens(rate, now))
    }

    /// How many deliveries the turn, the cap and the rate of the queue allow.
    pub fn allowance(&self, now: u64) -> u64 {
        match self.lacks_turn() {
            true => 0,
            false => self.room_under_cap(now).min(self.tokens(now)),
        }
    }

    /// Charges the queue's rate and the turn for deliveries.
    pub fn take_tokens(&mut self, deliveries: usize, now: u64) {
        let Some(state) = self.option_state.as_mut().filter(|_| deliveries > 0) else {
            return;
        };
        if let Some(turn) = &mut state.turn {
            turn.count_deliveries(deliveries, now);
        }
        if let Some(rate) = state.options.limits.rate {
            state
                .bucket
                .get_or_insert_default()
                .take(rate, deliveries, now);
        }
    }

    /// Refunds the tokens that the queue and its groups spent at `taken_at` on messages that are still here.
    pub fn refund_tokens(
        &mut self,
        returned: &[(PackedName, TrackedMessage)],
        taken_at: u64,
        now: u64,
    ) {
        if let Some(state) = &mut self.option_state
            && let Some(rate) = state.options.limits.rate
            && let Some(bucket) = &mut state.bucket
        {
            bucket.refund(rate, returned.len(), taken_at, now);
        }
        // A refund can give a group its turn. Replicas number their slots differently, so the messages decide the order.
        let mut slots = Vec::new();
        let mut tokens_by_slot: BTreeMap<u32, usize> = BTreeMap::new();
        for (name, tracked) in returned {
            let slot = match self.with(*name) {
                messages if messages.group_rates().is_none() => None,
                Messages::Standard(_) => tracked.fair_group(),
                Messages::Fifo(_) => Some(tracked.group),
            };
            if let Some(slot) = slot {
                slots.push(slot);
                *tokens_by_slot.entry(slot).or_default() += 1;
            }
        }
        for slot in slots {
            let Some(tokens) = tokens_by_slot.remove(&slot) else {
                continue;
            };
            match &mut self.messages {
                Messages::Standard(standard) => standard.refund_tokens(slot, tokens, taken_at, now),
                Messages::Fifo(fifo) => fifo.refund_tokens(slot, tokens, taken_at, now),
            }
        }
    }

    /// The next log time after `now` at which the queue, or a group with messages, has a token again.
    pub(super) fn next_token(&self, now: u64) -> Option<u64> {
        let of_queue = self
            .bucket()
            .and_then(|(bucket, rate)| bucket.empty_until(rate, now));
        let of_groups = self
            .messages
            .throttled()
            .and_then(|groups| groups.next_deadline(now));
        of_queue.into_iter().chain(of_groups).min()
    }

    /// See [`crate::Partition::reached_limit`].
    pub fn reached_limit(&self, message_group: Option<&str>, now: u64) -> Option<Limit> {
        if let Some(key) = message_group {
            if let Messages::Standard(standard) = &self.messages
                && standard.is_group_full(key, now)
            {
                return Some(Limit::MaxInFlightPerGroup);
            }
            if self
                .messages
                .group_rates()
                .is_some_and(|rates| rates.tokens(key, now) == 0)
            {
                return Some(Limit::RatePerGroup);
            }
        }
        // The holder knows better.
        if self.lacks_turn() {
            return None;
        }
        if self.room_under_cap(now) == 0 {
            return Some(Limit::MaxInFlight);
        }
        (self.tokens(now) == 0).then_some(Limit::Rate)
    }

    /// Whether the caps have room for a tracked message that is not in flight.
    pub fn may_hide_again(&self, name: PackedName, now: u64) -> bool {
        let is_group_full = match (self.with(name), self.tracked(name)) {
            (Messages::Standard(standard), Some(tracked)) => {
                standard.is_in_full_group(tracked, now)
            }
            _ => false,
        };
        let is_unknown = self.lacks_turn() && self.limits().has_cap();
        !is_unknown && !is_group_full && self.room_under_cap(now) > 0
    }

    /// Whether limits per group may miss messages: those of other priorities, and those whose group it had no room for.
    pub fn may_have_exempt_messages(&self) -> bool {
        let is_crowded = matches!(&self.messages, Messages::Standard(standard) if standard.may_have_lost_groups());
        self.limits().is_per_group() && (is_crowded || self.by_priority().count() > 1)
    }

    /// Whether a message is rejected, because its group is new and there are too many with a limit.
    pub fn rejects_group_of(&self, message: &SendMessage) -> bool {
        match (&self.messages, &message.message_group) {
            (Messages::Standard(standard), Some(key)) => standard.rejects_group(key),
            _ => false,
        }
    }

    /// See [`crate::Counts::held`].
    pub fn held(&self, now: u64) -> u64 {
        if !self.limits().is_any() {
            return 0;
        }
        let visible: u64 = self
            .by_priority()
            .map(|messages| messages.visible(now))
            .sum();
        let of_groups = match &self.messages {
            Messages::Standard(standard) => visible - standard.held_in_groups(now),
            Messages::Fifo(fifo) => fifo.allowance_at(now).unwrap_or(visible),
        };
        // Waiting for the turn is not being held.
        visible.saturating_sub(
            of_groups
                .min(self.room_under_cap(now))
                .min(self.tokens(now)),
        )
    }

    /// See [`crate::Partition::passed_deadlines`].
    pub fn passed_deadlines(&self, max: usize, now: u64) -> usize {
        let passed = self.by_priority().map(|messages| match messages {
            Messages::Standard(standard) => {
                let tokens = messages
                    .throttled()
                    .map_or(0, |groups| groups.due(now).take(max).count());
                tokens + standard.tracked().released(now).take(max).count()
            }
            Messages::Fifo(fifo) => fifo.with_passed_deadline(now).take(max).count(),
        });
        passed.sum::<usize>().min(max)
    }
}

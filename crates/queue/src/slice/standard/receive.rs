//! Chooses and takes the messages of a receive.

use super::{Standard, in_group};
use crate::batch::ReceiveBudget;
use crate::format::{Feature, FormatLevel};
use crate::ids::PackedName;
use crate::messages::tracked::TrackedMessage;
use crate::slice::dead_lettering::DeadLettering;
use crate::slice::fair::Candidates;

/// A message that has left the order of the visible ones.
struct Taken {
    name: PackedName,
    tracked: TrackedMessage,
    size_bytes: u32,
}

impl Standard {
    /// Hands out messages until `visible_at`; those that were received too often are
    /// removed.
    pub fn receive(
        &mut self,
        level: FormatLevel,
        budget: &mut ReceiveBudget,
        now: u64,
        visible_at: u64,
        dead_lettering: &mut DeadLettering,
    ) -> Vec<(PackedName, TrackedMessage)> {
        let mut taken = Vec::with_capacity(budget.messages_left().min(self.messages() as usize));
        if level.supports(Feature::SqsDeliveryRules)
            && let Some(fair) = &mut self.fair
        {
            fair.unmark_quiet(now);
        }
        while budget.has_room() && dead_lettering.has_room(0) {
            let Some(Taken {
                name,
                tracked,
                size_bytes,
            }) = self.take_next(level, budget, now)
            else {
                break;
            };
            if self.expiries.has_expired(name, now) {
                dead_lettering.expire(self.finish_removal(name, tracked));
            } else if dead_lettering.takes(self.receives_here(name, tracked)) {
                dead_lettering
                    .removed
                    .push(self.finish_removal(name, tracked));
            } else {
                if let Some(fair) = &mut self.fair {
                    if let Some(rates) = &mut self.group_rates
                        && let Some(slot) = tracked.fair_group()
                    {
                        fair.take_token(slot, rates, now);
                    }
                    fair.hand_out(tracked, visible_at > now, now);
                }
                budget.take(size_bytes);
                taken.push((name, tracked));
            }
        }
        // After the loop: with a timeout of zero a message could be taken twice.
        for (name, tracked) in &mut taken {
            *tracked = tracked.received(now, visible_at);
            if let Some(fair) = &mut self.fair {
                fair.place_tracked(*name, *tracked);
            }
        }
        self.tracked.insert_all(&taken);
        taken
    }

    /// The messages that a receive of `max` is likely to choose from.
    pub fn upcoming(&self, max: usize, now: u64) -> Vec<PackedName> {
        let untouched = self.untouched.names().take(max);
        let mut names: Vec<PackedName> = untouched.map(|(name, _)| name).collect();
        if let Some(fair) = &self.fair {
            names.extend(fair.first_untouched(max));
            names.sort_unstable();
            names.truncate(max);
        }
        names.extend(self.tracked.longest_visible(max, now));
        names
    }

    /// Takes the next message, if there is one and the budget admits it.
    fn take_next(
        &mut self,
        level: FormatLevel,
        budget: &mut ReceiveBudget,
        now: u64,
    ) -> Option<Taken> {
        let candidates = self.candidates(now);
        let follows_sqs = level.supports(Feature::SqsDeliveryRules);
        let has_both = candidates.tracked.is_some() && candidates.untouched.is_some();
        // The two kinds alternate. The first release began with an untouched message.
        let is_tracked = if has_both {
            self.swapped != follows_sqs
        } else {
            candidates.tracked.is_some()
        };
        if follows_sqs && !has_both {
            self.swapped = false;
        }
        let name = if is_tracked {
            candidates.tracked?.1
        } else {
            candidates.untouched?.0
        };
        let size_bytes = self.sizes.estimate(name);
        if !budget.admits(size_bytes) {
            return None;
        }
        self.swapped ^= has_both;
        if is_tracked {
            let tracked = self.tracked.remove(name)?;
            if let Some(fair) = &mut self.fair {
                fair.take_tracked(name, tracked);
            }
            return Some(Taken {
                name,
                tracked,
                size_bytes,
            });
        }
        let (_, slot) = candidates.untouched?;
        let (name, sent_at) = match (slot, &mut self.fair) {
            (Some(slot), Some(fair)) => fair.pop(slot)?,
            _ => self.untouched.pop()?,
        };
        let tracked = in_group(TrackedMessage::unread(sent_at, 0), slot);
        Some(Taken {
            name,
            tracked,
            size_bytes,
        })
    }

    /// The next messages to hand out: the oldest of quiet groups and of messages without a group,
    /// or, if there are none, of noisy groups.
    fn candidates(&self, now: u64) -> Candidates {
        let own = Candidates {
            untouched: self.untouched.front().map(|range| (range.first(), None)),
            tracked: self.tracked.first_visible(now),
        };
        let Some(fair) = &self.fair else { return own };
        if let Some(next) = fair.round_robin_candidates(own, now) {
            return next;
        }
        let quiet = own.or_older(fair.quiet_candidates(now));
        match quiet.is_empty() {
            true => fair.noisy_candidates(now),
            false => quiet,
        }
    }
}

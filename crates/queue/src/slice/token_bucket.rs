//! A token bucket as one timestamp: the generic cell rate algorithm.
//!
//! Time is counted in ticks of 1/COUNT ms, in which a token takes a whole number, so nothing is lost to rounding. A bucket
//! is therefore valid only with the rate that it was used with.

use crate::coded::fields;
use crate::limits::Rate;

/// See the module. The default is full.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TokenBucket {
    full_at_tick: u64,
}

impl TokenBucket {
    /// The whole tokens at the log time `now`.
    pub fn tokens(self, rate: Rate, now: u64) -> u64 {
        let missing_ticks = self.missing_ticks(rate, now);
        u64::from(rate.burst()).saturating_sub(missing_ticks.div_ceil(token_ticks(rate)))
    }

    /// How far it is from being full.
    pub fn missing_ticks(self, rate: Rate, now: u64) -> u64 {
        self.full_at_tick.saturating_sub(tick(rate, now))
    }

    /// Takes tokens until it lacks at least so many ticks, or is empty.
    pub fn drain_to(&mut self, rate: Rate, missing_ticks: u64, now: u64) {
        let full_at_tick = tick(rate, now).saturating_add(missing_ticks.min(burst_ticks(rate)));
        self.full_at_tick = self.full_at_tick.max(full_at_tick);
    }

    /// Takes tokens that the bucket has.
    pub fn take(&mut self, rate: Rate, tokens: usize, now: u64) {
        let from = self.full_at_tick.max(tick(rate, now));
        self.full_at_tick = from.saturating_add(tokens as u64 * token_ticks(rate));
    }

    /// Refunds tokens, less what the bucket has gained since they were taken. Without the take, the bucket may have been
    /// full and gained nothing, so a larger refund could exceed the rate.
    pub fn refund(&mut self, rate: Rate, tokens: usize, taken_at: u64, now: u64) {
        let gained_ticks = tick(rate, now.saturating_sub(taken_at));
        let ticks = (tokens as u64 * token_ticks(rate)).saturating_sub(gained_ticks);
        self.full_at_tick -= ticks.min(self.missing_ticks(rate, now));
    }

    /// The bucket for another rate that has the same tokens at `now`, including a part of one. `None` if either is full.
    pub fn converted(self, from: Rate, to: Rate, now: u64) -> Option<Self> {
        let missing_before = self.missing_ticks(from, now);
        let filled_before = burst_ticks(from).saturating_sub(missing_before);
        // The product is below 2^63.
        let filled = filled_before * u64::from(to.seconds()) / u64::from(from.seconds());
        let missing = burst_ticks(to).saturating_sub(filled);
        let full_at_tick = tick(to, now).saturating_add(missing);
        (missing_before > 0 && missing > 0).then_some(Self { full_at_tick })
    }

    /// Log time of the next token, if there is none at `now`.
    pub fn empty_until(self, rate: Rate, now: u64) -> Option<u64> {
        let other_tokens = u64::from(rate.burst() - 1) * token_ticks(rate);
        let token_tick = self.full_at_tick.saturating_sub(other_tokens);
        Some(token_tick.div_ceil(rate.count().into())).filter(|at| *at > now)
    }

    /// Log time from which it is full, and need not be stored.
    pub fn full_at(self, rate: Rate) -> u64 {
        self.full_at_tick.div_ceil(rate.count().into())
    }
}

fn tick(rate: Rate, now: u64) -> u64 {
    now.saturating_mul(rate.count().into())
}

fn token_ticks(rate: Rate) -> u64 {
    u64::from(rate.seconds()) * 1_000
}

fn burst_ticks(rate: Rate) -> u64 {
    u64::from(rate.burst()) * token_ticks(rate)
}

fields! { TokenBucket { full_at_tick } }

#[cfg(test)]
mod tests {
    use super::TokenBucket;
    use crate::command::LATEST_LOG_TIME;
    use crate::limits::Rate;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn an_emptied_bucket_refills_at_exactly_its_rate(
            count in prop_oneof![1..10u64, 1..1_000_000u64, Just(1_000_000)],
            seconds in prop_oneof![1..10u64, Just(86_400)],
            burst in prop_oneof![1..10u64, Just(1_000_000)],
            start in prop_oneof![0..1_000u64, Just(LATEST_LOG_TIME)],
            elapsed_ms in 0..20_000u64,
        ) {
            let rate = Rate::parse(&format!("{count}/{seconds}:{burst}")).unwrap();
            let mut bucket = TokenBucket::default();
            prop_assert_eq!(bucket.tokens(rate, start), burst);
            bucket.take(rate, burst as usize, start);
            let earned = elapsed_ms * count / (seconds * 1_000);
            prop_assert_eq!(bucket.tokens(rate, start + elapsed_ms), earned.min(burst));
            let next_token = bucket.empty_until(rate, start).unwrap();
            for (at, tokens) in [(next_token, 1), (bucket.full_at(rate), burst)] {
                prop_assert!(bucket.tokens(rate, at - 1) < tokens && bucket.tokens(rate, at) >= tokens);
            }
        }
    }
}

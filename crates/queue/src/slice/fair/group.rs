//! One message group of a standard queue, and the processing time of its messages.

use std::sync::Arc;

use super::places::Place;
use crate::ids::PackedName;
use crate::messages::untouched::UntouchedMessages;

/// A group that sent no message for so long is quiet again: 5 minutes on AWS.
const QUIET_AFTER_MS: u64 = 5 * 60 * 1_000;

/// When a tracked message is visible, and its name.
pub(super) type Due = (u64, PackedName);

/// With each such window of log time the earlier processing time counts half.
const WINDOW_MS: u64 = 60_000;

/// More than any slice can reach with its limit of messages in flight. A bound for what is read.
const RECENT_MAX: u64 = 1 << 52;

/// The untouched messages of one message group, and the number of its tracked ones.
#[derive(Debug, Clone)]
pub(super) struct Group {
    pub key: Arc<str>,
    pub untouched: UntouchedMessages,
    /// Tracked messages, including those that are just being handed out.
    pub tracked: u64,
    pub in_flight: u64,
    pub delayed: u64,
    /// Visible messages beyond what its limits allow.
    pub held: u64,
    /// Messages that the current receive has taken with a timeout of zero. They count against the cap until it ends.
    pub taken_visible: u16,
    /// Log time of the last send.
    pub sent_at: u64,
    pub noisy_since: Option<u64>,
    pub processing: Processing,
    /// The keys under which the group is in the orders of [`super::FairGroups`].
    pub index_keys: IndexKeys,
    /// Slots under its cap that none of its messages here occupies.
    pub occupied: u32,
    /// Valid only while the groups take turns.
    pub place: Option<Place>,
}

/// The keys of a group in the orders by which groups are found.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct IndexKeys {
    pub untouched: Option<PackedName>,
    pub tracked: Option<Due>,
    /// Of a noisy group: its messages in flight, and when it is quiet again.
    pub noisy: Option<(u64, u64)>,
    /// Whether it is at its cap or has no token.
    pub is_held: bool,
}

impl IndexKeys {
    /// Its key among the tracked messages that receives take first.
    pub fn quiet_tracked(self) -> Option<Due> {
        self.tracked
            .filter(|_| self.noisy.is_none() && !self.is_held)
    }
}

/// Memory of a group besides its key and its messages: itself in a vector that doubles; 24, 24 and
/// 16 bytes in the maps, two thirds full; 32 for the header of the shared key and rounding; 64 for
/// the first allocation of its ranges.
pub(super) const GROUP_BYTES: usize =
    size_of::<Option<Group>>() * 4 / 3 + (24 + 24 + 16) * 3 / 2 + 32 + 64;

impl Group {
    pub fn new(key: Arc<str>, now: u64) -> Self {
        Self {
            key,
            untouched: UntouchedMessages::default(),
            tracked: 0,
            in_flight: 0,
            delayed: 0,
            held: 0,
            taken_visible: 0,
            sent_at: now,
            noisy_since: None,
            processing: Processing::from(now),
            index_keys: IndexKeys::default(),
            occupied: 0,
            place: None,
        }
    }

    pub fn messages(&self) -> u64 {
        self.untouched.messages() + self.tracked
    }

    /// Messages that are not in flight.
    pub fn backlog(&self) -> u64 {
        self.messages() - self.in_flight
    }

    pub fn visible(&self) -> u64 {
        self.backlog() - self.delayed
    }

    /// The key of a noisy group: its messages in flight, and when it is quiet again.
    pub fn noisy(&self) -> Option<(u64, u64)> {
        let since = self.noisy_since?;
        let until = since.max(self.sent_at).saturating_add(QUIET_AFTER_MS);
        Some((self.in_flight, until))
    }

    /// Whether the group is noisy at `now`, which may be ahead of the last advance.
    pub fn is_noisy(&self, now: u64) -> bool {
        self.noisy().is_some_and(|(_, until)| until > now)
    }
}

/// The time that messages spent in flight, summed up. With each full minute of log time the earlier
/// sum counts half.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Processing {
    /// Milliseconds, summed over messages.
    pub recent_ms: u64,
    /// Log time up to which it is counted.
    pub counted_to: u64,
}

impl Processing {
    pub fn from(now: u64) -> Self {
        Self {
            recent_ms: 0,
            counted_to: now,
        }
    }

    /// Adds the time up to `now` of this number of messages in flight.
    pub fn count_until(&mut self, in_flight: u64, now: u64) {
        loop {
            let end = (self.counted_to / WINDOW_MS + 1) * WINDOW_MS;
            if end > now {
                break;
            }
            let whole = end - self.counted_to;
            let halved = (self.recent_ms + in_flight * whole) / 2;
            // If one more window changes nothing, further ones do not either: skip them.
            let is_steady = halved == self.recent_ms && whole == WINDOW_MS;
            self.counted_to = if is_steady {
                now - now % WINDOW_MS
            } else {
                end
            };
            self.recent_ms = halved;
        }
        self.recent_ms += in_flight * (now - self.counted_to);
        self.counted_to = now;
    }

    /// Milliseconds, summed over messages.
    pub fn recent(self) -> u64 {
        self.recent_ms
    }

    /// Whether the value is possible at the log time `now`.
    pub fn is_possible(self, now: u64) -> bool {
        self.recent_ms < RECENT_MAX && self.counted_to <= now
    }
}

#[cfg(test)]
mod tests {
    use super::{Processing, WINDOW_MS};
    use proptest::prelude::*;

    #[test]
    fn counts_half_after_each_minute() {
        let mut processing = Processing::from(0);
        processing.count_until(3, 1_000);
        assert_eq!(processing.recent(), 3_000);
        processing.count_until(0, WINDOW_MS);
        assert_eq!(processing.recent(), 1_500);
        processing.count_until(0, 3 * WINDOW_MS - 1);
        assert_eq!(processing.recent(), 750);
    }

    #[test]
    fn a_long_time_at_one_level_is_counted_in_few_steps() {
        let mut processing = Processing::from(1);
        processing.count_until(120_000, 1 << 43);
        let steady = 120_000 * WINDOW_MS;
        assert!((steady - 1..2 * steady).contains(&processing.recent()));
        processing.count_until(0, (1 << 43) + (1 << 40));
        assert_eq!(processing.recent(), 0);
    }

    proptest! {
        /// Counting in several steps gives the same result.
        #[test]
        fn is_the_same_in_one_step_and_in_many(
            steps in prop::collection::vec((0..50u64, 0..10 * WINDOW_MS), 1..20),
            cut in 1..5u64,
        ) {
            let (mut one, mut many) = (Processing::from(7), Processing::from(7));
            let mut now = 7;
            for (in_flight, step) in steps {
                for part in 1..=cut {
                    many.count_until(in_flight, now + step * part / cut);
                }
                now += step;
                one.count_until(in_flight, now);
                prop_assert_eq!(one, many);
            }
        }
    }
}

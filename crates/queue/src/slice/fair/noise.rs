//! The messages of noisy groups, for metrics.
//!
//! They can be counted for times ahead of the last advance.

use super::FairGroups;
use crate::messages::tracked::{TrackedMessage, TrackedMessages, Wait};
use crate::messages::untouched::NameRange;

/// The part of noisy groups in a slice's messages.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct NoisyCounts {
    pub groups: u64,
    pub messages: u64,
    pub in_flight: u64,
    pub delayed: u64,
}

impl FairGroups {
    /// Whether a message is of a group that is noisy at `now`.
    pub fn is_noisy(&self, tracked: TrackedMessage, now: u64) -> bool {
        let slot = tracked.fair_group();
        slot.is_some_and(|slot| self.group(slot).is_noisy(now))
    }

    /// Log time at which the oldest untouched message of a group that is quiet at `now` was sent.
    pub fn oldest_quiet_untouched(&self, now: u64) -> Option<u64> {
        let still_marked = self.noisy.iter().map(|(.., slot)| *slot);
        let quiet = still_marked
            .filter(|slot| !self.group(*slot).is_noisy(now))
            .chain(self.quiet_untouched.first().map(|(_, slot)| slot))
            .chain(self.held_untouched.first().map(|(_, slot)| slot));
        let oldest = quiet.filter_map(|slot| self.group(slot).untouched.front());
        oldest.map(NameRange::sent_at).min()
    }

    /// The messages of groups that are noisy at `now`, which may be ahead of the last advance.
    pub fn noisy_counts(&self, tracked: &TrackedMessages, now: u64) -> NoisyCounts {
        let mut counts = NoisyCounts::default();
        let noisy = self.noisy.iter().map(|(.., slot)| self.group(*slot));
        for group in noisy.filter(|group| group.is_noisy(now)) {
            counts.groups += 1;
            counts.messages += group.messages();
            counts.in_flight += group.in_flight;
            counts.delayed += group.delayed;
        }
        if counts.groups > 0 {
            let passed = tracked
                .released(now)
                .filter_map(|(_, name)| tracked.get(name));
            for message in passed.filter(|message| self.is_noisy(*message, now)) {
                match tracked.wait(message) {
                    Wait::InFlight => counts.in_flight -= 1,
                    Wait::Delayed => counts.delayed -= 1,
                    Wait::Receive => (),
                }
            }
        }
        counts
    }
}

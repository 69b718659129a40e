//! Since when messages wait, by CloudWatch's rules: see [`crate::slice::counts::Counts`].

use super::Standard;
use crate::ids::PackedName;
use crate::messages::tracked::{STAMP_MS, TrackedMessage};
use crate::slice::counts::RECEIVES_OF_STUCK;

/// How many of the oldest tracked messages are searched.
const SEARCHED: usize = 1_000;

impl Standard {
    /// Log time since when the oldest message waits.
    pub fn waiting_since(&self) -> Option<u64> {
        let grouped = self.fair.as_ref().and_then(|fair| fair.oldest_range());
        let grouped = grouped.map(|(_, range)| range.sent_at());
        self.oldest_wait(grouped, |_| true)
    }

    /// The same without the messages of groups that are noisy at `now`.
    pub fn quiet_waiting_since(&self, now: u64) -> Option<u64> {
        let Some(fair) = &self.fair else {
            return self.waiting_since();
        };
        let is_quiet = |tracked| !fair.is_noisy(tracked, now);
        self.oldest_wait(fair.oldest_quiet_untouched(now), is_quiet)
    }

    /// `grouped` is the stamp of the oldest untouched message with a message group.
    fn oldest_wait(
        &self,
        grouped: Option<u64>,
        counts: impl Fn(TrackedMessage) -> bool,
    ) -> Option<u64> {
        let untouched = self.untouched.front().map(|it| it.sent_at());
        // Names rise with time, so the first one has waited for longest.
        let tracked = self.tracked.iter().take(SEARCHED).find(|(name, tracked)| {
            counts(*tracked) && self.receives_here(*name, *tracked) < RECEIVES_OF_STUCK
        });
        let tracked = tracked.map(|(name, tracked)| self.tracked_since(name, tracked));
        [untouched, grouped, tracked].into_iter().flatten().min()
    }

    fn tracked_since(&self, name: PackedName, tracked: TrackedMessage) -> u64 {
        match self.transferred.get(name) {
            Some(transferred) if transferred.receive_count > 0 => {
                tracked.became_dead_letter_at().next_multiple_of(STAMP_MS)
            }
            Some(transferred) if transferred.is_expired() => {
                transferred.first_received_at.next_multiple_of(STAMP_MS)
            }
            Some(_) | None => tracked.sent_at,
        }
    }
}

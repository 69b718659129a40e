//! What a leader knows of the clocks of another replica.
//!
//! The other replica's wall clock advances while its response is on the way. A late response, as after a pause of all
//! machines, therefore shows only a range: from the reported time to one round trip later. The age of the other replica's
//! estimate of log time narrows that range.

use std::time::Duration;

use hikyaku_raft::{DatedTime, FollowerClock};

use super::day_offset::DAY_TOLERANCE_MS;
use super::outage::offset_of;
use super::point::{AGREED_US, Point, micros, millis};

/// The clocks of another replica, and the elapsed time when they were read.
#[derive(Clone, Copy)]
pub(super) struct Other {
    /// Kept as it is, not as the difference from our wall clock, which may jump.
    wall_ms: u64,
    /// How much more the wall clock may have shown. It is 0 once a response has been prompt.
    unseen_ms: u64,
    pub(super) estimate: Option<Point>,
    round_trip: Duration,
    pub(super) noted: DatedTime,
    pub(super) at: Duration,
}

impl Other {
    /// Reads a response that arrived at the elapsed time `at`. `log_time` is known only to a replica that leads.
    pub(super) fn heard(
        clock: FollowerClock,
        at: Duration,
        log_time: Option<Point>,
        previous: Option<&Self>,
    ) -> Self {
        let estimate = Point::heard(clock.believed, at);
        let age_ms = estimate.zip(log_time).map(|(estimate, log_time)| {
            log_time.extended_to(at).saturating_sub(estimate.time_us) / 1_000
        });
        let delay_ms = millis(clock.round_trip).min(age_ms.unwrap_or(u64::MAX));
        let earliest_ms = clock.wall_clock_ms;
        let latest_ms = if delay_ms > DAY_TOLERANCE_MS {
            earliest_ms.saturating_add(delay_ms)
        } else {
            earliest_ms
        };
        // The previous reading stands within the range, so that a late response does not look like a clock that was set
        // back. A round trip alone is too wide a range for that: the request may have been late, and the reading fresh.
        let wall_ms = previous
            .filter(|_| age_ms.is_some())
            .map_or(earliest_ms, |previous| previous.wall_ms_at(at))
            .clamp(earliest_ms, latest_ms);
        // The previous reading bounds this one, unless the clock has jumped ahead since.
        let latest_wall_ms = previous
            .map(|previous| previous.latest_wall_ms_at(at))
            .filter(|bound_ms| earliest_ms.saturating_sub(*bound_ms) <= DAY_TOLERANCE_MS)
            .map_or(latest_ms, |bound_ms| bound_ms.clamp(wall_ms, latest_ms));
        Self {
            wall_ms,
            unseen_ms: latest_wall_ms - wall_ms,
            estimate,
            round_trip: clock.round_trip,
            noted: clock.noted,
            at,
        }
    }

    /// Whether the estimate may be so old that it disagrees with a correct one.
    pub(super) fn has_late_estimate(&self) -> bool {
        self.estimate.is_some() && micros(self.round_trip) > AGREED_US
    }

    /// An earlier release reports the note in its volume instead, which is older than its estimate.
    pub(super) fn confirmed_offset_ms(&self) -> Option<i64> {
        let age_us = self
            .estimate?
            .time_us
            .abs_diff(self.noted.time_ms.saturating_mul(1_000));
        (age_us <= AGREED_US).then(|| offset_of(self.noted))?
    }

    pub(super) fn wall_ms_at(&self, now: Duration) -> u64 {
        self.wall_ms
            .saturating_add(millis(now.saturating_sub(self.at)))
    }

    /// Whether the reading may be behind the wall clock, because all responses were late.
    pub(super) fn may_be_behind(&self) -> bool {
        self.unseen_ms > 0
    }

    /// The most that the wall clock can show.
    pub(super) fn latest_wall_ms_at(&self, now: Duration) -> u64 {
        self.wall_ms_at(now).saturating_add(self.unseen_ms)
    }
}

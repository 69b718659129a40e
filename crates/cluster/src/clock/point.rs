//! An estimate of log time, which advances with the elapsed time.

use std::time::Duration;

use hikyaku_queue::LATEST_LOG_TIME;

/// Estimates that differ by less agree: they were heard a little earlier or later. In microseconds.
pub(super) const AGREED_US: u64 = 2_000_000;

/// A log time, and the elapsed time at which it was true.
#[derive(Clone, Copy)]
pub(super) struct Point {
    pub(super) time_us: u64,
    pub(super) at: Duration,
}

impl Point {
    /// `None` for a time that no entry can carry, and for 0, which means that none is known.
    pub(super) fn heard(time_ms: u64, at: Duration) -> Option<Self> {
        let time_us = time_ms.saturating_mul(1_000);
        (1..=LATEST_LOG_TIME)
            .contains(&time_ms)
            .then_some(Self { time_us, at })
    }

    pub(super) fn extended_to(self, now: Duration) -> u64 {
        self.time_us + micros(now.saturating_sub(self.at))
    }
}

/// A duration in whole milliseconds, as messages carry it.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

pub(super) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

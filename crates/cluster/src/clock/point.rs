//! An estimate of log time, which advances with the elapsed time, and the log time on which several estimates agree.

use std::time::Duration;

use hikyaku_queue::LATEST_LOG_TIME;
use hikyaku_raft::BelievedTime;

/// Estimates that differ by less agree: they were heard a little earlier or later. In microseconds.
pub(super) const AGREED_US: u64 = 2_000_000;

/// The term that earlier releases report. Such an estimate may be from the latest term.
const UNKNOWN_TERM: u64 = 0;

/// A log time, and the elapsed time at which it was true.
#[derive(Clone, Copy)]
pub(super) struct Point {
    pub(super) time_us: u64,
    pub(super) at: Duration,
    /// The term of the leader that the log time comes from.
    pub(super) term: u64,
}

impl Point {
    /// `None` for a time that no entry can carry, and for 0, which means that none is known.
    pub(super) fn heard(believed: BelievedTime, at: Duration) -> Option<Self> {
        let BelievedTime { time_ms, term } = believed;
        let time_us = time_ms.saturating_mul(1_000);
        (1..=LATEST_LOG_TIME)
            .contains(&time_ms)
            .then_some(Self { time_us, at, term })
    }

    pub(super) fn extended_to(self, now: Duration) -> u64 {
        self.time_us + micros(now.saturating_sub(self.at))
    }
}

/// The latest log time that agrees with the lower median of the estimates, in microseconds; `None` without estimates.
///
/// A failover can set log time back. A replica that missed the failover is ahead by as much, and would end the timers of
/// the latest leader early. So no estimate counts as later than the best one from the latest term.
pub(super) fn agreed_us(estimates: &[Point], now: Duration) -> Option<u64> {
    let latest_term = estimates.iter().map(|estimate| estimate.term).max()?;
    let limit_us = estimates
        .iter()
        .filter(|estimate| estimate.term == latest_term || estimate.term == UNKNOWN_TERM)
        .map(|estimate| estimate.extended_to(now))
        .max()?;
    let mut times_us: Vec<u64> = estimates
        .iter()
        .map(|estimate| estimate.extended_to(now).min(limit_us))
        .collect();
    times_us.sort_unstable();
    let lower_median_us = times_us[(times_us.len() - 1) / 2];
    let latest_us = lower_median_us.saturating_add(AGREED_US);
    times_us.into_iter().rfind(|time_us| *time_us <= latest_us)
}

/// A duration in whole milliseconds, as messages carry it.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

pub(super) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

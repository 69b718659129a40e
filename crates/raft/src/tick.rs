//! Timer coalescing for periodic work.
//!
//! Most of what an idle node costs is waking up. So periodic tasks run at multiples of their period on the wall clock:
//! those of one node share a wake-up, which also serves the heartbeats and probes of peers with synchronised clocks.
//! The wall clock only sets the phase, so a wrong or jumping one does no harm.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::blocking::has_threads;

/// The time until the next tick of `period`: between a quarter of it and five quarters. A simulation, which must not
/// read the real clock, gets `period` itself.
pub fn until_tick(period: Duration) -> Duration {
    if !has_threads() {
        return period;
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    until_tick_at(now.unwrap_or_default(), period)
}

/// Extends `wait` by less than `period`, so that it ends at a tick. A simulation gets `wait` itself.
pub fn extend_to_tick(wait: Duration, period: Duration) -> Duration {
    if period.is_zero() || !has_threads() {
        return wait;
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    extend_to_tick_at(now.unwrap_or_default(), wait, period)
}

fn extend_to_tick_at(now: Duration, wait: Duration, period: Duration) -> Duration {
    let end_ns = (now + wait).as_nanos().next_multiple_of(period.as_nanos());
    Duration::from_nanos_u128(end_ns - now.as_nanos())
}

fn until_tick_at(now: Duration, period: Duration) -> Duration {
    // Keeps a timer that fires slightly early by the wall clock from firing twice.
    let margin = period / 4;
    let phase = (now + margin).as_nanos().checked_rem(period.as_nanos());
    period + margin - Duration::from_nanos_u128(phase.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_fall_on_multiples_of_the_period_and_keep_their_distance() {
        let period = Duration::from_millis(200);
        for now in (0..2_000).map(Duration::from_millis) {
            let wait = until_tick_at(now, period);
            assert_eq!((now + wait).as_millis() % 200, 0);
            assert!(wait > period / 4 && wait <= period + period / 4, "{now:?}");
        }
        let early = Duration::from_millis(399);
        assert_eq!(until_tick_at(early, period).as_millis(), 201);
        assert_eq!(until_tick_at(early, Duration::ZERO), Duration::ZERO);
    }

    #[test]
    fn an_extended_wait_ends_at_the_next_tick() {
        let wait = Duration::from_secs(20);
        let period = Duration::from_millis(100);
        for now in (0..300).map(Duration::from_millis) {
            let extended = extend_to_tick_at(now, wait, period);
            assert_eq!((now + extended).as_millis() % 100, 0);
            assert!((wait..wait + period).contains(&extended), "{now:?}");
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_simulation_keeps_its_own_time() {
        let period = Duration::from_secs(1);
        assert_eq!(until_tick(period), period);
    }
}

//! The observed response times of a peer, to which timeouts adapt.
//!
//! A fixed timeout turns a slow cluster into an unavailable one: it closes connections and deposes leaders that still work,
//! and replacing them takes more round trips of the same length.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// How long a round trip counts.
const WINDOW: Duration = Duration::from_secs(20);

/// So many slow round trips in the window are accidents, such as a pause that has ended.
const OUTLIERS: usize = 3;

/// Bounds the estimate, and with it the duration of a failover.
const ESTIMATE_MAX: Duration = Duration::from_secs(2);

/// Bounds the timeout of a stream.
const TIMEOUT_MAX: Duration = Duration::from_secs(8);

/// A raised timeout halves in this time.
const HALF_LIFE: Duration = Duration::from_secs(5);

/// The recent round trips of one stream's probes. Clones share them.
#[derive(Clone, Default)]
pub struct Latency(Arc<Mutex<Observed>>);

#[derive(Default)]
struct Observed {
    /// With the time of their response, oldest first.
    round_trips: VecDeque<(Instant, Duration)>,
    /// When the timeout was last raised, and to what.
    raised: Option<(Instant, Duration)>,
}

impl Latency {
    /// Records the response to a probe.
    pub fn record(&self, round_trip: Duration) {
        self.raise_timeout(4 * round_trip);
        let mut observed = self.recent();
        observed.round_trips.push_back((Instant::now(), round_trip));
    }

    /// Whether a probe got its response at `since` or later.
    pub fn has_responded_since(&self, since: Instant) -> bool {
        let latest = self.recent().round_trips.back().copied();
        latest.is_some_and(|(responded, _)| responded >= since)
    }

    /// A round trip to reckon with: the latest one, or the slowest apart from outliers. It includes the scheduling delays
    /// of both processes.
    pub fn estimate(&self) -> Duration {
        let observed = self.recent();
        let mut times: Vec<Duration> = observed.round_trips.iter().map(|(_, time)| *time).collect();
        let latest = times.last().copied();
        times.sort_unstable();
        let recurring = times.into_iter().nth_back(OUTLIERS);
        latest.max(recurring).unwrap_or_default().min(ESTIMATE_MAX)
    }

    /// How long the stream waits for the peer.
    pub fn timeout(&self, minimum: Duration) -> Duration {
        let raised = self.recent().raised;
        raised.map_or(minimum, |(since, timeout)| {
            let halvings = since.elapsed().div_duration_f64(HALF_LIFE);
            minimum.max(timeout.mul_f64((-halvings).exp2()))
        })
    }

    /// Raises the timeout of the stream for a while.
    pub fn raise_timeout(&self, timeout: Duration) {
        let timeout = self.timeout(timeout).min(TIMEOUT_MAX);
        self.recent().raised = Some((Instant::now(), timeout));
    }

    fn recent(&self) -> MutexGuard<'_, Observed> {
        // Each field is valid by itself.
        let mut observed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let round_trips = &mut observed.round_trips;
        let expired = round_trips.partition_point(|(responded, _)| now - *responded > WINDOW);
        round_trips.drain(..expired);
        observed
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_estimate_follows_recurring_delays_and_ignores_accidents() {
        for (round_trips_ms, estimate_ms) in [
            (&[1, 1, 700][..], 700),
            (&[1, 5_000, 900, 2], 2),
            (&[400, 1, 300, 500, 1, 600, 1], 300),
            (&[7_000], 2_000),
        ] {
            let latency = Latency::default();
            for round_trip_ms in round_trips_ms {
                latency.record(Duration::from_millis(*round_trip_ms));
            }
            assert_eq!(latency.estimate().as_millis(), estimate_ms);
            advance(2 * WINDOW).await;
            assert_eq!(latency.estimate(), Duration::ZERO);
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_raised_timeout_is_bounded_and_decays() {
        let (latency, minimum) = (Latency::default(), Duration::from_secs(1));
        latency.record(Duration::from_secs(60));
        for expected_s in [8, 4, 2, 1, 1] {
            latency.record(Duration::from_millis(1));
            assert_eq!(latency.timeout(minimum), Duration::from_secs(expected_s));
            advance(HALF_LIFE).await;
        }
    }
}

//! The observed round trip to each peer, from which the deadlines between nodes derive.
//!
//! A fixed timeout turns a slow cluster into an unavailable one: it closes connections and deposes leaders that still work,
//! and replacing them takes more round trips of the same length.

use std::collections::VecDeque;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_tasks::Mutex;
use tokio::time::Instant;

/// How long a round trip counts.
const WINDOW: Duration = Duration::from_secs(20);

/// So many slow round trips in the window are accidents, such as a pause that has ended.
const OUTLIERS: usize = 3;

/// A link has recovered when all its round trips have been quick for this long.
const RECOVERY: Duration = Duration::from_secs(3);

/// Bounds the estimate, and with it the duration of a failover.
const ESTIMATE_MAX: Duration = Duration::from_secs(2);

/// A request on a new connection takes three round trips: TCP, TLS and the request itself. One more is the margin.
const ROUND_TRIPS_PER_REQUEST: u32 = 4;

/// The recent round trips to one peer. Clones share them.
#[derive(Clone, Default)]
pub struct Latency(Arc<Mutex<Observed>>);

#[derive(Default)]
struct Observed {
    /// With the time of their response, oldest first.
    round_trips: VecDeque<(Instant, Duration)>,
    /// As of the latest round trip.
    estimate: Duration,
    alive_at: Option<Instant>,
}

impl Latency {
    /// Records the response to a probe.
    pub fn record(&self, round_trip: Duration) {
        let mut observed = self.lock();
        observed.add(round_trip);
        observed.alive_at = Some(Instant::now());
    }

    /// Records a step in opening a connection. It only raises the estimate: a kernel or proxy may respond for the peer.
    pub fn record_lower_bound(&self, round_trip: Duration) {
        if round_trip > self.estimate() {
            self.lock().add(round_trip);
        }
    }

    /// Records that the peer's process has completed a handshake.
    pub fn record_sign_of_life(&self) {
        self.lock().alive_at = Some(Instant::now());
    }

    /// Whether the peer responded to a probe or completed a handshake at `since` or later.
    pub fn has_responded_since(&self, since: Instant) -> bool {
        self.lock().alive_at >= Some(since)
    }

    /// A round trip to reckon with: the latest one, or the slowest apart from outliers until the link has recovered. It
    /// includes the scheduling delays of both processes.
    pub fn estimate(&self) -> Duration {
        let observed = self.lock();
        match observed.round_trips.back() {
            Some((responded, _)) if responded.elapsed() <= WINDOW => observed.estimate,
            Some(_) | None => Duration::ZERO,
        }
    }

    /// The deadline of a request that may take `limit` on a fast link.
    pub fn extend(&self, limit: Duration) -> Duration {
        limit.saturating_add(ROUND_TRIPS_PER_REQUEST * self.estimate())
    }

    fn lock(&self) -> MutexGuard<'_, Observed> {
        // Each field is valid by itself.
        self.0.lock()
    }
}

impl Observed {
    fn add(&mut self, round_trip: Duration) {
        let now = Instant::now();
        self.round_trips
            .retain(|(responded, _)| now - *responded <= WINDOW);
        self.round_trips.push_back((now, round_trip));
        let within = |window| {
            let samples = self.round_trips.iter();
            samples
                .filter_map(move |(responded, time)| (now - *responded <= window).then_some(*time))
        };
        let mut times: Vec<Duration> = within(WINDOW).collect();
        times.sort_unstable();
        let recurring = times.into_iter().nth_back(OUTLIERS);
        let ongoing = recurring.min(within(RECOVERY).max()).unwrap_or_default();
        self.estimate = round_trip.max(ongoing).min(ESTIMATE_MAX);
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
    async fn the_estimate_falls_once_the_link_has_recovered_and_returns_with_the_delays() {
        let latency = Latency::default();
        let round_trips_ms = [800, 800, 800, 800, 1, 1, 1, 1, 800, 1];
        let estimates_ms = [800, 800, 800, 800, 800, 800, 800, 1, 800, 800];
        for (round_trip_ms, estimate_ms) in round_trips_ms.into_iter().zip(estimates_ms) {
            latency.record(Duration::from_millis(round_trip_ms));
            assert_eq!(latency.estimate().as_millis(), estimate_ms);
            advance(Duration::from_secs(1)).await;
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn an_accepted_connection_neither_lowers_the_estimate_nor_shows_that_the_peer_runs() {
        let (latency, began) = (Latency::default(), Instant::now());
        latency.record_lower_bound(Duration::from_millis(500));
        latency.record_lower_bound(Duration::ZERO);
        assert_eq!(latency.extend(Duration::from_secs(1)).as_secs(), 3);
        assert!(!latency.has_responded_since(began));
        latency.record_sign_of_life();
        assert!(latency.has_responded_since(began));
    }
}

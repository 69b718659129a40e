//! Limits the bytes of an append stream that are in the network.
//!
//! Heartbeats have a connection of their own, but share the queues of a slow link with entries. So no more is in
//! flight than the link recently delivered within a round trip and [`QUEUE_DELAY`]. Probes serve as receipts: the
//! transport of every release responds to them at once, so a slow disk does not shrink the window.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The delay that entries may add to a link: half of the default heartbeat interval.
const QUEUE_DELAY: Duration = Duration::from_millis(100);

/// A receipt is requested after this many bytes, which is rare for small messages.
const RECEIPT_BYTES: usize = 64 << 10;

/// The smallest window.
const WINDOW_BYTES_MIN: usize = 2 * RECEIPT_BYTES;

/// The window of one connection.
pub struct SendWindow {
    /// The shortest seen.
    round_trip: Duration,
    in_flight_bytes: usize,
    /// Bytes sent since the last request for a receipt.
    uncovered_bytes: usize,
    awaited: VecDeque<Receipt>,
    /// When recent receipts arrived, and for how many bytes.
    delivered: VecDeque<(Instant, usize)>,
    delivered_bytes: usize,
}

struct Receipt {
    probe: u64,
    bytes: usize,
    requested_at: Instant,
}

impl SendWindow {
    /// For a stream that took `opening` to open, which is at least two round trips.
    pub fn new(opening: Duration) -> Self {
        Self {
            round_trip: opening / 2,
            in_flight_bytes: 0,
            uncovered_bytes: 0,
            awaited: VecDeque::new(),
            delivered: VecDeque::new(),
            delivered_bytes: 0,
        }
    }

    /// Whether a message may be sent now. One always may, however large.
    pub fn admits(&self, bytes: usize) -> bool {
        self.awaited.is_empty() || self.in_flight_bytes + bytes <= self.size()
    }

    /// Whether a message of this size should take no more requests, so that several fit into the window.
    pub fn closes_message(&self, bytes: usize) -> bool {
        bytes >= self.size() / 2
    }

    fn size(&self) -> usize {
        self.delivered_bytes.max(WINDOW_BYTES_MIN)
    }

    /// Counts a message. Returns whether it has to carry `probe`.
    pub fn send(&mut self, bytes: usize, probe: u64) -> bool {
        self.in_flight_bytes += bytes;
        self.uncovered_bytes += bytes;
        if self.uncovered_bytes < RECEIPT_BYTES {
            return false;
        }
        let (bytes, requested_at) = (std::mem::take(&mut self.uncovered_bytes), Instant::now());
        self.awaited.push_back(Receipt {
            probe,
            bytes,
            requested_at,
        });
        self.expire(requested_at);
        true
    }

    /// Records the response to a probe. Returns whether it was a receipt.
    pub fn confirm(&mut self, probe: u64, now: Instant) -> bool {
        let Some(receipt) = self.awaited.front().filter(|it| it.probe == probe) else {
            return false;
        };
        self.round_trip = self.round_trip.min(now - receipt.requested_at);
        self.in_flight_bytes -= receipt.bytes;
        self.delivered_bytes += receipt.bytes;
        self.delivered.push_back((now, receipt.bytes));
        self.awaited.pop_front();
        self.expire(now);
        true
    }

    fn expire(&mut self, now: Instant) {
        while let Some((at, bytes)) = self.delivered.front()
            && now - *at > self.round_trip + QUEUE_DELAY
        {
            self.delivered_bytes -= bytes;
            self.delivered.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn grows_on_a_fast_link_with_a_long_round_trip_and_shrinks_when_idle() {
        let round_trip = Duration::from_millis(150);
        let mut window = SendWindow::new(2 * round_trip);
        let mut sent = Vec::new();
        for idle_s in [0, 0, 0, 0, 0, 0, 0, 1] {
            tokio::time::advance(Duration::from_secs(idle_s)).await;
            let mut probes = 0;
            while window.admits(1 << 20) {
                probes += 1;
                assert!(window.send(1 << 20, probes));
            }
            tokio::time::advance(round_trip).await;
            assert!((1..=probes).all(|probe| window.confirm(probe, Instant::now())));
            sent.push(probes);
        }
        assert_eq!(sent, [1, 1, 2, 3, 5, 8, 13, 1]);
    }
}

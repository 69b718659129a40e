//! Looks up the latency estimates of peers.

use std::time::Duration;

use super::latency::Latency;
use super::peers::Peers;

impl Peers {
    /// The round trips to `node`; none if it is not a known peer.
    pub(crate) fn latency(&self, node: u64) -> Latency {
        let route = self.route(node);
        route.map(|route| route.latency.clone()).unwrap_or_default()
    }

    /// How long a small flush takes on `node`; `None` unless the response to the last direct probe had that time.
    pub fn flush_time(&self, node: u64) -> Option<Duration> {
        let route = self.route(node).ok()?;
        let flush_us = route.state().report.as_ref()?.flush_us?;
        Some(Duration::from_micros(flush_us))
    }

    /// The round trips to the slowest peer.
    pub(crate) fn highest_latency(&self) -> Latency {
        let latencies = self.nodes().into_iter().map(|node| self.latency(node));
        latencies.max_by_key(Latency::estimate).unwrap_or_default()
    }
}

//! Looks up the latency estimates of peers.

use super::latency::Latency;
use super::peers::Peers;

impl Peers {
    /// The round trips to `node`; none if it is not a known peer.
    pub(crate) fn latency(&self, node: u64) -> Latency {
        let route = self.route(node);
        route.map(|route| route.latency.clone()).unwrap_or_default()
    }

    /// The round trips to the slowest peer.
    pub(crate) fn highest_latency(&self) -> Latency {
        let latencies = self.nodes().into_iter().map(|node| self.latency(node));
        latencies.max_by_key(Latency::estimate).unwrap_or_default()
    }
}

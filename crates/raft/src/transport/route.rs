//! How one peer is reached, and what the probes in `reachability` have learned about it.

use std::collections::VecDeque;
use std::sync::MutexGuard;
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_tasks::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::latency::Latency;
use super::net::BoxedStream;

/// An unused reverse connection is closed after this time, since it may have broken silently.
pub const OFFER_LIFETIME: Duration = Duration::from_secs(10);

/// Unused reverse connections per peer.
pub const OFFERS_MAX: usize = 4;

/// How long a probe from a peer shows that it can connect to this node: two probe rounds.
const PROBE_VALIDITY: Duration = Duration::from_secs(3);

/// How connections to a peer are opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Route {
    /// To its address.
    #[default]
    Direct,
    /// Over a connection that the peer has opened to this node.
    Reverse,
    /// Through this other node.
    Relay(u64),
}

/// The route to one peer.
#[derive(Default)]
pub struct PeerRoute {
    pub latency: Latency,
    current: watch::Sender<Route>,
    state: Mutex<RouteState>,
    offered: Notify,
}

/// What is known of the connectivity with one peer.
#[derive(Default)]
pub struct RouteState {
    /// The last direct probe failed.
    pub unreachable: bool,
    /// The response to the last direct probe; `None` after a failure, and from an earlier release.
    pub report: Option<wire::ProbeResponse>,
    /// A connection was attempted since the last probe, so the next one tests a new connection too.
    pub dialed: bool,
    /// The peer's process that last probed this node directly, and when.
    prober: Option<(u64, Instant)>,
    /// Unused reverse connections of that process, oldest first.
    offers: VecDeque<(Instant, BoxedStream)>,
}

impl PeerRoute {
    pub fn current(&self) -> Route {
        *self.current.borrow()
    }

    /// Returns whether the route changed.
    pub fn set(&self, route: Route) -> bool {
        self.current
            .send_if_modified(|current| std::mem::replace(current, route) != route)
    }

    /// Completes once `route` is no longer the current one.
    pub fn replaced(&self, route: Route) -> impl Future<Output = ()> + Send + use<> {
        let mut current = self.current.subscribe();
        async move {
            if current.wait_for(|current| *current != route).await.is_err() {
                // The peer was removed, which ends its streams by itself.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Keeps a reverse connection until it is needed.
    pub fn add_offer(&self, stream: BoxedStream) {
        let mut state = self.state();
        if state.offers.len() == OFFERS_MAX {
            state.offers.pop_front();
        }
        state.offers.push_back((Instant::now(), stream));
        self.offered.notify_one();
    }

    /// Waits for a reverse connection. The caller bounds the wait.
    pub async fn take_offer(&self) -> BoxedStream {
        loop {
            let newest = self.state().offers.pop_back();
            match newest {
                Some((_, stream)) => return stream,
                None => self.offered.notified().await,
            }
        }
    }

    pub fn state(&self) -> MutexGuard<'_, RouteState> {
        // Each field is valid by itself.
        self.state.lock()
    }
}

impl RouteState {
    /// The peer's process that currently connects to this node.
    pub fn prober(&self) -> Option<u64> {
        let (process, at) = self.prober?;
        (at.elapsed() < PROBE_VALIDITY).then_some(process)
    }

    /// Records a direct probe. A second process of the same node is ignored while the first keeps probing: it may run on
    /// a copy of the volume.
    pub fn probed_by(&mut self, process: u64) {
        self.close_stale_offers();
        if self.prober().is_none_or(|current| current == process) {
            self.prober = Some((process, Instant::now()));
        }
    }

    pub fn close_stale_offers(&mut self) {
        let is_alive = self.prober().is_some();
        self.offers
            .retain(|(at, _)| is_alive && at.elapsed() < OFFER_LIFETIME);
    }

    /// How this node reaches the peer without a third one. Only these routes are relayed, so relays form no loops.
    pub fn last_hop(&self) -> Option<Route> {
        if self.unreachable {
            self.prober().map(|_| Route::Reverse)
        } else {
            Some(Route::Direct)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_second_process_replaces_the_first_and_its_offers_only_after_it_falls_silent() {
        let route = PeerRoute::default();
        route.state().probed_by(1);
        for _ in 0..2 * OFFERS_MAX {
            route.add_offer(BoxedStream::new(tokio::io::empty()));
        }
        route.state().probed_by(2);
        assert_eq!(route.state().prober(), Some(1));
        assert_eq!(route.state().offers.len(), OFFERS_MAX);
        tokio::time::advance(PROBE_VALIDITY).await;
        route.state().probed_by(2);
        assert_eq!(route.state().prober(), Some(2));
        assert!(route.state().offers.is_empty());
    }
}

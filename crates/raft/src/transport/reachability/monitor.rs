//! Probes every node and selects the route to it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::reachability_client::ReachabilityClient;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Code;

use crate::tick::until_tick;
use crate::transport::connection::PeerChannel;
use crate::transport::net::endpoint;
use crate::transport::peers::Peers;
use crate::transport::route::{OFFERS_MAX, PeerRoute, Route};

/// The time between two rounds of probes.
const INTERVAL: Duration = Duration::from_secs(1);

/// Deadline of a probe on a fast link, including its connection. The same for all routes, so a stalled node fails on all of them.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A tunnel is left after this many consecutive rounds in which it was unnecessary or useless.
const ROUNDS_TO_LEAVE: u32 = 3;

/// Relays tried in one round.
const RELAYS_PER_ROUND: usize = 2;

/// The pause after a reverse connection that failed or expired.
const OFFER_PAUSE: Duration = Duration::from_millis(200);

impl Peers {
    /// Routes around broken links until the future is dropped. Without it all connections are direct.
    pub fn maintain_routes(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut nodes = BTreeSet::new();
            let mut monitors = FuturesUnordered::new();
            loop {
                for node in self.nodes() {
                    if nodes.insert(node) {
                        monitors.push(self.monitor(node));
                    }
                }
                tokio::select! {
                    Some(removed) = monitors.next() => { nodes.remove(&removed); }
                    () = sleep(until_tick(INTERVAL)) => {}
                }
            }
        })
    }

    /// The nodes that this process reaches only through another node.
    pub fn relayed_nodes(&self) -> Vec<u64> {
        self.nodes_where(|peer| matches!(peer.current(), Route::Relay(_)))
    }

    /// The nodes that reach this one only over connections that it opens for them.
    pub fn reverse_connected_nodes(&self) -> Vec<u64> {
        self.nodes_where(|peer| {
            peer.state()
                .report
                .as_ref()
                .is_some_and(|it| it.uses_reverse)
        })
    }

    /// Describes each peer to which a connection has just failed because of a certificate.
    pub fn certificate_mismatches(&self) -> Vec<String> {
        self.net().certificate_mismatches()
    }

    pub(super) fn nodes_where(&self, matches: impl Fn(&PeerRoute) -> bool) -> Vec<u64> {
        let mut nodes = self.nodes();
        nodes.retain(|node| self.route(*node).is_ok_and(|peer| matches(&peer)));
        nodes
    }

    /// Returns `node` when it is removed.
    async fn monitor(&self, node: u64) -> u64 {
        let removal = self.removal(node);
        let Ok(peer) = self.route(node) else {
            return node;
        };
        let monitor = Monitor {
            peers: self.clone(),
            node,
            peer,
            wants_reverse: watch::Sender::default(),
        };
        let offers = join_all((0..OFFERS_MAX).map(|_| monitor.offer_while_wanted()));
        tokio::select! {
            () = removal => {}
            () = monitor.select_routes() => {}
            _ = offers => {}
        }
        node
    }
}

/// Watches the connectivity with one node.
struct Monitor {
    peers: Peers,
    node: u64,
    peer: Arc<PeerRoute>,
    wants_reverse: watch::Sender<bool>,
}

/// A connection for probes over one route.
struct Probe {
    route: Route,
    client: ReachabilityClient<PeerChannel>,
    /// The last response; `None` from an earlier release.
    report: Option<wire::ProbeResponse>,
    is_connected: bool,
}

impl Monitor {
    async fn select_routes(&self) {
        let (mut direct, mut tunnel) = (None, None);
        let mut rounds_unneeded = 0;
        for round in 0..=usize::MAX {
            let next_round = Instant::now() + until_tick(INTERVAL);
            self.peer.state().close_stale_offers();
            // A firewall may block new connections and let established ones continue.
            if std::mem::take(&mut self.peer.state().dialed) {
                (direct, tunnel) = (None, None);
            }
            let tunnels = self.tunnels_to_probe(tunnel.take(), round);
            let tunnels = join_all(tunnels.into_iter().map(|probe| probe.run(&self.peer)));
            let started = Instant::now();
            let timed = async { (self.probe_direct(direct).await, started.elapsed()) };
            let (working, direct_time);
            ((direct, direct_time), working) = tokio::join!(timed, tunnels);
            tunnel = working.into_iter().flatten().next();
            // A restarting node may refuse the direct probe, and be up in time for that of a tunnel.
            let was_refused = direct.is_none() && direct_time < PROBE_TIMEOUT;
            if was_refused && tunnel.is_some() && self.peer.current() == Route::Direct {
                direct = self.probe_direct(None).await;
            }
            match (&direct, &tunnel) {
                (None, Some(tunnel)) => {
                    rounds_unneeded = 0;
                    self.select(tunnel.route);
                }
                (Some(_), None) => self.select(Route::Direct),
                (Some(_), Some(_)) | (None, None) => {
                    rounds_unneeded = ROUNDS_TO_LEAVE.min(rounds_unneeded + 1);
                    if rounds_unneeded == ROUNDS_TO_LEAVE {
                        self.select(Route::Direct);
                    }
                }
            }
            sleep_until(next_round).await;
        }
    }

    fn select(&self, route: Route) {
        if self.peer.set(route) {
            let node = format_args!("{:016x}", self.node);
            tracing::info!(
                node,
                route = format_args!("{route:016x?}"),
                "route to peer changed"
            );
        }
    }

    async fn probe_direct(&self, open: Option<Probe>) -> Option<Probe> {
        let probe = open.unwrap_or_else(|| self.probe(Route::Direct));
        let mut probe = probe.run(&self.peer).await;
        let report = probe.as_mut().and_then(|probe| probe.report.take());
        let wanted = report.as_ref().is_some_and(|it| it.wants_reverse);
        self.wants_reverse
            .send_if_modified(|it| std::mem::replace(it, wanted) != wanted);
        let mut state = self.peer.state();
        state.unreachable = probe.is_none();
        state.report = report;
        probe
    }

    /// In order of preference. A reverse connection comes first, because it depends on no third node.
    fn tunnels_to_probe(&self, open: Option<Probe>, round: usize) -> Vec<Probe> {
        let current = self.peer.current();
        let last_hop = self.peer.state().last_hop();
        let mut probes = Vec::new();
        if last_hop == Some(Route::Reverse) && current != Route::Reverse {
            probes.push(self.probe(Route::Reverse));
        }
        if let Some(open) = open.filter(|open| open.route == current) {
            probes.push(open);
            return probes;
        }
        if current != Route::Direct {
            probes.push(self.probe(current));
        }
        if last_hop != Some(Route::Direct) {
            let relays = self.relays(round).into_iter().map(Route::Relay);
            let others = relays
                .filter(|route| *route != current)
                .take(RELAYS_PER_ROUND);
            probes.extend(others.map(|route| self.probe(route)));
        }
        probes
    }

    /// The nodes that offer to relay. The order differs between processes and rounds, to spread the load.
    fn relays(&self, round: usize) -> Vec<u64> {
        let offers = |report: &wire::ProbeResponse| report.relays_to.contains(&self.node);
        let mut relays = self
            .peers
            .nodes_where(|peer| peer.state().report.as_ref().is_some_and(offers));
        let turn = round.wrapping_add(self.peers.identity().node() as usize);
        let first = turn.checked_rem(relays.len()).unwrap_or(0);
        relays.rotate_left(first);
        relays
    }

    fn probe(&self, route: Route) -> Probe {
        let (peers, node) = (self.peers.clone(), self.node);
        let connector = tower::service_fn(move |_| {
            let peers = peers.clone();
            async move { peers.dial_over(node, route).await.map(TokioIo::new) }
        });
        let channel = endpoint().connect_with_connector_lazy(connector);
        let client = ReachabilityClient::new(self.peers.with_head(node, channel));
        Probe {
            route,
            client,
            report: None,
            is_connected: false,
        }
    }

    async fn offer_while_wanted(&self) {
        let mut wanted = self.wants_reverse.subscribe();
        while wanted.wait_for(|wanted| *wanted).await.is_ok() {
            // When the link fails, the offer may be broken without notice.
            let offered = tokio::select! {
                offered = self.peers.offer_reverse(self.node) => offered,
                _ = wanted.wait_for(|wanted| !*wanted) => Ok(()),
            };
            if let Err(error) = offered {
                tracing::debug!(node = format_args!("{:016x}", self.node), %error, "reverse connection not used");
                sleep(OFFER_PAUSE).await;
            }
        }
    }
}

impl Probe {
    /// Returns the connection if the node responded over it.
    async fn run(mut self, peer: &PeerRoute) -> Option<Self> {
        let (began, limit) = (Instant::now(), peer.latency.extend(PROBE_TIMEOUT));
        let direct = self.route == Route::Direct;
        let call = self.client.probe(wire::ProbeRequest { direct });
        self.report = match timeout(limit, call).await.ok()? {
            Ok(response) => Some(response.into_inner()),
            Err(status) if status.code() == Code::Unimplemented => None,
            Err(_) => return None,
        };
        if std::mem::replace(&mut self.is_connected, true) && self.route == peer.current() {
            peer.latency.record(began.elapsed());
        }
        Some(self)
    }
}

//! A network in memory whose links lose, delay and break what they carry, as the test sets it.
//!
//! Each connection of [`Wires::used_by`] goes through a relay. What a relay drops is gone for that connection and all
//! that follows on it: there is no retransmission, as after a power cut or in a partition.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt};
use hikyaku_raft::{BoxedStream, Net};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;

const PIPE_BYTES: usize = 64 << 10;

/// From one node to another.
type Link = (u64, u64);

/// What happens to what one node sends to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LinkState {
    /// It arrives.
    #[default]
    Up,
    /// It arrives later.
    Slow(Duration),
    /// It is dropped without an error.
    Drops,
}

/// All listeners and links. Faults of links apply only to the connections of [`Wires::used_by`].
#[derive(Clone, Default)]
pub struct Wires {
    hub: Arc<Mutex<Hub>>,
    /// The node or router that connects.
    user: Option<u64>,
}

#[derive(Default)]
struct Hub {
    listeners: BTreeMap<String, mpsc::Sender<BoxedStream>>,
    closed_ports: BTreeSet<String>,
    /// By sender and receiver.
    states: BTreeMap<Link, LinkState>,
    carried: BTreeMap<Link, u64>,
    packets: u64,
    /// The link breaks when it has carried so many bytes more.
    breaks_after: BTreeMap<Link, u64>,
    /// The open connections, by the nodes that opened and accepted them.
    relays: Vec<(Link, AbortHandle)>,
    /// The links on which new connections are refused.
    refused: BTreeSet<Link>,
    blocked: watch::Sender<BTreeSet<Link>>,
}

/// The peer address of a node.
pub fn address(node: u64) -> String {
    format!("node-{node}:1")
}

fn node_at(address: &str) -> Option<u64> {
    let node = address.strip_prefix("node-")?.strip_suffix(":1")?;
    node.parse().ok()
}

impl Wires {
    /// The same network, for one node or router.
    pub fn used_by(&self, node: u64) -> Self {
        Self {
            user: Some(node),
            ..self.clone()
        }
    }

    /// From now on, both ways between two nodes.
    pub fn between(&self, one: u64, other: u64, state: LinkState) {
        self.one_way(one, other, state);
        self.one_way(other, one, state);
    }

    /// The same for one direction.
    pub fn one_way(&self, from: u64, to: u64, state: LinkState) {
        self.hub().states.insert((from, to), state);
    }

    /// Connections that `from` has opened or opens to `address` fall silent, and never close.
    pub fn block(&self, from: u64, address: &str) {
        let link = (from, node_at(address).expect("the address of a node"));
        self.hub()
            .blocked
            .send_if_modified(|links| links.insert(link));
    }

    /// New connections work again.
    pub fn unblock_all(&self) {
        self.hub().blocked.send_modify(BTreeSet::clear);
    }

    /// Bytes that `from` has sent to `to` and that arrived.
    pub fn carried(&self, from: u64, to: u64) -> u64 {
        self.hub().carried.get(&(from, to)).copied().unwrap_or(0)
    }

    /// The packets that all links have carried. A packet has what was written since the last one, up to 16 KiB.
    pub fn packets(&self) -> u64 {
        self.hub().packets
    }

    /// Breaks the connection over which `from` sends the byte that comes after so many others, once.
    pub fn break_after(&self, from: u64, to: u64, bytes: u64) {
        self.hub().breaks_after.insert((from, to), bytes);
    }

    /// Closes the listener of `node`; open connections go on.
    pub fn unplug(&self, node: u64) {
        self.hub().listeners.remove(&address(node));
    }

    /// Refuses new connections to `node`, even while it listens.
    pub fn close_port(&self, node: u64) {
        self.hub().closed_ports.insert(address(node));
    }

    /// Accepts them again.
    pub fn open_port(&self, node: u64) {
        self.hub().closed_ports.remove(&address(node));
    }

    /// Closes the connections that `from` has opened to `to`.
    pub fn reset(&self, from: u64, to: u64) {
        let hub = self.hub();
        let relays = hub.relays.iter().filter(|(link, _)| *link == (from, to));
        relays.for_each(|(_, relay)| relay.abort());
    }

    /// The same, and refuses new ones.
    pub fn reject(&self, from: u64, to: u64) {
        self.hub().refused.insert((from, to));
        self.reset(from, to);
    }

    fn hub(&self) -> MutexGuard<'_, Hub> {
        self.hub.lock().expect("no panic happens under this lock")
    }

    fn state(&self, link: Link) -> LinkState {
        self.hub().states.get(&link).copied().unwrap_or_default()
    }

    /// Notes what arrives; false when the link breaks here.
    fn carry(&self, link: Link, bytes: u64) -> bool {
        let mut hub = self.hub();
        *hub.carried.entry(link).or_default() += bytes;
        hub.packets += 1;
        match hub.breaks_after.get_mut(&link) {
            Some(left) if *left <= bytes => {
                hub.breaks_after.remove(&link);
                false
            }
            Some(left) => {
                *left -= bytes;
                true
            }
            None => true,
        }
    }

    /// A pipe to the listener at `address`.
    async fn dial(&self, address: &str) -> io::Result<DuplexStream> {
        let listener = self.hub().listeners.get(address).cloned();
        let listener = listener.filter(|_| !self.hub().closed_ports.contains(address));
        let (near, far) = tokio::io::duplex(PIPE_BYTES);
        let accepted = listener
            .ok_or_else(refused)?
            .send(BoxedStream::new(far))
            .await;
        accepted.map(|()| near).map_err(|_| refused())
    }

    /// Both ends of the relay close when either direction has ended.
    async fn relay(self, link: Link, client: DuplexStream, server: DuplexStream) {
        let (from_client, to_client) = tokio::io::split(client);
        let (from_server, to_server) = tokio::io::split(server);
        // Outlives the `select!`, so that a blocked connection stays open.
        let forwarding = pin!(async {
            tokio::select! {
                () = self.forward(link, from_client, to_server) => {}
                () = self.forward((link.1, link.0), from_server, to_client) => {}
            }
        });
        let mut blocked = self.hub().blocked.subscribe();
        tokio::select! {
            biased;
            _ = blocked.wait_for(|links| links.contains(&link)) => {}
            () = forwarding => return,
        }
        std::future::pending().await
    }

    async fn forward(
        &self,
        link: Link,
        mut from: ReadHalf<DuplexStream>,
        mut to: WriteHalf<DuplexStream>,
    ) {
        let mut piece = vec![0; 16 << 10];
        let mut swallowed = false;
        while let Ok(length @ 1..) = from.read(&mut piece).await {
            match self.state(link) {
                LinkState::Up => {}
                LinkState::Slow(delay) => tokio::time::sleep(delay).await,
                LinkState::Drops => swallowed = true,
            }
            if swallowed {
                continue;
            }
            if !self.carry(link, length as u64) || to.write_all(&piece[..length]).await.is_err() {
                return;
            }
        }
    }
}

fn refused() -> io::Error {
    io::ErrorKind::ConnectionRefused.into()
}

impl Net for Wires {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        let wires = self.clone();
        Box::pin(async move {
            let Some(user) = wires.user else {
                return wires.dial(&address).await.map(BoxedStream::new);
            };
            let link = (user, node_at(&address).ok_or_else(refused)?);
            if wires.hub().refused.contains(&link) {
                return Err(refused());
            }
            if wires.state(link) == LinkState::Drops {
                return std::future::pending().await;
            }
            let server = wires.dial(&address).await?;
            let (near, client) = tokio::io::duplex(PIPE_BYTES);
            let relay = tokio::spawn(wires.clone().relay(link, client, server));
            let mut hub = wires.hub();
            hub.relays.retain(|(_, relay)| !relay.is_finished());
            hub.relays.push((link, relay.abort_handle()));
            Ok(BoxedStream::new(near))
        })
    }

    /// Reverse connections need [`Wires::used_by`], so that in other tests an unplugged node stays unreachable.
    fn secure_inbound(&self, stream: BoxedStream) -> BoxFuture<'static, io::Result<BoxedStream>> {
        let accepted = self.user.map(|_| stream);
        Box::pin(async { accepted.ok_or_else(refused) })
    }

    fn listen(
        &self,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
        let (sender, receiver) = mpsc::channel(16);
        self.hub().listeners.insert(address, sender);
        let incoming = futures_util::stream::unfold(receiver, |mut receiver| async move {
            let stream = receiver.recv().await?;
            Some((Ok(stream), receiver))
        });
        Box::pin(async move { Ok(incoming.boxed()) })
    }
}

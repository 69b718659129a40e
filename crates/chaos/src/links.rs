//! The links between the nodes of a cluster, each of which can be slowed, or cut in either direction.
//!
//! Every node advertises the address of a proxy here, so that all that others say to it, and all
//! that it answers, passes through. A cut link is silent as a network is: bytes wait, without an error.
//! Which node opened a connection is looked up only once a link is cut or slow.

mod openers;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OnceCell, mpsc, watch};
use tokio::task::JoinSet;

use openers::{Accepted, Openers};

/// What passes a proxy in one piece.
const PIECE_BYTES: usize = 64 * 1024;

/// How many pieces may be in transit in one direction of a connection.
const PIECES_IN_TRANSIT: usize = 256;

/// The links of one cluster. They end with this value.
#[derive(Debug)]
pub struct Links {
    state: watch::Sender<State>,
    proxies: JoinSet<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The processes of the nodes.
    pids: Vec<Option<u32>>,
    /// Where the first node's bytes do not reach the second.
    cuts: BTreeSet<(usize, usize)>,
    /// The latency that is added to each direction of a node's connections.
    delays: BTreeMap<usize, Duration>,
    has_delayed: AtomicBool,
    openers: Arc<Openers>,
}

/// Bytes in transit.
struct Piece {
    bytes: Vec<u8>,
    /// When a slow link delivers them.
    due: Option<Instant>,
}

/// A connection through the proxy of `node`.
struct Proxied {
    accepted: Accepted,
    node: usize,
    /// `None` for a process that is no node, and so has no links.
    opener: OnceCell<Option<usize>>,
    state: watch::Receiver<State>,
}

impl Links {
    /// Proxies on these listeners, each for the node that listens on the address beside it.
    pub fn open(proxies: Vec<(TcpListener, SocketAddr)>) -> Self {
        let state = State {
            pids: vec![None; proxies.len()],
            ..State::default()
        };
        let state = watch::Sender::new(state);
        let mut tasks = JoinSet::new();
        for (node, (listener, target)) in proxies.into_iter().enumerate() {
            tasks.spawn(serve(listener, node, target, state.clone()));
        }
        Self {
            state,
            proxies: tasks,
        }
    }

    /// How many nodes they join.
    pub fn nodes(&self) -> usize {
        self.proxies.len()
    }

    /// Names the process that is the node from now on.
    pub fn run_by(&self, node: usize, pid: u32) {
        self.state.send_modify(|state| state.pids[node] = Some(pid));
    }

    /// Nothing that the node sends arrives.
    pub fn mute(&self, node: usize) {
        let others = (0..self.nodes()).filter(|other| *other != node);
        let cuts = others.map(|other| (node, other));
        self.state.send_modify(|state| state.cuts.extend(cuts));
    }

    /// Nothing that is sent to the node arrives.
    pub fn deafen(&self, node: usize) {
        let others = (0..self.nodes()).filter(|other| *other != node);
        let cuts = others.map(|other| (other, node));
        self.state.send_modify(|state| state.cuts.extend(cuts));
    }

    /// Delays all traffic from and to the node, including that of routers.
    pub fn delay(&self, node: usize, delay: Duration) {
        self.state.send_modify(|state| {
            state.delays.insert(node, delay);
        });
    }

    /// Whether any traffic was delayed since the links were last healed.
    pub fn has_delayed(&self) -> bool {
        self.state.borrow().has_delayed.load(Ordering::Relaxed)
    }

    /// All links are whole again.
    pub fn heal(&self) {
        self.state.send_modify(|state| {
            state.cuts.clear();
            state.delays.clear();
            *state.has_delayed.get_mut() = false;
        });
    }
}

async fn serve(
    listener: TcpListener,
    node: usize,
    target: SocketAddr,
    state: watch::Sender<State>,
) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                if let Ok((stream, from)) = accepted {
                    let state = state.subscribe();
                    connections.spawn(async move {
                        let accepted = Accepted { from, to: stream.local_addr()?, at: Instant::now() };
                        let proxied = Proxied { accepted, node, opener: OnceCell::new(), state };
                        // A connection that cannot be joined is closed, as by a dead node.
                        proxied.join(stream, target).await
                    });
                }
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

impl Proxied {
    async fn join(&self, stream: TcpStream, target: SocketAddr) -> io::Result<()> {
        let onward = TcpStream::connect(target).await?;
        stream.set_nodelay(true)?;
        onward.set_nodelay(true)?;
        let (near_read, near_write) = stream.into_split();
        let (far_read, far_write) = onward.into_split();
        tokio::select! {
            ended = self.pump(near_read, far_write, |opener| (opener, self.node)) => ended,
            ended = self.pump(far_read, near_write, |opener| (self.node, opener)) => ended,
        }
    }

    /// Carries bytes in one direction while its link is whole. Ends with the connection.
    async fn pump(
        &self,
        source: OwnedReadHalf,
        mut sink: OwnedWriteHalf,
        link: impl Fn(usize) -> (usize, usize),
    ) -> io::Result<()> {
        // Reading continues while a piece waits, so that delays do not add up.
        let (transit, mut arrivals) = mpsc::channel::<Piece>(PIECES_IN_TRANSIT);
        let deliver = async {
            while let Some(piece) = arrivals.recv().await {
                if let Some(due) = piece.due {
                    tokio::time::sleep_until(due.into()).await;
                }
                sink.write_all(&piece.bytes).await?;
            }
            io::Result::Ok(())
        };
        // A read error must not overtake the pieces in transit.
        let read = async { Ok(self.read(source, transit, link).await) };
        tokio::try_join!(read, deliver)?.0
    }

    async fn read(
        &self,
        mut source: OwnedReadHalf,
        transit: mpsc::Sender<Piece>,
        link: impl Fn(usize) -> (usize, usize),
    ) -> io::Result<()> {
        let mut state = self.state.clone();
        let mut piece = vec![0; PIECE_BYTES];
        loop {
            let read = source.read(&mut piece).await?;
            let has_cuts = !state.borrow().cuts.is_empty();
            if has_cuts && let Some(opener) = self.opener().await {
                let whole = state.wait_for(|state| !state.cuts.contains(&link(opener)));
                whole.await.map_err(io::Error::other)?;
            }
            if read == 0 {
                return Ok(());
            }
            let (bytes, due) = (piece[..read].to_vec(), self.due().await);
            transit
                .send(Piece { bytes, due })
                .await
                .map_err(io::Error::other)?;
        }
    }

    /// When bytes that are read now arrive, if either end of the connection is slow.
    async fn due(&self) -> Option<Instant> {
        if self.state.borrow().delays.is_empty() {
            return None;
        }
        let now = Instant::now();
        let ends = self.opener().await.into_iter().chain([self.node]);
        let state = self.state.borrow();
        let delay = ends.filter_map(|node| state.delays.get(&node)).max()?;
        state.has_delayed.store(true, Ordering::Relaxed);
        Some(now + *delay)
    }

    async fn opener(&self) -> Option<usize> {
        let (openers, pids) = {
            let state = self.state.borrow();
            (Arc::clone(&state.openers), state.pids.clone())
        };
        *self
            .opener
            .get_or_init(|| openers.find(self.accepted, pids))
            .await
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    /// Two ends that this process holds, joined by a proxy, cut and joined again.
    #[tokio::test(crate = "seeded")]
    async fn a_cut_link_is_silent_and_a_healed_one_delivers() -> io::Result<()> {
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let (proxy, node, other) = (bind().await?, bind().await?, bind().await?);
        let (front, behind) = (proxy.local_addr()?, node.local_addr()?);
        let unused = other.local_addr()?;
        let links = Links::open(vec![(proxy, behind), (other, unused)]);
        links.run_by(1, std::process::id());

        let mut near = TcpStream::connect(front).await?;
        let (mut far, _) = node.accept().await?;
        let mut byte = [0];
        near.write_all(b"a").await?;
        far.read_exact(&mut byte).await?;
        assert_eq!(&byte, b"a");

        links.mute(0);
        near.write_all(b"b").await?;
        far.read_exact(&mut byte).await?;
        assert_eq!(&byte, b"b", "only the other direction is cut");
        far.write_all(b"c").await?;
        let silent = Duration::from_millis(200);
        let heard = tokio::time::timeout(silent, near.read_exact(&mut byte)).await;
        assert!(heard.is_err(), "the link is cut");
        links.heal();
        near.read_exact(&mut byte).await?;
        assert_eq!(&byte, b"c");
        Ok(())
    }

    #[tokio::test(crate = "seeded")]
    async fn a_slow_link_delivers_late_and_in_order_before_it_closes() -> io::Result<()> {
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let (proxy, node) = (bind().await?, bind().await?);
        let front = proxy.local_addr()?;
        let links = Links::open(vec![(proxy, node.local_addr()?)]);
        let mut near = TcpStream::connect(front).await?;
        let (mut far, _) = node.accept().await?;

        let (began, delay) = (Instant::now(), Duration::from_millis(200));
        links.delay(0, delay);
        assert!(!links.has_delayed());
        near.write_all(b"slow").await?;
        while !links.has_delayed() {
            assert!(
                began.elapsed() < Duration::from_mins(1),
                "nothing is delayed"
            );
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        links.heal();
        near.write_all(b", fast").await?;
        drop(near);

        let mut received = String::new();
        far.read_to_string(&mut received).await?;
        assert_eq!(received, "slow, fast");
        assert!(began.elapsed() >= delay);
        assert!(!links.has_delayed());
        Ok(())
    }
}

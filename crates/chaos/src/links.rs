//! The links between the nodes of a cluster, each of which can be cut in either direction.
//!
//! Every node advertises the address of a proxy here, so that all that others say to it, and all
//! that it answers, passes through. A cut link is silent as a network is: bytes wait, without an error.
//! Which node opened a connection is looked up only once a link is cut.

mod openers;

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OnceCell, watch};
use tokio::task::JoinSet;

use openers::{Accepted, Openers};

/// What passes a proxy in one piece.
const PIECE_BYTES: usize = 64 * 1024;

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
    openers: Arc<Openers>,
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

    /// All links are whole again.
    pub fn heal(&self) {
        self.state.send_modify(|state| state.cuts.clear());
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
        mut source: OwnedReadHalf,
        mut sink: OwnedWriteHalf,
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
            sink.write_all(&piece[..read]).await?;
        }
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
    #[tokio::test]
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
        let silent = std::time::Duration::from_millis(200);
        let heard = tokio::time::timeout(silent, near.read_exact(&mut byte)).await;
        assert!(heard.is_err(), "the link is cut");
        links.heal();
        near.read_exact(&mut byte).await?;
        assert_eq!(&byte, b"c");
        Ok(())
    }
}

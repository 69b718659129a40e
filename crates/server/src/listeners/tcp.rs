//! TCP connections between nodes.

use super::resettable::Connections;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use hikyaku_gateway::bind_tcp;
use hikyaku_raft::{BoxedStream, Net};
use hikyaku_tasks::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::task::spawn_blocking;

/// The pause after a failed accept, so that a lack of file descriptors does not cause a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// How often the log repeats that the name of a peer does not resolve.
const LOOKUP_REMINDER: Duration = Duration::from_secs(30);

/// When the failed lookup of each address was last logged.
static LOGGED_LOOKUPS: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

/// The peer connections of this process.
static CONNECTIONS: Connections = Connections::new();

/// Closes all peer connections, and returns their number.
pub fn close_peer_connections() -> usize {
    CONNECTIONS.close_all()
}

/// The TCP of the operating system.
pub struct Tcp;

impl Net for Tcp {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        Box::pin(async move {
            let stream = hikyaku_net::tcp::connect_any(resolve(address).await?).await?;
            Ok(BoxedStream::new(CONNECTIONS.add(stream)))
        })
    }

    fn listen(
        &self,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
        Box::pin(async move {
            let listener = bind_tcp(address.parse().map_err(io::Error::other)?)?;
            let incoming = stream::unfold(listener, |listener| async move {
                Some((Ok(accept(&listener).await), listener))
            });
            Ok(incoming.boxed())
        })
    }
}

/// The lookup logs its own failure, because a silent DNS server outlasts the time limit of every caller.
async fn resolve(address: String) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    spawn_blocking(move || {
        let found = address.to_socket_addrs().map(Iterator::collect);
        found.inspect_err(|error| log_failed_lookup(&address, error))
    })
    .await?
}

fn log_failed_lookup(address: &str, error: &io::Error) {
    let mut logged = LOGGED_LOOKUPS.lock();
    logged.retain(|_, at| at.elapsed() < LOOKUP_REMINDER);
    if !logged.contains_key(address) {
        logged.insert(address.to_owned(), Instant::now());
        tracing::warn!(address, %error, "cannot resolve the name of a peer");
    }
}

async fn accept(listener: &TcpListener) -> BoxedStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                if let Err(error) = stream.set_nodelay(true) {
                    tracing::debug!(%error, "failed to set TCP_NODELAY on a peer connection");
                }
                return BoxedStream::new(CONNECTIONS.add(stream));
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a peer connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

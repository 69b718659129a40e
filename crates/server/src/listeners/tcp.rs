//! TCP connections between nodes.

use super::resettable::Connections;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use hikyaku_gateway::bind_tcp;
use hikyaku_raft::{BoxedStream, Net};
use std::io;
use std::time::Duration;
use tokio::net::TcpListener;

/// The pause after a failed accept, so that a lack of file descriptors does not cause a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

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
            let stream = hikyaku_net::tcp::connect(address).await?;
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

//! Both ends of a tunnel: a connection that opens like a plain stream, with one more field in its head, and then carries
//! the bytes of another connection.

use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::timeout;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use crate::transport::identity::Sender;
use crate::transport::net::{BoxedStream, CONNECT_TIMEOUT};
use crate::transport::peers::Peers;
use crate::transport::plain;
use crate::transport::route::{OFFER_LIFETIME, OFFERS_MAX, PeerRoute};

/// The head field. Its value is [`REVERSE`], or the target's node id in hexadecimal.
const TUNNEL_KEY: &str = "hikyaku-tunnel";
const REVERSE: &str = "reverse";

/// The buffer for each direction of a relayed connection.
const BUFFER_BYTES: usize = 16 << 10;

/// A relayed connection is closed when one direction stalls this long. Live ones exchange keep-alives far more often.
const STALL_LIMIT: Duration = Duration::from_secs(60);

/// What the opener of a tunnel wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TunnelRequest {
    /// To be connected to this node.
    RelayTo(u64),
    /// To accept a connection from the receiver.
    Reverse,
}

/// A tunnel that this node has agreed to.
pub enum Tunnel {
    Relay(BoxedStream, OwnedSemaphorePermit),
    Reverse(Arc<PeerRoute>),
}

impl TunnelRequest {
    fn write(self, head: &mut MetadataMap) {
        let value = match self {
            Self::RelayTo(node) => format!("{node:016x}"),
            Self::Reverse => REVERSE.to_owned(),
        };
        head.insert(TUNNEL_KEY, value.parse().expect("the value is ASCII"));
    }

    fn read(head: &MetadataMap) -> Result<Option<Self>, Status> {
        let Some(value) = head.get(TUNNEL_KEY) else {
            return Ok(None);
        };
        match value.to_str().unwrap_or_default() {
            REVERSE => Ok(Some(Self::Reverse)),
            text => match u64::from_str_radix(text, 16) {
                Ok(node) => Ok(Some(Self::RelayTo(node))),
                Err(_) => Err(Status::invalid_argument(format!(
                    "{TUNNEL_KEY} {value:?} is not a node id"
                ))),
            },
        }
    }
}

impl Tunnel {
    /// Prepares the tunnel that an admitted opening asks for; `None` if it is that of an ordinary stream.
    pub async fn accept(peers: &Peers, opening: &Request<()>) -> Result<Option<Self>, Status> {
        let tunnel = match TunnelRequest::read(opening.metadata())? {
            None => return Ok(None),
            Some(TunnelRequest::RelayTo(node)) => Self::relay(peers, node).await,
            Some(TunnelRequest::Reverse) => Self::reverse(peers, opening.extensions().get()),
        };
        tunnel
            .map(Some)
            .map_err(|error| Status::unavailable(format!("no tunnel: {error}")))
    }

    async fn relay(peers: &Peers, node: u64) -> io::Result<Self> {
        let peer = peers.route(node)?;
        let permit = peers.relay_permits().try_acquire_owned();
        let permit = permit.map_err(|_| io::Error::other("too many relayed connections"))?;
        peer.state().dialed = true;
        let route = peer
            .state()
            .last_hop()
            .ok_or(io::ErrorKind::HostUnreachable)?;
        let limit = peer.latency.extend(CONNECT_TIMEOUT);
        let target = timeout(limit, peers.dial_unsecured(node, route)).await??;
        Ok(Self::Relay(target, permit))
    }

    fn reverse(peers: &Peers, sender: Option<&Sender>) -> io::Result<Self> {
        let sender = sender.ok_or(io::ErrorKind::PermissionDenied)?;
        let peer = peers.route(sender.node)?;
        if peer.state().prober() != Some(sender.process_id()) {
            return Err(io::Error::other(
                "the sender is not the process that probes as this node",
            ));
        }
        Ok(Self::Reverse(peer))
    }

    /// Takes over the opener's connection. A relay runs until either side ends.
    pub async fn serve(self, opener: BoxedStream) {
        match self {
            Self::Reverse(peer) => peer.add_offer(opener),
            Self::Relay(target, _permit) => {
                let (from_opener, to_opener) = tokio::io::split(opener);
                let (from_target, to_target) = tokio::io::split(target);
                // The two ends log the loss.
                tokio::select! {
                    _ = copy(from_opener, to_target) => {}
                    _ = copy(from_target, to_opener) => {}
                }
            }
        }
    }
}

async fn copy(mut from: ReadHalf<BoxedStream>, mut to: WriteHalf<BoxedStream>) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    while let length @ 1.. = timeout(STALL_LIMIT, from.read(&mut buffer)).await?? {
        timeout(STALL_LIMIT, to.write_all(&buffer[..length])).await??;
        timeout(STALL_LIMIT, to.flush()).await??;
    }
    Ok(())
}

impl Peers {
    /// Opens a tunnel on a direct connection to `node`.
    pub(super) async fn open_tunnel(
        &self,
        node: u64,
        request: TunnelRequest,
    ) -> io::Result<BoxedStream> {
        let address = self.address(node).ok_or(io::ErrorKind::NotFound)?;
        let mut head = MetadataMap::new();
        self.identity().write_head(node, &mut head);
        request.write(&mut head);
        self.route(node)?.state().dialed = true;
        let stream = self.checked(self.net().connect(address).await?, node)?;
        plain::open_tunnel(stream, &head)
            .await
            .map_err(io::Error::other)
    }

    /// Offers `node` one reverse connection, and passes it to this node's listener once it is used.
    pub(super) async fn offer_reverse(&self, node: u64) -> io::Result<()> {
        let listener = self.listener().get().filter(|it| !it.is_closed());
        let listener = listener.ok_or(io::ErrorKind::NotConnected)?;
        let opening = self.open_tunnel(node, TunnelRequest::Reverse);
        let mut stream = timeout(self.latency(node).extend(CONNECT_TIMEOUT), opening).await??;
        let first = timeout(OFFER_LIFETIME + CONNECT_TIMEOUT, stream.read_u8()).await??;
        stream.put_back(&[first]);
        let stream = self.net().secure_inbound(stream).await?;
        let sent = timeout(CONNECT_TIMEOUT, listener.send(stream)).await?;
        sent.map_err(|_| io::ErrorKind::NotConnected.into())
    }

    /// Accepts direct connections on `address`, and reverse connections for as long as that lasts.
    pub(crate) async fn listen(
        &self,
        address: String,
    ) -> io::Result<BoxStream<'static, io::Result<BoxedStream>>> {
        let mut direct = self.net().listen(address).await?;
        let (sender, mut reverse) = mpsc::channel(OFFERS_MAX);
        // Of several listeners, the first gets the reverse connections.
        self.listener().set(sender).ok();
        let incoming = stream::poll_fn(move |cx| match reverse.poll_recv(cx) {
            Poll::Ready(Some(stream)) => Poll::Ready(Some(Ok(stream))),
            Poll::Ready(None) | Poll::Pending => direct.poll_next_unpin(cx),
        });
        Ok(incoming.boxed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_round_trip_and_other_values_are_rejected() {
        let mut head = MetadataMap::new();
        assert_eq!(TunnelRequest::read(&head).unwrap(), None);
        let nodes = (0..4_096_u64).map(|it| it.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (it % 64));
        for request in nodes
            .map(TunnelRequest::RelayTo)
            .chain([TunnelRequest::Reverse])
        {
            request.write(&mut head);
            assert_eq!(TunnelRequest::read(&head).unwrap(), Some(request));
        }
        for value in ["", "node-2:1", "-1", "10000000000000000"] {
            head.insert(TUNNEL_KEY, value.parse().unwrap());
            let error = TunnelRequest::read(&head).unwrap_err();
            assert!(error.message().contains("not a node id"), "{error}");
        }
    }
}

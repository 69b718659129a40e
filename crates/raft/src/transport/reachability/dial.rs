//! Opens connections to a peer over its route.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::tunnel::TunnelRequest;
use crate::transport::net::BoxedStream;
use crate::transport::peers::Peers;
use crate::transport::route::Route;

impl Peers {
    /// Connects over the current route; the caller bounds the wait. A tunnel fails when the route changes. So does a
    /// direct connection if it is `interruptible`, for users that are slow to detect silence.
    pub(crate) async fn dial(&self, node: u64, interruptible: bool) -> io::Result<BoxedStream> {
        let peer = self.route(node)?;
        peer.state().dialed = true;
        let route = peer.current();
        let mut replaced = peer.replaced(route).boxed();
        let stream = tokio::select! {
            stream = self.dial_over(node, route) => stream?,
            () = &mut replaced => return Err(rerouted()),
        };
        if route == Route::Direct && !interruptible {
            return Ok(stream);
        }
        let replaced = Some(replaced);
        Ok(BoxedStream::new(Interruptible { stream, replaced }))
    }

    /// Connects over `route`, and checks that the far end has the certificate of `node`.
    pub(super) async fn dial_over(&self, node: u64, route: Route) -> io::Result<BoxedStream> {
        let address = self.address(node).ok_or(io::ErrorKind::NotFound)?;
        let stream = self.dial_unsecured(node, route).await?;
        self.checked(self.net().secure_outbound(stream, address).await?, node)
    }

    /// A byte stream to the peer port of `node`, before any handshake.
    pub(super) async fn dial_unsecured(&self, node: u64, route: Route) -> io::Result<BoxedStream> {
        match route {
            Route::Direct => {
                let address = self.address(node).ok_or(io::ErrorKind::NotFound)?;
                self.net().connect_unsecured(address).await
            }
            Route::Reverse => Ok(self.route(node)?.take_offer().await),
            Route::Relay(relay) => self.open_tunnel(relay, TunnelRequest::RelayTo(node)).await,
        }
    }
}

fn rerouted() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "the route has changed")
}

/// A connection whose reads fail once its route is replaced.
struct Interruptible {
    stream: BoxedStream,
    /// `None` once it has completed.
    replaced: Option<BoxFuture<'static, ()>>,
}

impl AsyncRead for Interruptible {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.replaced.take_if(|it| it.poll_unpin(cx).is_ready());
        if self.replaced.is_none() {
            return Poll::Ready(Err(rerouted()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Interruptible {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

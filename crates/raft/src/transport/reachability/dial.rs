//! Opens connections to a peer over its route.

use std::io;

use futures_util::FutureExt;
use tokio::time::{Instant, timeout};

use super::tunnel::TunnelRequest;
use crate::transport::net::{BoxedStream, CONNECT_TIMEOUT, rerouted};
use crate::transport::peers::Peers;
use crate::transport::route::Route;

impl Peers {
    /// Connects over the current route. A tunnel fails when the route changes. So does a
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
        Ok(BoxedStream::until_rerouted(stream, replaced))
    }

    /// Connects over `route`, and checks that the far end has the certificate of `node`.
    pub(super) async fn dial_over(&self, node: u64, route: Route) -> io::Result<BoxedStream> {
        let address = self.address(node).ok_or(io::ErrorKind::NotFound)?;
        let latency = self.latency(node);
        let record = |began: Instant| {
            // A tunnel takes more than a round trip to open.
            if route == Route::Direct {
                latency.record_lower_bound(began.elapsed());
            }
        };
        let began = Instant::now();
        let limit = latency.extend(CONNECT_TIMEOUT);
        let stream = timeout(limit, self.dial_unsecured(node, route)).await??;
        record(began);
        let began = Instant::now();
        // The handshake has a limit of its own.
        let stream = self.net().secure_outbound(stream, address).await?;
        record(began);
        self.checked(stream, node)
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

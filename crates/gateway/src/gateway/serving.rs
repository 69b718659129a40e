//! Accepts connections, within their limits and with TLS if configured, and serves them until the server stops.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_tasks::when_woken;
use http::request::Parts;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{Gateway, NO_HOST};
use crate::http::client::RequestSource;
use crate::http::connection::{self, ConnectionEnd, RequestBody, Response};
use crate::http::listener::{Listener, TcpPort};
use crate::http::responses::reuse_headers;
use crate::http::timeouts::Phase;
use crate::http::tls;
use crate::limits::connections::{ConnectionLimits, CountedConnection};
use crate::metrics::RefusedConnection;

/// The pause after a failed accept, so that a lack of file descriptors does not cause a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The memory that a TLS handshake takes: its state, and buffers for the messages of both sides.
const HANDSHAKE_BYTES: usize = 8 << 10;

/// How long an unauthenticated connection may be idle while a limit is nearly reached.
const SHED_AFTER: Duration = Duration::from_secs(1);

/// How long accepting pauses while too many evicted connections have yet to close, in milliseconds.
const EVICTION_PAUSE_MAX_MS: u32 = 250;

/// How long an evicted connection may take to send the rest of its request.
const EVICTION_GRACE: Duration = Duration::from_secs(1);

/// How long after it was accepted a connection may still send its first request, although the server is shutting down.
/// Clients expect an idle connection to close, but report an error for a new one.
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(500);

/// How often that request is checked for.
const FIRST_REQUEST_INTERVAL: Duration = Duration::from_millis(5);

/// How long a reset waits for the next other connection to close. The rest serve at most a first request.
const RESET_GRACE: Duration = Duration::from_millis(100);

/// A request being answered.
type PendingAnswer<'a> = BoxFuture<'a, Response>;

impl Gateway {
    /// Serves a TCP port as [`serve`] does. Boxed, so that the code for requests is compiled with this crate, and not
    /// again with each program that serves them.
    ///
    /// [`serve`]: Self::serve
    pub fn serve_tcp(
        self: Arc<Self>,
        port: TcpPort,
        stop: watch::Receiver<bool>,
    ) -> BoxFuture<'static, ()> {
        if let Ok(address) = port.local_addr() {
            let scheme = if self.tls.is_some() { "https" } else { "http" };
            self.own_url
                .get_or_init(|| match address.ip().is_unspecified() {
                    true => format!("{scheme}://{NO_HOST}:{}", address.port()),
                    false => format!("{scheme}://{address}"),
                });
        }
        Box::pin(self.serve(port, stop))
    }

    /// Serves connections until `stop` becomes true; returns when requests under way are answered,
    /// or have outlasted the drain timeout. Requests for a reset go on.
    #[allow(clippy::disallowed_methods, reason = "a panic closes one connection")]
    pub async fn serve(
        self: Arc<Self>,
        mut listener: impl Listener,
        mut stop: watch::Receiver<bool>,
    ) {
        let mut connections = JoinSet::new();
        let limits = &self.limiter.connections;
        // Evicted connections that do not close delay only one accept.
        let mut is_stalled = false;
        loop {
            let accepted = tokio::select! {
                // After a reset, the next gateway takes over the connections that wait to be accepted.
                biased;
                // An error means that the sender is gone, which is taken as a request to stop.
                _ = stop.wait_for(|stop| *stop) => break,
                Some(ended) = connections.join_next() => {
                    report(ended);
                    continue;
                }
                accepted = listener.accept() => accepted,
            };
            let admitted = accepted
                .map(|(io, address)| (io, address, limits.admit(address, |it| self.weight_of(it))));
            match admitted {
                Ok((io, address, Ok(admitted))) => {
                    let gateway = Arc::clone(&self);
                    connections.spawn(gateway.serve_connection(
                        io,
                        address,
                        admitted,
                        stop.clone(),
                    ));
                    is_stalled = limits.has_eviction_backlog()
                        && (is_stalled || !wait_for_evictions(limits).await);
                }
                Ok((_, _, Err(too_many))) => {
                    self.metrics.count_refused_connection(too_many.into());
                    tracing::debug!(?too_many, "connection refused");
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop(listener);
        let mut waiting_for_reset = self.waiting_for_reset.subscribe();
        loop {
            let resets = *waiting_for_reset.borrow_and_update();
            if connections.len() <= resets {
                break;
            }
            tokio::select! {
                biased;
                Some(ended) = connections.join_next() => report(ended),
                _ = waiting_for_reset.changed() => {}
                () = tokio::time::sleep(RESET_GRACE), if resets > 0 => break,
            }
        }
        connections.detach_all();
    }

    /// Serves one connection until its client or a fault ends it, or `stop` becomes true and its
    /// requests under way are answered.
    async fn serve_connection<Io>(
        self: Arc<Self>,
        io: Io,
        address: IpAddr,
        admitted: CountedConnection,
        stop: watch::Receiver<bool>,
    ) where
        Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let phase = Phase::new(&self.limiter.pre_auth_memory);
        tokio::select! {
            biased;
            () = when_woken(until_evicted(&admitted, &phase, stop)) => {
                tracing::debug!("evicted connection closed: its request is incomplete");
            }
            () = self.handshake_and_serve(io, address, &phase, &admitted) => {}
            () = self.until_shed(&admitted, &phase) => {
                tracing::debug!("idle unauthenticated connection closed: a limit is nearly reached");
            }
        }
    }

    /// Completes when a connection has to make room for clients with credentials; never once it is authenticated.
    async fn until_shed(&self, admitted: &CountedConnection, phase: &Phase) {
        loop {
            tokio::time::sleep(SHED_AFTER).await;
            if phase.is_authenticated() {
                return std::future::pending().await;
            }
            if phase.awaits_request()
                && (self.limiter.pre_auth_memory.is_scarce() || admitted.is_near_limit())
            {
                return;
            }
        }
    }

    async fn handshake_and_serve<Io>(
        &self,
        io: Io,
        address: IpAddr,
        phase: &Phase,
        admitted: &CountedConnection,
    ) where
        Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let Some(tls) = &self.tls else {
            return self.serve_stream(io, address, phase, admitted).await;
        };
        let mut permit = self.limiter.pre_auth_memory.permit();
        if permit.count(HANDSHAKE_BYTES).is_err() {
            return self.count_out_of_pre_auth_memory();
        }
        let mut stopping = admitted.closing();
        let handshake = tls::accept(tls, io, self.config.limits.handshake_timeout);
        let shaken = tokio::select! {
            shaken = handshake => shaken,
            // An error means that the sender is gone, which is taken as a request to stop.
            _ = stopping.wait_for(|stop| *stop) => return,
        };
        drop(permit);
        match shaken {
            Ok(stream) => self.serve_stream(stream, address, phase, admitted).await,
            Err(error) => {
                self.metrics.count_failed_handshake();
                tracing::debug!(%error, "TLS handshake failed");
            }
        }
    }

    async fn serve_stream<Io>(
        &self,
        io: Io,
        address: IpAddr,
        phase: &Phase,
        admitted: &CountedConnection,
    ) where
        Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let stop = admitted.closing();
        let handler = |mut parts: Parts, body: RequestBody| {
            let stop = stop.clone();
            let gateway = self;
            let direct = RequestSource {
                address,
                client_unknown: false,
                encrypted: self.tls.is_some(),
            };
            // Boxed, so that an unused connection does not take memory for the future of the largest action.
            let answer: PendingAnswer<'_> = Box::pin(async move {
                let response = gateway
                    .respond(&parts, body, direct, phase, admitted, stop)
                    .await;
                reuse_headers(&mut parts.headers);
                response
            });
            answer
        };
        let limits = &self.config.limits;
        let served = connection::serve(io, handler, limits, phase, stop.clone());
        match served.await {
            ConnectionEnd::OutOfPreAuthMemory => self.count_out_of_pre_auth_memory(),
            ConnectionEnd::Closed => {}
        }
    }

    fn count_out_of_pre_auth_memory(&self) {
        self.metrics
            .count_refused_connection(RefusedConnection::PreAuthMemory);
        tracing::debug!("connection closed: unauthenticated requests exceed their memory limit");
    }
}

/// Waits until another connection can be evicted. Returns `false` if that takes too long.
async fn wait_for_evictions(limits: &ConnectionLimits) -> bool {
    for _ in 0..EVICTION_PAUSE_MAX_MS {
        tokio::time::sleep(Duration::from_millis(1)).await;
        if !limits.has_eviction_backlog() {
            return true;
        }
    }
    false
}

/// Passes the server's shutdown on to a connection. Completes if the connection is evicted and is slow to send its request.
async fn until_evicted(
    admitted: &CountedConnection,
    phase: &Phase,
    mut stop: watch::Receiver<bool>,
) {
    let mut closing = admitted.closing();
    let grace_end = Instant::now() + FIRST_REQUEST_GRACE;
    let shutdown = async {
        // An error means that the sender is gone, which is taken as a request to stop.
        stop.wait_for(|stop| *stop).await.ok();
        while phase.awaits_first_request() && Instant::now() < grace_end {
            // Boxed, so that it takes no memory before the shutdown.
            Box::pin(tokio::time::sleep(FIRST_REQUEST_INTERVAL)).await;
        }
    };
    tokio::select! {
        biased;
        () = shutdown => admitted.close(),
        _ = closing.wait_for(|closing| *closing) => {}
    }
    if admitted.is_evicted() {
        tokio::time::sleep(EVICTION_GRACE).await;
        if phase.is_reading_request() {
            return;
        }
    }
    std::future::pending().await
}

fn report(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "connection task failed");
    }
}

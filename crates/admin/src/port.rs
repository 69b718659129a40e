//! The operators' port: its connections, their limits, and its end.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{BoxFuture, Fuse, FusedFuture, FutureExt};
use futures_util::stream::{self, Stream, StreamExt};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;

use crate::authentication::Authenticator;
use crate::connection_slots::{ConnectionSlots, PROBATION_MAX, Slot};
use crate::console::Console;
use crate::http_api::HttpApi;
use crate::metrics_endpoint::{MetricsEndpoint, ProcessMetrics};
use crate::service::AdminService;
use crate::tenant_actions::REQUEST_BYTES_MAX;
use crate::token::Token;
use hikyaku_proto::admin::admin_server::AdminServer;

/// Requests at one time on one connection.
const REQUESTS_PER_CONNECTION: usize = 8;

/// How long a handshake may take.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);

/// How long a request may take. The longest is an orderly stop, with the delay before it.
const REQUEST_LIMIT: Duration = Duration::from_secs(180);

/// How often an idle connection is probed, and how long the probe may take.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(20);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long requests under way may take once the port is to close.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);

/// The pause after a failed accept, so that a lack of file descriptors does not cause a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// An open port for operators.
pub struct AdminPort {
    listener: TcpListener,
    token: Option<Token>,
    metrics_token: Option<Token>,
    process_metrics: ProcessMetrics,
    tls: Option<Arc<ServerConfig>>,
}

impl AdminPort {
    /// Without `token` all requests are accepted, and without `tls` connections are not encrypted. `process_metrics`
    /// renders `/metrics`.
    pub fn new(
        listener: TcpListener,
        token: Option<Token>,
        tls: Option<Arc<ServerConfig>>,
        process_metrics: impl Fn() -> String + Send + Sync + 'static,
    ) -> Self {
        Self {
            listener,
            token,
            metrics_token: None,
            process_metrics: Arc::new(process_metrics),
            tls,
        }
    }

    /// Accepts another token, which allows reading metrics and nothing else.
    #[must_use]
    pub fn with_metrics_token(mut self, token: Option<Token>) -> Self {
        self.metrics_token = token;
        self
    }
}

/// Serves operators until `stop` completes, and then for at most two seconds the requests under way.
///
/// Boxed, so that the code for requests is compiled with this crate, and not again with each program that serves
/// them.
pub fn serve(
    port: AdminPort,
    service: AdminService,
    stop: BoxFuture<'static, ()>,
) -> BoxFuture<'static, ()> {
    Box::pin(serve_until(port, service, stop))
}

async fn serve_until(port: AdminPort, service: AdminService, stop: BoxFuture<'static, ()>) {
    let (stopping, stopped) = tokio::sync::oneshot::channel();
    let stop = async move {
        stop.await;
        // An error means that the port is closed already.
        stopping.send(()).ok();
    };
    let authenticator = Authenticator::new(port.token)
        .with_metrics_token(port.metrics_token)
        .with_named_tokens(service.startup_state());
    let web = MetricsEndpoint {
        process_metrics: port.process_metrics,
        startup_state: service.startup_state(),
        authenticator: authenticator.clone(),
    };
    let service = Arc::new(service);
    let console = Console::new(Arc::clone(&service), authenticator.clone());
    let api = HttpApi {
        service: Arc::clone(&service),
        authenticator: authenticator.clone(),
    };
    let service = AdminServer::from_arc(service).max_decoding_message_size(REQUEST_BYTES_MAX);
    let service = tonic::service::interceptor::InterceptedService::new(service, authenticator);
    let grpc = Routes::new(service).into_axum_router();
    let serving = Server::builder()
        .timeout(REQUEST_LIMIT)
        .concurrency_limit_per_connection(REQUESTS_PER_CONNECTION)
        // Prometheus and others read metrics with HTTP/1.1.
        .accept_http1(true)
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
        .add_routes(api.route(console.route(web.route(grpc))).into())
        .serve_with_incoming_shutdown(connections(port.listener, port.tls), stop);
    let out_of_time = async {
        // An error means that the port was closed by itself.
        stopped.await.ok();
        tokio::time::sleep(CLOSE_LIMIT).await;
    };
    tokio::select! {
        served = serving => served.expect("the admin port works"),
        // Dropping `serving` closes the remaining connections.
        () = out_of_time => {}
    }
}

/// Accepted connections, after their TLS handshake if there is one.
fn connections(
    listener: TcpListener,
    tls: Option<Arc<ServerConfig>>,
) -> impl Stream<Item = io::Result<Connection>> {
    let state = (listener, ConnectionSlots::new());
    let accepted = stream::unfold(state, |(listener, mut slots)| async move {
        // Lets an evicted connection close before the next one takes a file descriptor.
        tokio::task::yield_now().await;
        let (stream, from) = accept(&listener).await;
        Some(((stream, slots.admit(from.ip())), (listener, slots)))
    });
    let tls = tls.map(TlsAcceptor::from);
    accepted
        .map(move |(stream, slot)| admit(tls.clone(), stream, slot))
        .buffer_unordered(PROBATION_MAX + 1)
        .filter_map(|connection| std::future::ready(connection.map(Ok)))
}

async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection on the admin port");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Makes the handshake, unless the connection is evicted meanwhile.
async fn admit(tls: Option<TlsAcceptor>, stream: TcpStream, slot: Arc<Slot>) -> Option<Connection> {
    let mut revoked = Arc::clone(&slot).revoked().boxed().fuse();
    let bytes = tokio::select! {
        bytes = handshake(tls, stream) => bytes?,
        () = &mut revoked => return None,
    };
    Some(Connection {
        bytes,
        slot,
        revoked,
    })
}

async fn handshake(tls: Option<TlsAcceptor>, stream: TcpStream) -> Option<Box<dyn ByteStream>> {
    let bytes: Box<dyn ByteStream> = match tls {
        None => Box::new(stream),
        Some(tls) => match tokio::time::timeout(HANDSHAKE_LIMIT, tls.accept(stream)).await {
            Ok(Ok(stream)) => Box::new(stream),
            Ok(Err(error)) => {
                tracing::debug!(%error, "TLS handshake failed on the admin port");
                return None;
            }
            Err(_) => {
                tracing::debug!("TLS handshake timed out on the admin port");
                return None;
            }
        },
    };
    Some(bytes)
}

trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// A connection, which counts towards the limit until it is dropped.
struct Connection {
    bytes: Box<dyn ByteStream>,
    slot: Arc<Slot>,
    revoked: Fuse<BoxFuture<'static, ()>>,
}

impl Connection {
    /// The stream, or an error once the slot is revoked. Revocation wakes the task.
    fn stream(&mut self, cx: &mut Context<'_>) -> io::Result<Pin<&mut dyn ByteStream>> {
        if self.revoked.is_terminated() || self.revoked.poll_unpin(cx).is_ready() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(Pin::new(&mut *self.bytes))
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.stream(cx)?.poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.stream(cx)?.poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(cx)?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(cx)?.poll_shutdown(cx)
    }
}

impl Connected for Connection {
    type ConnectInfo = Arc<Slot>;

    fn connect_info(&self) -> Arc<Slot> {
        Arc::clone(&self.slot)
    }
}

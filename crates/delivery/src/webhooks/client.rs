//! The HTTP/1.1 client that posts to subscribed endpoints.
//!
//! It connects only to an address that it has just checked, follows no redirect and uses no proxy. It runs no task and
//! no timer between requests.

mod authentication;
mod connection;
mod pool;
mod resolver;
#[cfg(test)]
mod tests;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_aws::network::Network;
use http::header::{self, HeaderName};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;

use self::connection::Connection;
use self::pool::Pool;
use self::resolver::Resolver;
use super::addresses::is_allowed;
use super::endpoint::{Endpoint, Origin};

/// The client for all subscriptions of a process.
pub struct Client {
    allowed: Vec<Network>,
    resolver: Resolver,
    pool: Pool,
    tls: OnceCell<TlsConnector>,
}

/// Why an endpoint did not accept a request.
#[derive(Debug)]
pub(crate) struct PostError {
    pub(crate) is_retryable: bool,
    /// Shown to tenants, so it has no password, no resolved address and nothing of the response but its status.
    pub(crate) reason: String,
}

/// AWS's limit for one attempt, up to the head of the response.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);

/// How long Subscribe waits for DNS. Every connection is checked again.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// The time to connect to an address before the next is tried; enough for one retransmitted SYN.
const FALLBACK_TIMEOUT: Duration = Duration::from_millis(2_500);

const FIXED_HEADERS: [(&str, &str); 3] = [
    ("connection", "Keep-Alive"),
    ("user-agent", "Amazon Simple Notification Service Agent"),
    ("accept-encoding", "gzip,deflate"),
];

impl Client {
    /// A client that may connect to public addresses and to the `allowed` networks.
    pub(crate) fn new(allowed: Vec<Network>) -> Self {
        Self {
            allowed,
            resolver: Resolver::new(),
            pool: Pool::default(),
            tls: OnceCell::new(),
        }
    }

    /// Whether the host resolves to a forbidden address. A name that does not resolve in time is not internal.
    pub async fn is_internal(&self, endpoint: &Endpoint) -> bool {
        let lookup = timeout(CHECK_TIMEOUT, self.resolver.resolve(&endpoint.origin.host));
        let addresses = lookup.await.unwrap_or_default();
        addresses.iter().any(|it| !is_allowed(*it, &self.allowed))
    }

    /// Makes one attempt, which succeeds with a 2xx status. `headers` are `Content-Type` and `x-amz-sns-*`.
    pub(crate) async fn post(
        &self,
        endpoint: &Endpoint,
        headers: &[(&'static str, String)],
        body: Bytes,
    ) -> Result<(), PostError> {
        let deadline = Instant::now() + ATTEMPT_TIMEOUT;
        let mut request = build_request(endpoint, headers, body)?;
        let mut response = self.send(&endpoint.origin, &request, deadline).await?;
        if response.status() == StatusCode::UNAUTHORIZED
            && let Some(value) = authentication::respond(endpoint, response.headers())
        {
            request.headers_mut().insert(header::AUTHORIZATION, value);
            response = self.send(&endpoint.origin, &request, deadline).await?;
        }
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        Err(PostError {
            is_retryable: status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS,
            reason: format!("HTTP status {}", status.as_u16()),
        })
    }

    /// Returns the head of the response, and keeps the connection if it can be reused.
    async fn send(
        &self,
        origin: &Origin,
        request: &Request<Full<Bytes>>,
        deadline: Instant,
    ) -> Result<Response<()>, PostError> {
        let exchanged = timeout_at(deadline, self.exchange(origin, request)).await;
        let (mut connection, response) = exchanged.map_err(|_| {
            PostError::retryable(format!("no response in {} s", ATTEMPT_TIMEOUT.as_secs()))
        })??;
        let (head, body) = response.into_parts();
        if connection.drain(body).await {
            self.pool.put(origin, connection);
        }
        Ok(Response::from_parts(head, ()))
    }

    async fn exchange(
        &self,
        origin: &Origin,
        request: &Request<Full<Bytes>>,
    ) -> Result<(Connection, Response<Incoming>), PostError> {
        // The server may have closed an idle connection, with or without a 408. That is not a failed attempt.
        if let Some(mut idle) = self.pool.take(origin)
            && let Ok(response) = idle.send(request.clone()).await
            && response.status() != StatusCode::REQUEST_TIMEOUT
        {
            return Ok((idle, response));
        }
        let mut connection = self.connect(origin).await?;
        let response = connection.send(request.clone()).await?;
        Ok((connection, response))
    }

    async fn connect(&self, origin: &Origin) -> Result<Connection, PostError> {
        let mut addresses = self.resolver.resolve(&origin.host).await;
        if addresses.is_empty() {
            return Err(PostError::retryable("the host name does not resolve"));
        }
        addresses.retain(|address| is_allowed(*address, &self.allowed));
        let Some((last, others)) = addresses.split_last() else {
            let reason = "the address is internal and not in topics.allowed_networks";
            return Err(PostError::lasting(reason));
        };
        let stream = connect_tcp(others, *last, origin.port)
            .await
            .map_err(|error| PostError::retryable(format!("cannot connect: {}", error.kind())))?;
        if !origin.is_tls {
            return Ok(Connection::open(Box::new(stream)).await?);
        }
        let name = ServerName::try_from(origin.host.clone())
            .map_err(|_| PostError::lasting("the host name is not valid for TLS"))?;
        let connector = self.tls.get_or_init(system_connector).await;
        let stream = connector.connect(name, stream).await.map_err(tls_error)?;
        Ok(Connection::open(Box::new(stream)).await?)
    }
}

impl PostError {
    fn retryable(reason: impl Into<String>) -> Self {
        Self {
            is_retryable: true,
            reason: reason.into(),
        }
    }

    fn lasting(reason: impl Into<String>) -> Self {
        Self {
            is_retryable: false,
            reason: reason.into(),
        }
    }
}

impl From<hyper::Error> for PostError {
    fn from(error: hyper::Error) -> Self {
        Self::retryable(format!("request failed: {error}"))
    }
}

fn build_request(
    endpoint: &Endpoint,
    headers: &[(&'static str, String)],
    body: Bytes,
) -> Result<Request<Full<Bytes>>, PostError> {
    let mut request = Request::builder()
        .method(Method::POST)
        .uri(endpoint.target.clone())
        .header(header::HOST, endpoint.authority.clone())
        .header(header::CONTENT_LENGTH, body.len());
    for (name, value) in headers {
        request = request.header(*name, value.as_str());
    }
    for (name, value) in FIXED_HEADERS {
        let value = HeaderValue::from_static(value);
        request = request.header(HeaderName::from_static(name), value);
    }
    let request = request.body(Full::new(body));
    request.map_err(|error| PostError::lasting(format!("invalid request: {error}")))
}

/// Connects to the first address that accepts. The caller limits the time for the last one.
async fn connect_tcp(others: &[IpAddr], last: IpAddr, port: u16) -> io::Result<TcpStream> {
    let connect = |address: IpAddr| async move {
        let stream = TcpStream::connect(SocketAddr::new(address, port)).await?;
        stream.set_nodelay(true)?;
        io::Result::Ok(stream)
    };
    for address in others {
        if let Ok(Ok(stream)) = timeout(FALLBACK_TIMEOUT, connect(*address)).await {
            return Ok(stream);
        }
    }
    connect(last).await
}

/// Shortens the error, which can list all the names in the server's certificate.
fn tls_error(error: io::Error) -> PostError {
    PostError::retryable(format!("TLS handshake failed: {:.160}", error.to_string()))
}

/// Trusts the system's CA certificates, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`.
async fn system_connector() -> TlsConnector {
    let mut roots = RootCertStore::empty();
    if let Ok(found) = tokio::task::spawn_blocking(rustls_native_certs::load_native_certs).await {
        roots.add_parsable_certificates(found.certs);
    }
    if roots.is_empty() {
        tracing::warn!("no CA certificates found; deliveries to HTTPS subscriptions will fail");
    }
    connector(roots)
}

fn connector(roots: RootCertStore) -> TlsConnector {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the provider supports TLS 1.2 and 1.3")
        .with_root_certificates(roots)
        .with_no_client_auth();
    TlsConnector::from(Arc::new(config))
}

//! The HTTP/1.1 client that posts to subscribed endpoints.
//!
//! It connects only to an address that it has just checked, follows no redirect and uses no proxy. It runs no task and
//! no timer between requests.

mod authentication;
mod pool;
mod resolver;
#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_aws::network::Network;
use hikyaku_metadata::TenantId;
use hikyaku_net::{HttpConnection, tls};
use http::header::{self, HeaderName};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use rustls::RootCertStore;
use rustls::pki_types::ServerName;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;

use self::pool::Pool;
use self::resolver::Resolver;
use super::addresses::is_allowed;
use super::claim::{Claim, Class};
use super::config::WebhookConfig;
use super::endpoint::Endpoint;
use crate::ports::{Dialer, TcpDialer};

/// The client for all subscriptions of a process.
pub struct Client {
    allowed: Vec<Network>,
    dialer: Arc<dyn Dialer>,
    resolver: Resolver,
    pool: Pool,
    tls: OnceCell<TlsConnector>,
}

/// Why an endpoint did not accept a request.
#[derive(Debug)]
pub(crate) struct PostError {
    pub(crate) is_retryable: bool,
    /// `None` without a response.
    pub(crate) status: Option<StatusCode>,
    /// Shown to tenants, so it has no password, no resolved address and nothing of the response but its status.
    pub(crate) reason: String,
}

/// AWS's limit for one attempt, up to the head of the response.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);

/// How long Subscribe waits for DNS. Every connection is checked again.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// The limit for the head of a response, and for its body, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// The body of a response is read only to reuse the connection, which is not worth a longer wait.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(250);

const FIXED_HEADERS: [(&str, &str); 3] = [
    ("connection", "Keep-Alive"),
    ("user-agent", "Amazon Simple Notification Service Agent"),
    ("accept-encoding", "gzip,deflate"),
];

impl Client {
    /// A client that may connect to public addresses and to the `allowed` networks.
    pub(crate) fn new(allowed: Vec<Network>, config: WebhookConfig) -> Self {
        Self {
            allowed,
            dialer: Arc::new(TcpDialer),
            resolver: Resolver::new(config.lookups()),
            pool: Pool::new(config.idle_connections()),
            tls: OnceCell::new(),
        }
    }

    /// Connects through `dialer` instead of TCP.
    pub(crate) fn with_dialer(self, dialer: Arc<dyn Dialer>) -> Self {
        Self { dialer, ..self }
    }

    /// Whether the host resolves to a forbidden address. A name that does not resolve in time is not internal.
    /// The lookup counts towards the share of this tenant, which has this weight.
    pub async fn is_internal(&self, endpoint: &Endpoint, tenant: TenantId, weight: u32) -> bool {
        let claim = Claim {
            tenant,
            weight,
            origin: endpoint.origin.clone(),
            class: Class::Additional,
        };
        let lookup = timeout(CHECK_TIMEOUT, self.resolver.resolve(&claim));
        let addresses = lookup.await.unwrap_or_default();
        addresses.iter().any(|it| !is_allowed(*it, &self.allowed))
    }

    /// Makes one attempt, which succeeds with a 2xx status. `headers` are `Content-Type`, `x-amz-sns-*` and `traceparent`.
    /// The caller holds a slot for `claim`, whose origin is the endpoint's.
    pub(super) async fn post(
        &self,
        claim: &Claim,
        endpoint: &Endpoint,
        headers: &[(&'static str, String)],
        body: Bytes,
    ) -> Result<StatusCode, PostError> {
        let deadline = Instant::now() + ATTEMPT_TIMEOUT;
        let mut request = build_request(endpoint, headers, body)?;
        let mut response = self.send(claim, &request, deadline).await?;
        if response.status() == StatusCode::UNAUTHORIZED
            && let Some(value) = authentication::respond(endpoint, response.headers())
        {
            request.headers_mut().insert(header::AUTHORIZATION, value);
            response = self.send(claim, &request, deadline).await?;
        }
        let status = response.status();
        if status.is_success() {
            return Ok(status);
        }
        Err(PostError {
            is_retryable: status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS,
            status: Some(status),
            reason: format!("HTTP status {}", status.as_u16()),
        })
    }

    /// Returns the head of the response, and keeps the connection if it can be reused.
    async fn send(
        &self,
        claim: &Claim,
        request: &Request<Full<Bytes>>,
        deadline: Instant,
    ) -> Result<Response<()>, PostError> {
        let exchanged = timeout_at(deadline, self.exchange(claim, request)).await;
        let (mut connection, response) = exchanged.map_err(|_| {
            PostError::retryable(format!("no response in {} s", ATTEMPT_TIMEOUT.as_secs()))
        })??;
        let (head, body) = response.into_parts();
        if timeout(DRAIN_TIMEOUT, drain(&mut connection, body)).await == Ok(Some(())) {
            self.pool.put(claim, connection);
        }
        Ok(Response::from_parts(head, ()))
    }

    async fn exchange(
        &self,
        claim: &Claim,
        request: &Request<Full<Bytes>>,
    ) -> Result<(HttpConnection, Response<Incoming>), PostError> {
        // The server may have closed an idle connection, with or without a 408. That is not a failed attempt.
        if let Some(mut idle) = self.pool.take(&claim.origin)
            && let Ok(response) = idle.send(request.clone()).await
            && response.status() != StatusCode::REQUEST_TIMEOUT
        {
            return Ok((idle, response));
        }
        let mut connection = self.connect(claim).await?;
        let response = connection.send(request.clone()).await;
        Ok((connection, response.map_err(|error| error.cause)?))
    }

    async fn connect(&self, claim: &Claim) -> Result<HttpConnection, PostError> {
        let origin = &claim.origin;
        let mut addresses = self.resolver.resolve(claim).await;
        if addresses.is_empty() {
            return Err(PostError::retryable("the host name does not resolve"));
        }
        addresses.retain(|address| is_allowed(*address, &self.allowed));
        if addresses.is_empty() {
            let reason = "the address is internal and not in topics.allowed_networks";
            return Err(PostError::lasting(reason));
        }
        let with_port = |address| SocketAddr::new(address, origin.port);
        let stream = self
            .dialer
            .connect(addresses.into_iter().map(with_port).collect())
            .await
            .map_err(|error| PostError::retryable(format!("cannot connect: {}", error.kind())))?;
        let mut options = http1::Builder::new();
        options.max_buf_size(MAX_RESPONSE_BYTES);
        if !origin.is_tls {
            return Ok(HttpConnection::open_with(stream, &options).await?);
        }
        let name = ServerName::try_from(origin.host.clone())
            .map_err(|_| PostError::lasting("the host name is not valid for TLS"))?;
        let connector = self.tls.get_or_init(system_connector).await;
        let stream = connector.connect(name, stream).await.map_err(tls_error)?;
        Ok(HttpConnection::open_with(Box::new(stream), &options).await?)
    }
}

impl PostError {
    fn retryable(reason: impl Into<String>) -> Self {
        Self {
            is_retryable: true,
            status: None,
            reason: reason.into(),
        }
    }

    pub(super) fn lasting(reason: impl Into<String>) -> Self {
        Self {
            is_retryable: false,
            status: None,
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

/// Discards the body of a response. `None` if the connection cannot take another request.
async fn drain(connection: &mut HttpConnection, mut body: Incoming) -> Option<()> {
    let mut bytes = 0;
    while let Some(frame) = connection.drive(body.frame()).await {
        bytes += frame.ok()?.data_ref().map_or(0, Bytes::len);
        if bytes > MAX_RESPONSE_BYTES {
            return None;
        }
    }
    connection.ready().await.ok()
}

/// Shortens the error, which can list all the names in the server's certificate.
fn tls_error(error: io::Error) -> PostError {
    PostError::retryable(format!("TLS handshake failed: {:.160}", error.to_string()))
}

/// Trusts the system's CA certificates, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`.
async fn system_connector() -> TlsConnector {
    let roots = tokio::task::spawn_blocking(tls::system_roots).await;
    let roots = roots.unwrap_or_else(|_| RootCertStore::empty());
    if roots.is_empty() {
        tracing::warn!("no CA certificates found; deliveries to HTTPS subscriptions will fail");
    }
    connector(roots)
}

fn connector(roots: RootCertStore) -> TlsConnector {
    Arc::new(tls::client_config(roots)).into()
}

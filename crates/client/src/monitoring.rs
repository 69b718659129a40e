//! The HTTP server for the metrics and probes of a long-running client.

use std::future::{pending, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use hikyaku_prometheus::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// The most scrapes at once.
const CONNECTIONS_MAX: usize = 64;

/// How long a connection may last, which is Prometheus's default scrape timeout.
const CONNECTION_LIMIT: Duration = Duration::from_secs(10);

/// The pause after a failed `accept`, for example without free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves `/metrics`, `/livez` and `/readyz` on the listener, if there is one.
///
/// `metrics` returns Prometheus's text format, and `readiness` the reason why the client is not ready.
pub async fn serve(
    listener: Option<TcpListener>,
    metrics: impl Fn() -> String,
    readiness: impl Fn() -> Result<(), &'static str>,
) -> ! {
    let Some(listener) = listener else {
        pending::<!>().await;
    };
    let page = |path: &str| match path {
        "/metrics" => (StatusCode::OK, metrics()),
        "/livez" => (StatusCode::OK, "live\n".to_owned()),
        "/readyz" => match readiness() {
            Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
            Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
        },
        _ => (StatusCode::NOT_FOUND, "see /metrics\n".to_owned()),
    };
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => connections.push(serve_connection(stream, &page)),
                Err(_) => sleep(ACCEPT_PAUSE).await,
            },
            Some(()) = connections.next() => {}
        }
    }
}

async fn serve_connection(stream: TcpStream, page: &impl Fn(&str) -> (StatusCode, String)) {
    let service = service_fn(|request: Request<Incoming>| {
        let (status, body) = page(request.uri().path());
        let mut response = Response::new(Full::<Bytes>::from(body));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
        ready(Ok::<_, !>(response))
    });
    let mut builder = http1::Builder::new();
    let connection = builder
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    // The scraper reports its own failures.
    let _ = timeout(CONNECTION_LIMIT, connection).await;
}

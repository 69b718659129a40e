//! The relay's metrics, and the HTTP server that exposes them to Prometheus.

use std::convert::Infallible;
use std::future::{pending, ready};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use hikyaku_prometheus::{CONTENT_TYPE, write_metrics};
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::database::Backlog;
use crate::row::Outcome;

/// The most scrapes at once.
const CONNECTIONS_MAX: usize = 64;

/// How long a connection may last, which is Prometheus's default scrape timeout.
const CONNECTION_LIMIT: Duration = Duration::from_secs(10);

/// The pause after a failed `accept`, for example without free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(crate) struct Metrics {
    is_active: AtomicBool,
    is_connected: AtomicBool,
    sent: AtomicU64,
    retries: AtomicU64,
    /// The latest measurement and its time.
    backlog: Mutex<Option<(Backlog, Instant)>>,
}

impl Metrics {
    pub(crate) fn set_active(&self, is_active: bool) {
        self.is_active.store(is_active, Relaxed);
    }

    pub(crate) fn set_connected(&self, is_connected: bool) {
        self.is_connected.store(is_connected, Relaxed);
    }

    pub(crate) fn set_backlog(&self, backlog: Backlog) {
        let mut latest = self.backlog.lock().unwrap_or_else(PoisonError::into_inner);
        *latest = Some((backlog, Instant::now()));
    }

    pub(crate) fn count(&self, outcome: &Outcome) {
        let counter = match outcome {
            Outcome::Sent => &self.sent,
            Outcome::Retry(_) => &self.retries,
            Outcome::Failed(_) => return,
        };
        counter.fetch_add(1, Relaxed);
    }

    /// Prometheus's text format. The age keeps growing while the database is unreachable.
    fn render(&self, now: Instant) -> String {
        let mut text = String::new();
        let flag = |flag: &AtomicBool| u8::from(flag.load(Relaxed));
        write_metrics! { &mut text;
            gauge hikyaku_outbox_active "Whether this relay is the active one." => flag(&self.is_active);
            gauge hikyaku_outbox_database_up "Whether this relay is connected to the database." => flag(&self.is_connected);
            counter hikyaku_outbox_sent_total "Rows that this relay has sent." => self.sent.load(Relaxed);
            counter hikyaku_outbox_retries_total "Sends of a row that failed and are retried." => self.retries.load(Relaxed);
        }
        let backlog = *self.backlog.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((backlog, measured_at)) = backlog {
            let since = now.saturating_duration_since(measured_at).as_secs_f64();
            let age = backlog.oldest_age_seconds.map_or(0.0, |age| age + since);
            write_metrics! { &mut text;
                gauge hikyaku_outbox_oldest_row_age_seconds "The age of the oldest row, or 0 if the table is empty."
                    => format!("{age:.3}");
                gauge hikyaku_outbox_failed_rows "Rows that cannot be sent until they are corrected." => backlog.failed_rows;
            }
        }
        text
    }
}

/// Serves `/metrics` on the listener, if there is one.
pub(crate) async fn serve(listener: Option<TcpListener>, metrics: &Metrics) -> Infallible {
    let Some(listener) = listener else {
        return pending().await;
    };
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => connections.push(serve_connection(stream, metrics)),
                Err(_) => sleep(ACCEPT_PAUSE).await,
            },
            Some(()) = connections.next() => {}
        }
    }
}

async fn serve_connection(stream: TcpStream, metrics: &Metrics) {
    let service = service_fn(|request| ready(Ok::<_, Infallible>(respond(&request, metrics))));
    let mut builder = http1::Builder::new();
    let connection = builder
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    // The scraper reports its own failures.
    let _ = timeout(CONNECTION_LIMIT, connection).await;
}

fn respond<B>(request: &Request<B>, metrics: &Metrics) -> Response<Full<Bytes>> {
    let (status, body) = match request.uri().path() {
        "/metrics" => (StatusCode::OK, metrics.render(Instant::now())),
        _ => (StatusCode::NOT_FOUND, "see /metrics\n".to_owned()),
    };
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
    response
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Backlog, Metrics};

    #[test]
    fn the_age_is_absent_until_measured_and_grows_between_measurements() {
        let (metrics, start) = (Metrics::default(), Instant::now());
        assert!(!metrics.render(start).contains("age_seconds"));
        for (oldest_age_seconds, shown) in [(Some(1.5), "61.500"), (None, "0.000")] {
            let backlog = Backlog {
                oldest_age_seconds,
                failed_rows: 0,
            };
            *metrics.backlog.lock().unwrap() = Some((backlog, start));
            let text = metrics.render(start + Duration::from_secs(60));
            let line = format!("\nhikyaku_outbox_oldest_row_age_seconds {shown}\n");
            assert!(text.contains(&line), "{text}");
        }
    }
}

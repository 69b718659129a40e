//! An HTTP endpoint for subscriptions, which reports what arrives.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::sync::broadcast;
use tokio::time::{sleep, timeout};

/// More than arrive while one caller waits.
const ARRIVALS_KEPT: usize = 1_024;

/// Listens until the process ends.
#[derive(Clone)]
pub struct Endpoint {
    pub address: SocketAddr,
    arrivals: broadcast::Sender<Envelope>,
    /// Before the response to a notification.
    delay: Duration,
}

/// What is read of a notification or a confirmation request.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Envelope {
    pub message_id: String,
    pub token: Option<String>,
}

/// What has arrived since [`Endpoint::arrivals`].
pub struct Arrivals(broadcast::Receiver<Envelope>);

impl Endpoint {
    pub async fn start(delay: Duration) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let endpoint = Self {
            address: listener.local_addr()?,
            arrivals: broadcast::Sender::new(ARRIVALS_KEPT),
            delay,
        };
        tokio::spawn(endpoint.clone().serve(listener));
        Ok(endpoint)
    }

    pub fn arrivals(&self) -> Arrivals {
        Arrivals(self.arrivals.subscribe())
    }

    async fn serve(self, listener: TcpListener) {
        while let Ok((stream, _)) = listener.accept().await {
            let endpoint = self.clone();
            let service = service_fn(move |request| endpoint.clone().respond(request));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    }

    async fn respond(self, request: Request<Incoming>) -> anyhow::Result<Response<String>> {
        let body = request.into_body().collect().await?.to_bytes();
        let envelope: Envelope = serde_json::from_slice(&body)?;
        let is_notification = envelope.token.is_none();
        // Nobody waits for the notifications of a flood.
        self.arrivals.send(envelope).ok();
        if is_notification && !self.delay.is_zero() {
            sleep(self.delay).await;
        }
        Ok(Response::default())
    }
}

impl Arrivals {
    /// Waits for the first envelope of which `select` returns something.
    pub async fn find<T>(
        mut self,
        limit: Duration,
        select: impl Fn(Envelope) -> Option<T>,
    ) -> anyhow::Result<T> {
        let search = async {
            loop {
                if let Some(found) = select(self.0.recv().await?) {
                    return Ok(found);
                }
            }
        };
        let found = timeout(limit, search).await;
        found.context("nothing arrived at the endpoint")?
    }
}

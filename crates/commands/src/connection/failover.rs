//! Sends a request to one of several admin ports, with retries and failover.
//!
//! A slow request is not a failure: probes on the same connection distinguish it from a frozen node. A change that got no
//! response is never sent again.

use super::channel::{
    AdminEndpoint, Client, SILENCE_LIMIT, connect_any, is_transport_error, probe,
};
use super::port::connection_fault;
use super::retry::RetryPolicy;
use crate::output::note;
use hikyaku_admin_api::RequestKind;
use hikyaku_client::retry::Transient;
use std::cell::Cell;
use std::future::pending;
use std::pin::Pin;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Response, Status};

/// The pause between probes while a request is in progress.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// How long a probe may take before another node is tried.
const PROBE_LIMIT: Duration = Duration::from_secs(1);

/// Sends a request once, and returns the temporary error inside the response, if there is one.
type Attempt<'a> = Pin<Box<dyn Future<Output = Result<Option<Transient>, Status>> + 'a>>;

/// The admin ports of a cluster, and a connection to one of them.
pub struct Failover {
    endpoints: Vec<AdminEndpoint>,
    current: usize,
    client: Client,
}

/// Why a request failed.
pub enum Failure {
    /// The node returned this error.
    Status(Status),
    /// The request was sent, but the connection broke or the node froze.
    NoResponse(String),
    /// No node could be reached for the next attempt.
    Unreachable(anyhow::Error),
}

impl Failover {
    /// Connects to the first endpoint that responds.
    pub async fn connect(endpoints: Vec<AdminEndpoint>) -> anyhow::Result<Self> {
        let (current, client) = connect_any(&endpoints, 0).await?;
        Ok(Self {
            endpoints,
            current,
            client,
        })
    }

    /// The endpoint in use.
    pub fn endpoint(&self) -> &AdminEndpoint {
        &self.endpoints[self.current]
    }

    /// Sends a request. `transient` finds a temporary error inside a response.
    pub async fn call<T>(
        &mut self,
        kind: RequestKind,
        send: impl AsyncFn(Client) -> Result<Response<T>, Status>,
        transient: impl Fn(&T) -> Option<Transient>,
    ) -> Result<Response<T>, Failure> {
        let last_response = Cell::new(None);
        let attempt = async |client| {
            let response = send(client).await?;
            let cause = transient(response.get_ref());
            last_response.set(Some(response));
            Ok(cause)
        };
        self.retry(kind, &|client| Box::pin(attempt(client)))
            .await?;
        Ok(last_response
            .take()
            .expect("the last attempt has stored its response"))
    }

    /// Makes attempts until one has a final result. Succeeds if the last attempt got a response.
    ///
    /// This function has no type parameter, so that it is compiled once and not for each request.
    async fn retry<'a>(
        &mut self,
        kind: RequestKind,
        attempt: &dyn Fn(Client) -> Attempt<'a>,
    ) -> Result<(), Failure> {
        let has_others = self.endpoints.len() > 1;
        let is_repeatable = kind == RequestKind::Repeatable;
        let mut policy = RetryPolicy::new(kind);
        let mut probe_limit = if is_repeatable {
            PROBE_LIMIT
        } else {
            SILENCE_LIMIT
        };
        loop {
            if has_others
                && !is_repeatable
                && !matches!(timeout(PROBE_LIMIT, probe(&self.client)).await, Ok(Ok(())))
            {
                self.reconnect().await?;
            }
            let began = Instant::now();
            let result = tokio::select! {
                biased;
                result = attempt(self.client.clone()) => result.map_err(failure),
                () = self.frozen(probe_limit), if has_others => {
                    // On a slow link, probes queue behind a large response. The next attempt allows for that.
                    probe_limit = SILENCE_LIMIT.min(probe_limit * 4);
                    Err(Failure::NoResponse("it stopped responding".to_owned()))
                }
            };
            let cause = match &result {
                Ok(cause) => *cause,
                Err(Failure::Status(status)) => match status.code() {
                    Code::Unavailable => Some(Transient::Unavailable),
                    Code::ResourceExhausted => Some(Transient::Throttled),
                    _ => None,
                },
                Err(Failure::NoResponse(_) | Failure::Unreachable(_)) => {
                    Some(Transient::NoResponse)
                }
            };
            let Some(cause) = cause else {
                return result.map(drop);
            };
            if !policy.pause(cause, began.elapsed()).await {
                return result.map(drop);
            }
            if cause == Transient::NoResponse || (cause == Transient::Unavailable && has_others) {
                self.reconnect().await?;
            }
        }
    }

    /// Completes when a probe takes longer than `limit`.
    async fn frozen(&self, limit: Duration) {
        loop {
            sleep(PROBE_INTERVAL).await;
            match timeout(limit, probe(&self.client)).await {
                Ok(Ok(())) => {}
                // A node that is shutting down rejects new requests, but may still complete ours.
                Ok(Err(_)) => pending().await,
                Err(_) => return,
            }
        }
    }

    /// Connects to the next node that responds; the current one is tried last.
    async fn reconnect(&mut self) -> Result<(), Failure> {
        let connected = connect_any(&self.endpoints, self.current + 1).await;
        let (next, client) = connected.map_err(Failure::Unreachable)?;
        if next != self.current {
            let (from, to) = (&self.endpoint().address, &self.endpoints[next].address);
            note(&format!("{from} is unavailable; using {to}"));
        }
        (self.current, self.client) = (next, client);
        Ok(())
    }
}

fn failure(status: Status) -> Failure {
    if is_transport_error(&status) {
        Failure::NoResponse(connection_fault(&status, "--ca-file"))
    } else {
        Failure::Status(status)
    }
}

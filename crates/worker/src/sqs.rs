//! SQS requests over a pool of connections, and their retries.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use hikyaku_backoff::Backoff;
use hikyaku_client::retry::retry;
use hikyaku_client::{CallError, HashedBody, SqsClient, SqsConnector};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;
use tracing::{info, warn};

/// The time for a response, not counting a long poll. It exceeds that of a leader election.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The pauses between attempts. They are short, because leases run out meanwhile.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(2));

/// The least time between two warnings about failed requests.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// A client for concurrent requests. It has as many connections as it had concurrent requests.
pub(crate) struct Sqs {
    connector: SqsConnector,
    idle: RefCell<Vec<SqsClient>>,
    /// When a failure was last logged.
    warned_at: Cell<Option<Instant>>,
    /// Whether no request has succeeded since then.
    is_failing: Cell<bool>,
    /// Whether the last request that ended succeeded.
    is_available: Cell<bool>,
}

/// One request, which may be sent several times.
pub(crate) struct Request {
    pub(crate) action: &'static str,
    pub(crate) input: Value,
    /// For each attempt.
    pub(crate) timeout: Duration,
}

impl Request {
    pub(crate) fn new(action: &'static str, input: Value) -> Self {
        Self {
            action,
            input,
            timeout: RESPONSE_TIMEOUT,
        }
    }
}

impl Sqs {
    pub(crate) fn new(connector: SqsConnector) -> Self {
        Self {
            connector,
            idle: RefCell::default(),
            warned_at: Cell::default(),
            is_failing: Cell::default(),
            is_available: Cell::default(),
        }
    }

    pub(crate) fn is_available(&self) -> bool {
        self.is_available.get()
    }

    /// Sends a request once. Cancelling it closes its connection.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        request: &Request,
    ) -> Result<T, CallError> {
        let idle = self.idle.borrow_mut().pop();
        let mut client = idle.unwrap_or_else(|| self.connector.client());
        let call = client.post(request.action, HashedBody::new(request.input.to_string()));
        let response = timeout(request.timeout, call).await;
        let response = response.unwrap_or(Err(CallError::TooSlow(request.timeout)));
        self.is_available.set(response.is_ok());
        match &response {
            Ok(_) | Err(CallError::Refused { .. }) => self.idle.borrow_mut().push(client),
            // The other connections probably lead to the same lost node.
            Err(CallError::TooSlow(_) | CallError::Broken(_)) => self.idle.borrow_mut().clear(),
            Err(CallError::Connect(_) | CallError::NotUnderstood(_) | CallError::NoSession(_)) => {}
        }
        let output = serde_json::from_slice(&response?);
        // The parser's message may quote a message body.
        let output = output
            .map_err(|_| CallError::NotUnderstood("not the output of an SQS action".to_owned()))?;
        if self.is_failing.take() {
            info!("the SQS endpoint is available again");
        }
        Ok(output)
    }

    /// Sends a request until it succeeds, or `should_retry` returns false for its error.
    pub(crate) async fn retry<T: DeserializeOwned>(
        &self,
        request: &Request,
        mut should_retry: impl FnMut(&CallError) -> bool,
    ) -> Result<T, CallError> {
        let mut backoff = BACKOFF;
        let policy = |error: &CallError, _| {
            should_retry(error).then(|| {
                self.warn(request.action, error);
                backoff.next_pause()
            })
        };
        retry(async || self.call(request).await, policy).await
    }

    /// Logs a failed request, unless another one was logged recently.
    pub(crate) fn warn(&self, action: &str, error: &CallError) {
        if self
            .warned_at
            .get()
            .is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            self.warned_at.set(Some(Instant::now()));
            self.is_failing.set(true);
            let client = self.connector.client();
            warn!(
                endpoint = client.authority(),
                action,
                error = error.to_string(),
                "SQS request failed; retrying"
            );
        }
    }
}

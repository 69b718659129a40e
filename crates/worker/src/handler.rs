//! What a slot needs from a handler, whether that is a process or an HTTP service.

use std::collections::HashSet;
use std::time::Duration;

use hikyaku_backoff::Backoff;

use crate::error::WorkerError;
use crate::message::Message;

/// The pauses between attempts to reach a handler. The longest bounds the time until its recovery is noticed.
pub(crate) const BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(200), Duration::from_secs(15));

/// Processes one batch at a time. All methods may be cancelled.
pub(crate) trait Handler {
    /// Waits until an invocation is likely to reach the handler. Fails only if waiting cannot help.
    async fn ready(&mut self) -> Result<(), WorkerError>;

    /// Whether it is still ready.
    fn is_ready(&mut self) -> bool;

    /// Delivers a batch and waits for the outcome, at most until the timeout.
    async fn invoke(&mut self, messages: &[Message]) -> Outcome;

    /// Ends the handler's processes. An invocation that was cancelled is interrupted immediately.
    async fn stop(&mut self);
}

/// The result of an invocation. The texts are causes, for the log.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// The handler succeeded, except on the messages with these ids.
    Processed(HashSet<String>),
    /// The handler reported that the whole batch failed.
    Failed(String),
    /// The handler took the batch and then exited, disconnected or timed out, so the whole batch failed.
    Crashed(String),
    /// The handler did not take the batch.
    Fault(Fault, String),
}

/// The ways in which a handler does not take a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The batch did not reach the handler.
    Undelivered,
    /// The service's proxy responded that it is unavailable.
    Unavailable,
    /// The service or its proxy rejected the request for now, perhaps because of the other requests.
    Overloaded,
}

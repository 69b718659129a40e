//! The failures that end a worker.

use std::io;

use hikyaku_client::CallError;

use crate::options::InvalidOptions;

/// Why a worker exited other than by a graceful shutdown.
#[derive(Debug, thiserror::Error)]
pub enum WorkerError {
    /// The flags do not fit each other, or the queue.
    #[error(transparent)]
    Options(#[from] InvalidOptions),
    /// The endpoint rejected a request that the worker depends on.
    #[error("{action} failed for queue {queue:?}: {error}")]
    Rejected {
        /// The SQS action.
        action: &'static str,
        /// The name or URL of the queue.
        queue: String,
        /// The response.
        error: CallError,
    },
    /// The first response was not one of SQS.
    #[error("the endpoint is not an SQS endpoint (HTTP {0}): use a node's SQS port (listen)")]
    NotSqs(u16),
    /// The handler's program is missing or not executable.
    #[error("cannot run {program:?}: {error}")]
    Command {
        /// The first word of the command.
        program: String,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The watchdog, the metrics port or the signal handlers could not be set up.
    #[error("cannot {0}: {1}")]
    Setup(&'static str, io::Error),
    /// The shutdown timeout or a second signal ended the worker.
    #[error("shutdown was forced; unfinished messages will be delivered again")]
    Forced,
}

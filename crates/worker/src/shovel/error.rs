//! The failures that end a shovel.

use crate::error::WorkerError;

/// Why a shovel failed. An outage is not an error.
#[derive(Debug, thiserror::Error)]
pub enum ShovelError {
    /// The source rejected a request.
    #[error("source: {0}")]
    Source(WorkerError),
    /// The destination rejected a request, whatever its messages.
    #[error("destination: {0}")]
    Destination(WorkerError),
    /// Messages would circulate without end.
    #[error("the source and the destination are the same queue")]
    SameQueue,
    /// The order of a FIFO queue cannot be kept.
    #[error("the source returned a FIFO message without its MessageGroupId")]
    MissingGroup,
    /// Signals cannot be handled, or the shutdown was forced.
    #[error(transparent)]
    Process(WorkerError),
}

//! How the gateway of a development server passes a reset on to the server.

use tokio::sync::{mpsc, oneshot};

/// Takes requests for a reset.
pub type ResetRequests = mpsc::UnboundedSender<ResetRequest>;

/// Gets the result of a reset: an error if the server is empty, but its setup has failed.
pub type ResetRequest = oneshot::Sender<Result<(), String>>;

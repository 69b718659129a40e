//! Holds the requests of a development server until its startup is complete.
//!
//! Cluster nodes have no gate: they return 503 at once, so that the client retries on another node.

use std::time::Duration;

use hikyaku_aws::error::AwsError;
use tokio::sync::watch;

/// How long a request is held: less than the 60 s read timeout of the AWS SDKs.
const WAIT_LIMIT: Duration = Duration::from_secs(50);

/// Whether startup is complete. The default gate is always open.
#[derive(Clone, Debug, Default)]
pub struct StartupGate(Option<watch::Receiver<bool>>);

impl StartupGate {
    /// A gate that opens when the value becomes true. Dropping the sender before that fails all requests.
    #[must_use]
    pub fn new(is_open: watch::Receiver<bool>) -> Self {
        Self(Some(is_open))
    }

    pub(crate) fn is_open(&self) -> bool {
        self.0.as_ref().is_none_or(|is_open| *is_open.borrow())
    }

    /// Waits until the gate opens. Returns `ServiceUnavailable` if startup fails or takes too long.
    pub async fn wait(&self) -> Result<(), AwsError> {
        let Some(is_open) = self.0.as_ref().filter(|is_open| !*is_open.borrow()) else {
            return Ok(());
        };
        let mut is_open = is_open.clone();
        // Boxed, so that the futures of other requests do not grow by a timer.
        let opened = Box::pin(tokio::time::timeout(WAIT_LIMIT, is_open.wait_for(|it| *it)));
        match opened.await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(AwsError::service_unavailable()),
        }
    }
}

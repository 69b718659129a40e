//! Waits with deadlines, on the paused clock.

use std::time::Duration;

pub use hikyaku_test_support::wait::until;
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(60);

/// Runs a wait loop, and fails the test if it takes more than a minute.
pub async fn within_deadline<T>(what: &str, wait: impl Future<Output = T>) -> T {
    let result = timeout(DEADLINE, wait).await;
    result.unwrap_or_else(|_| panic!("timed out waiting until {what}"))
}

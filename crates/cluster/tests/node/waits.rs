//! Waits with deadlines, on the paused clock.

use std::time::Duration;

use tokio::time::{sleep, timeout};

const DEADLINE: Duration = Duration::from_secs(60);

/// Runs a wait loop, and fails the test if it takes more than a minute.
pub async fn within_deadline<T>(what: &str, wait: impl Future<Output = T>) -> T {
    let result = timeout(DEADLINE, wait).await;
    result.unwrap_or_else(|_| panic!("timed out waiting until {what}"))
}

/// Waits for a condition, at most a minute.
pub async fn until(what: &str, holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    within_deadline(what, wait).await;
}

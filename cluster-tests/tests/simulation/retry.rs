//! How simulated clients wait. Times are simulated, and do not count the machines' sleep.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::{Instant, sleep};

const LIMIT: Duration = Duration::from_secs(90);
const PAUSE: Duration = Duration::from_millis(100);

/// Paces the attempts of one step, and bounds them.
pub struct Retry {
    what: String,
    began: Instant,
    limit: Duration,
    pause: Duration,
    longest_pause: Duration,
}

impl Retry {
    pub fn new(what: &str) -> Self {
        Self::with_backoff(what, LIMIT, PAUSE, PAUSE)
    }

    /// The pause doubles after each attempt, up to the longest.
    pub fn with_backoff(
        what: &str,
        limit: Duration,
        pause: Duration,
        longest_pause: Duration,
    ) -> Self {
        Self {
            what: what.to_owned(),
            began: Instant::now(),
            limit,
            pause,
            longest_pause,
        }
    }

    pub fn with_limit(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    /// Pauses before the next attempt.
    ///
    /// # Panics
    /// After the limit.
    pub async fn after(&mut self, failure: impl Display) {
        let Self {
            what, began, limit, ..
        } = &*self;
        assert!(
            began.elapsed() < *limit,
            "{what}, after {limit:?}: {failure:#}"
        );
        sleep(self.pause).await;
        self.pause = self.longest_pause.min(self.pause * 2);
    }

    /// Repeats an attempt until it succeeds. The future is not `Send`.
    pub async fn run<T, E: Display>(mut self, mut attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
        loop {
            // Boxed, so that nested futures stay within the compiler's recursion limit.
            match Box::pin(attempt()).await {
                Ok(value) => return value,
                Err(error) => self.after(error).await,
            }
        }
    }
}

/// [`Retry::run`] with the usual limit and pause.
pub async fn retry<T, E: Display>(what: &str, attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    Retry::new(what).run(attempt).await
}

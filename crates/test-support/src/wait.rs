//! Polling with a deadline.
//!
//! An attempt is repeated only if its error comes from [`retry`] or [`retry_unless`]. Any other error ends the wait at once.

use std::fmt::{self, Debug, Display};
use std::thread;
use std::time::Duration;

use anyhow::{Context, anyhow};
use tokio::time::{Instant, sleep, timeout};

/// How long and how often to poll.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    limit: Duration,
    interval: Duration,
}

/// Why an attempt has to be repeated.
#[derive(Debug)]
struct Retry(String);

impl Wait {
    /// Polls every 100 ms for this long.
    pub const fn for_secs(limit: u64) -> Self {
        Self {
            limit: Duration::from_secs(limit),
            interval: Duration::from_millis(100),
        }
    }

    /// Sets the pause between two attempts.
    pub const fn every_ms(mut self, interval: u64) -> Self {
        self.interval = Duration::from_millis(interval);
        self
    }

    /// Repeats an attempt until it succeeds. After the deadline, the error has the last reason to retry. An attempt
    /// that alone takes longer than the limit is cancelled.
    pub async fn poll<T>(
        self,
        mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let started = Instant::now();
        loop {
            // Boxed, so that nested futures stay within the compiler's recursion limit.
            let result = timeout(self.limit, Box::pin(attempt())).await;
            if let Some(result) = self.conclude(started, result.context("an attempt hangs")?) {
                return result;
            }
            sleep(self.interval).await;
        }
    }

    /// As [`Wait::poll`], but blocks the thread.
    pub fn poll_blocking<T>(
        self,
        mut attempt: impl FnMut() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let started = Instant::now();
        loop {
            if let Some(result) = self.conclude(started, attempt()) {
                return result;
            }
            thread::sleep(self.interval);
        }
    }

    /// As [`Wait::poll`], for a condition.
    pub async fn until(
        self,
        what: &str,
        mut holds: impl AsyncFnMut() -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let reason = format!("waiting for {what}");
        self.poll(async || retry_unless(holds().await?, &reason))
            .await
    }

    /// The result of the wait, or `None` if it continues.
    fn conclude<T>(self, started: Instant, result: anyhow::Result<T>) -> Option<anyhow::Result<T>> {
        match result {
            Err(error) if error.is::<Retry>() => (started.elapsed() >= self.limit)
                .then(|| Err(anyhow!("timed out after {:?}: {error:#}", self.limit))),
            result => Some(result),
        }
    }
}

impl Display for Retry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// An error after which a wait continues.
pub fn retry(reason: impl Debug) -> anyhow::Error {
    anyhow::Error::msg(Retry(format!("{reason:?}")))
}

/// Fails with an error after which a wait continues, unless the condition holds.
pub fn retry_unless(holds: bool, reason: impl Display) -> anyhow::Result<()> {
    if holds {
        return Ok(());
    }
    Err(retry(format_args!("{reason}")))
}

/// Checks a condition every 10 ms of tokio's time, and panics after a minute. The future is `Send` if `holds` is.
pub async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let (wait, started) = (Wait::for_secs(60).every_ms(10), Instant::now());
    while !holds() {
        assert!(
            started.elapsed() < wait.limit,
            "not within a minute: {what}"
        );
        sleep(wait.interval).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_that_ask_for_it_are_retried() {
        let mut results = [Err(retry(1)), Err(anyhow!("fatal")), Ok(())].into_iter();
        let result = Wait::for_secs(60).poll_blocking(|| results.next().unwrap());
        assert_eq!(result.unwrap_err().to_string(), "fatal");
    }

    #[test]
    fn a_timeout_has_the_last_reason_and_ends_an_outer_wait() {
        let inner = || Wait::for_secs(0).poll_blocking(|| retry_unless(false, "empty"));
        let error = Wait::for_secs(60).poll_blocking(inner).unwrap_err();
        assert_eq!(error.to_string(), "timed out after 0ns: empty");
    }
}

//! Decides whether a failed request is sent again, and when. Both the admin port and SQS endpoints use it.

use hikyaku_admin_api::RequestKind;
use hikyaku_backoff::Backoff;
use hikyaku_client::retry::{Transient, jittered};
use std::time::Duration;
use tokio::time::sleep;

/// Retries of one request. Their pauses add up to between 3 and 6 seconds.
const RETRIES_MAX: u32 = 6;

/// The pauses before jitter.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::MAX);

/// Retries stop when rejected attempts have taken this long in total: the server has been retrying, too.
const ATTEMPTS_LIMIT: Duration = Duration::from_secs(15);

/// A 503 that takes longer is a timeout inside the server, after which a change may still be applied.
const REJECTION_LIMIT: Duration = Duration::from_secs(2);

/// The retries of one request.
pub struct RetryPolicy {
    kind: RequestKind,
    retries: u32,
    spent: Duration,
}

impl RetryPolicy {
    pub fn new(kind: RequestKind) -> Self {
        Self {
            kind,
            retries: 0,
            spent: Duration::ZERO,
        }
    }

    /// Pauses after an attempt that failed after `took`. Returns `false` immediately if there must be no retry.
    pub async fn pause(&mut self, failure: Transient, took: Duration) -> bool {
        let Some(pause) = self.next_pause(failure, took) else {
            return false;
        };
        sleep(jittered(pause)).await;
        true
    }

    /// The same without sleeping, and before jitter.
    pub fn next_pause(&mut self, failure: Transient, took: Duration) -> Option<Duration> {
        let is_safe = match (self.kind, failure) {
            (RequestKind::Once, _) | (RequestKind::Change, Transient::NoResponse) => false,
            (RequestKind::Change, Transient::Unavailable) => took < REJECTION_LIMIT,
            (RequestKind::Repeatable, _) | (RequestKind::Change, Transient::Throttled) => true,
        };
        // A long poll that loses its node near the end still fails over.
        if failure != Transient::NoResponse || self.retries > 0 {
            self.spent += took;
        }
        self.retries += 1;
        let pause = BACKOFF.pause_after(self.retries);
        (is_safe && self.retries <= RETRIES_MAX && self.spent < ATTEMPTS_LIMIT).then_some(pause)
    }
}

#[cfg(test)]
mod tests {
    use super::Transient::{NoResponse, Throttled, Unavailable};
    use super::{Duration, RetryPolicy, Transient};
    use hikyaku_admin_api::Declaration;

    fn pauses_ms(action: &str, failure: Transient, seconds: u64) -> Vec<u128> {
        let mut backoff = RetryPolicy::new(Declaration::of_action(action).kind);
        let pauses =
            std::iter::from_fn(|| backoff.next_pause(failure, Duration::from_secs(seconds)));
        pauses.map(|it| it.as_millis()).collect()
    }

    #[test]
    fn pauses_double_and_are_bounded() {
        assert_eq!(
            pauses_ms("SendMessage", Throttled, 0),
            [100, 200, 400, 800, 1600, 3200]
        );
        assert_eq!(pauses_ms("ListQueues", Unavailable, 10), [100]);
        assert_eq!(pauses_ms("ReceiveMessage", NoResponse, 20), [100]);
    }

    #[test]
    fn a_change_with_an_unknown_outcome_is_not_retried() {
        for action in ["SendMessage", "PurgeQueue", "DeleteQueue", "MoveMessages"] {
            assert!(pauses_ms(action, NoResponse, 0).is_empty());
            assert!(pauses_ms(action, Unavailable, 5).is_empty());
        }
    }
}

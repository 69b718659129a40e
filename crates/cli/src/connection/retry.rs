//! Decides whether a failed request is sent again, and when. Both the admin port and SQS endpoints use it.

use hikyaku_admin_api::RequestKind;
use std::time::Duration;
use tokio::time::sleep;

/// Retries of one request. Their pauses add up to between 3 and 6 seconds.
const RETRIES_MAX: u32 = 6;

/// The longest first pause; each retry doubles it.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// Retries stop when rejected attempts have taken this long in total: the server has been retrying, too.
const ATTEMPTS_LIMIT: Duration = Duration::from_secs(15);

/// A 503 that takes longer is a timeout inside the server, after which a change may still be applied.
const REJECTION_LIMIT: Duration = Duration::from_secs(2);

/// A failure that may be temporary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transient {
    /// The request was throttled, and had no effect.
    Throttled,
    /// HTTP 503, or its gRPC equivalent.
    Unavailable,
    /// The request may or may not have been applied.
    NoResponse,
}

impl Transient {
    /// Classifies an SQS error by its code.
    pub fn of_code(code: &str) -> Option<Self> {
        match code {
            "ServiceUnavailable" => Some(Self::Unavailable),
            // RequestThrottled, ThrottlingException, KmsThrottled and others.
            _ => code.contains("Throttl").then_some(Self::Throttled),
        }
    }

    /// Classifies an error by its HTTP status, which is all that a proxy provides.
    pub fn of_status(status: u16) -> Option<Self> {
        match status {
            429 => Some(Self::Throttled),
            503 => Some(Self::Unavailable),
            500 | 502 | 504 => Some(Self::NoResponse),
            _ => None,
        }
    }
}

/// Exponential backoff with jitter, for one request.
pub struct Backoff {
    kind: RequestKind,
    retries: u32,
    spent: Duration,
}

impl Backoff {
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
        sleep(pause.mul_f64(0.5 + fastrand::f64() / 2.0)).await;
        true
    }

    fn next_pause(&mut self, failure: Transient, took: Duration) -> Option<Duration> {
        let is_safe = match (self.kind, failure) {
            (RequestKind::Once, _) | (RequestKind::Change, Transient::NoResponse) => false,
            (RequestKind::Change, Transient::Unavailable) => took < REJECTION_LIMIT,
            (RequestKind::Repeatable, _) | (RequestKind::Change, Transient::Throttled) => true,
        };
        // A long poll that loses its node near the end still fails over.
        if failure != Transient::NoResponse || self.retries > 0 {
            self.spent += took;
        }
        let pause = FIRST_PAUSE * 2_u32.pow(self.retries);
        self.retries += 1;
        (is_safe && self.retries <= RETRIES_MAX && self.spent < ATTEMPTS_LIMIT).then_some(pause)
    }
}

#[cfg(test)]
mod tests {
    use super::Transient::{NoResponse, Throttled, Unavailable};
    use super::{Backoff, Duration, Transient};
    use hikyaku_admin_api::Declaration;

    fn pauses_ms(action: &str, failure: Transient, seconds: u64) -> Vec<u128> {
        let mut backoff = Backoff::new(Declaration::of_action(action).kind);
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

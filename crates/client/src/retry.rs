//! Retries, and the errors that they can overcome. The caller's policy decides, because it knows what is safe to repeat.

use std::time::{Duration, Instant};

use hikyaku_backoff::with_jitter;
use tokio::time::sleep;

use crate::error::CallError;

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
            "ServiceUnavailable" | "IDPCommunicationError" => Some(Self::Unavailable),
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

    /// Classifies a failed call.
    pub fn of_error(error: &CallError) -> Option<Self> {
        match error {
            CallError::Refused { status, code, .. } => {
                Self::of_code(code).or(Self::of_status(*status))
            }
            CallError::NoSession(error) => Self::of_error(error.cause.as_deref()?),
            CallError::Broken(error) => error.is_incomplete_message().then_some(Self::NoResponse),
            CallError::Connect(_) | CallError::TooSlow(_) | CallError::NotUnderstood(_) => None,
        }
    }
}

/// Repeats a call until it succeeds. `policy` gets each error with the duration of its attempt, and returns the pause
/// before jitter, or `None` to give up.
pub async fn retry<T>(
    mut call: impl AsyncFnMut() -> Result<T, CallError>,
    mut policy: impl FnMut(&CallError, Duration) -> Option<Duration>,
) -> Result<T, CallError> {
    loop {
        let began = Instant::now();
        let pause = match call().await {
            Ok(output) => return Ok(output),
            Err(error) => policy(&error, began.elapsed()).ok_or(error)?,
        };
        sleep(jittered(pause)).await;
    }
}

/// Shortens a pause at random, by up to half.
pub fn jittered(pause: Duration) -> Duration {
    with_jitter(pause, fastrand::f64())
}

/// Whether SQS or STS itself rejected the request as wrong, so that a retry is unlikely to help.
pub fn is_rejection(error: &CallError) -> bool {
    if let CallError::NoSession(error) = error {
        return error.cause.as_deref().is_some_and(is_rejection);
    }
    let CallError::Refused { status, code, .. } = error else {
        return false;
    };
    // An error without a name comes from a proxy.
    let is_temporary =
        code.starts_with('(') || Transient::of_code(code).is_some() || code == "OverLimit";
    (400..500).contains(status) && !matches!(status, 408 | 429) && !is_temporary
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{CallError, is_rejection};

    #[test]
    fn outages_and_limits_are_not_rejections() {
        for (status, code, expected) in [
            (400, "AWS.SimpleQueueService.NonExistentQueue", true),
            (403, "AccessDenied", true),
            (403, "RequestThrottled", false),
            (403, "OverLimit", false),
            (400, "IDPCommunicationError", false),
            (404, "(status 404)", false),
            (503, "ServiceUnavailable", false),
        ] {
            let error = CallError::Refused {
                status,
                code: code.to_owned(),
                message: String::new(),
            };
            assert_eq!(is_rejection(&error), expected, "{code}");
        }
        assert!(!is_rejection(&CallError::TooSlow(Duration::ZERO)));
    }
}

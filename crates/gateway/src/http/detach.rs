//! Copies requests that may wait for a long time out of hyper's read buffer.
//!
//! The headers and the body of a request refer to the buffer in which they arrived. hyper meanwhile allocates another
//! buffer, to notice a disconnect. Without the copy, a long poll would hold two buffers of at least 8 KiB, or three if
//! its body arrived separately.
//!
//! The head does not tell whether a request will wait. So the first requests after a pause are copied, and those of a
//! busy connection are not.

use std::time::Duration;

use http::request::Parts;
use http::{HeaderValue, Uri};
use tokio::time::Instant;

/// The body of a usual receive is shorter than this, in bytes.
pub(crate) const POLL_BODY_BYTES_MAX: usize = 1 << 10;

/// The least time between the starts of two requests that counts as a pause. An empty long poll takes at least a second.
const PAUSE_MIN: Duration = Duration::from_millis(500);

/// Enough for a consumer to delete ten messages one by one, and to poll again.
const REQUESTS_AFTER_PAUSE: u8 = 12;

/// The recent requests of one connection.
#[derive(Default)]
pub(super) struct RequestPace {
    last_start: Option<Instant>,
    requests_since_pause: u8,
}

impl RequestPace {
    /// Counts a request that starts now, and returns whether to copy it.
    pub(super) fn count_request(&mut self, now: Instant) -> bool {
        if self
            .last_start
            .replace(now)
            .is_some_and(|last| now - last >= PAUSE_MIN)
        {
            self.requests_since_pause = 0;
        }
        self.requests_since_pause = self.requests_since_pause.saturating_add(1);
        self.requests_since_pause <= REQUESTS_AFTER_PAUSE
    }
}

/// Replaces the parts of a head that refer to the read buffer by copies.
pub(super) fn detach_head(head: &mut Parts) {
    for value in head.headers.values_mut() {
        if let Ok(copy) = HeaderValue::from_bytes(value.as_bytes()) {
            *value = copy;
        }
    }
    if let Ok(copy) = Uri::try_from(head.uri.to_string()) {
        head.uri = copy;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_connection_copies_no_request_until_it_pauses() {
        let mut pace = RequestPace::default();
        let start = Instant::now();

        let copied = (0..1_000).filter(|_| pace.count_request(start)).count();

        assert_eq!(copied, usize::from(REQUESTS_AFTER_PAUSE));
        assert!(pace.count_request(start + PAUSE_MIN));
    }
}

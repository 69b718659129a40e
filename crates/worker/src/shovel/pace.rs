//! The rate limit. Unused time is not saved up, so no burst follows a pause.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// At a low rate, batches shrink so that about this many are sent in a second.
const BATCHES_PER_SECOND: u32 = 10;

/// Spaces batches evenly.
pub(super) struct Pace {
    per_second: Option<u32>,
    next_at: Cell<Option<Instant>>,
}

impl Pace {
    pub(super) fn new(per_second: Option<u32>) -> Self {
        Self {
            per_second,
            next_at: Cell::default(),
        }
    }

    pub(super) fn batch_size(&self, max: usize) -> usize {
        let size = self
            .per_second
            .unwrap_or(u32::MAX)
            .div_ceil(BATCHES_PER_SECOND);
        max.min(size as usize)
    }

    /// Reserves the time for `count` messages, and returns how long they must wait.
    pub(super) fn reserve(&self, count: usize, now: Instant) -> Duration {
        let Some(per_second) = self.per_second else {
            return Duration::ZERO;
        };
        let start = self.next_at.get().map_or(now, |next_at| next_at.max(now));
        self.next_at
            .set(Some(start + Duration::from_secs(count as u64) / per_second));
        start - now
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Pace};
    use crate::message::Message;

    #[test]
    fn batches_are_spaced_by_their_size_also_after_a_pause() {
        let (pace, start) = (Pace::new(Some(20)), Message::sample("a", None).received_at);
        let waits_ms = [(2, 0), (1, 0), (2, 0), (2, 60), (2, 60)].map(|(count, second)| {
            pace.reserve(count, start + Duration::from_secs(second))
                .as_millis()
        });
        assert_eq!(waits_ms, [0, 100, 150, 0, 100]);
        assert_eq!(
            [Some(1), Some(20), None].map(|rate| Pace::new(rate).batch_size(10)),
            [1, 2, 10]
        );
    }
}

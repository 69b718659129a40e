//! What the relay has looked up about each destination queue.

use std::collections::HashMap;
use std::time::Duration;

use hikyaku_client::SQS_BATCH_SIZE;
use tokio::time::Instant;

/// The least time between two lookups for a destination.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(60);

/// The most destinations that are cached. A full cache is emptied.
const DESTINATIONS_MAX: usize = 10_000;

/// The options of a queue that change how rows are sent to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Traits {
    /// The most messages of a request.
    pub(crate) batch_size: usize,
    /// Whether it accepts deduplication ids although it may be a standard queue.
    pub(crate) deduplicates: bool,
}

impl Default for Traits {
    fn default() -> Self {
        Self {
            batch_size: SQS_BATCH_SIZE,
            deduplicates: false,
        }
    }
}

/// The traits of each destination, and when they were set.
#[derive(Default)]
pub(crate) struct QueueTraits(HashMap<String, (Traits, Instant)>);

impl QueueTraits {
    pub(crate) fn get(&self, destination: &str) -> Traits {
        self.0
            .get(destination)
            .map(|(traits, _)| *traits)
            .unwrap_or_default()
    }

    pub(crate) fn set(&mut self, destination: &str, traits: Traits, now: Instant) {
        if self.0.len() >= DESTINATIONS_MAX {
            self.0.clear();
        }
        self.0.insert(destination.to_owned(), (traits, now));
    }

    /// Whether they are unknown or old.
    pub(crate) fn is_due(&self, destination: &str, now: Instant) -> bool {
        self.0
            .get(destination)
            .is_none_or(|(_, set_at)| now >= *set_at + LOOKUP_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traits_are_looked_up_once_a_minute_and_apply_meanwhile() {
        let (mut known, now) = (QueueTraits::default(), Instant::now());
        assert_eq!(
            (known.get("q"), known.is_due("q", now)),
            (Traits::default(), true)
        );
        let traits = Traits {
            batch_size: 100,
            deduplicates: true,
        };
        known.set("q", traits, now);
        for (later, is_due) in [(LOOKUP_INTERVAL / 2, false), (LOOKUP_INTERVAL, true)] {
            assert_eq!(
                (known.get("q"), known.is_due("q", now + later)),
                (traits, is_due)
            );
        }
    }
}

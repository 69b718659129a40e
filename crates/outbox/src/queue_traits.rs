//! How many messages each destination accepts in a request, as far as the relay has looked that up.

use std::collections::HashMap;
use std::time::Duration;

use hikyaku_client::SQS_BATCH_SIZE;
use tokio::time::Instant;

/// The least time between two lookups for a destination.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(60);

/// The most destinations that are cached. A full cache is emptied.
const DESTINATIONS_MAX: usize = 10_000;

/// The size of each destination, and when it was set.
#[derive(Default)]
pub(crate) struct BatchSizes(HashMap<String, (usize, Instant)>);

impl BatchSizes {
    pub(crate) fn get(&self, destination: &str) -> usize {
        self.0
            .get(destination)
            .map_or(SQS_BATCH_SIZE, |(size, _)| *size)
    }

    pub(crate) fn set(&mut self, destination: &str, size: usize, now: Instant) {
        if self.0.len() >= DESTINATIONS_MAX {
            self.0.clear();
        }
        self.0.insert(destination.to_owned(), (size, now));
    }

    /// Whether the caller is to look the size up. Until it has, and if it fails, the previous size applies.
    pub(crate) fn begin_lookup(&mut self, destination: &str, now: Instant) -> bool {
        let known = self.0.get(destination);
        let is_due = known.is_none_or(|(_, set_at)| now >= *set_at + LOOKUP_INTERVAL);
        if is_due {
            self.set(destination, self.get(destination), now);
        }
        is_due
    }
}

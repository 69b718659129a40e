//! Counts the messages that expired in the partitions that this node led.

use std::sync::atomic::{AtomicU64, Ordering};

use hikyaku_queue::ExpiryReason;

/// How many messages have expired for each reason since the start.
#[derive(Debug, Default)]
pub struct Expirations {
    retention: AtomicU64,
    time_to_live: AtomicU64,
}

impl Expirations {
    /// Counts messages.
    pub fn add(&self, reason: ExpiryReason, messages: u64) {
        let count = match reason {
            ExpiryReason::Retention => &self.retention,
            ExpiryReason::TimeToLive => &self.time_to_live,
        };
        count.fetch_add(messages, Ordering::Relaxed);
    }

    /// The counts, each with the name of its reason in metrics.
    pub fn by_reason(&self) -> [(&'static str, u64); 2] {
        [("retention", &self.retention), ("ttl", &self.time_to_live)]
            .map(|(name, count)| (name, count.load(Ordering::Relaxed)))
    }
}

//! The resources that all HTTP subscriptions of a process may hold together.

/// The limits for the requests to HTTP subscriptions, confirmations included.
#[derive(Clone, Copy, Debug)]
pub struct WebhookConfig {
    /// File descriptors for requests, idle connections and DNS lookups.
    pub descriptors: usize,
    /// The part of the node's body memory that requests may hold, in bytes.
    pub body_bytes: usize,
}

/// Bounds the buffers that idle connections hold.
const IDLE_CONNECTIONS_MAX: usize = 64;

/// Bounds the threads of lookups.
const LOOKUPS_MAX: usize = 256;

/// The system's resolver can keep a socket open to each of three name servers.
const DESCRIPTORS_PER_LOOKUP: usize = 3;

impl Default for WebhookConfig {
    fn default() -> Self {
        Self {
            descriptors: 4_096,
            body_bytes: 64 << 20,
        }
    }
}

impl WebhookConfig {
    /// The most requests in progress. Each has one socket at a time, also while it connects.
    #[must_use]
    pub fn requests(self) -> usize {
        let others = self.idle_connections() + self.lookups() * DESCRIPTORS_PER_LOOKUP;
        self.descriptors.saturating_sub(others).max(1)
    }

    /// The memory for prefetched messages, in addition to `body_bytes`.
    pub(crate) fn prefetch_bytes(self) -> usize {
        self.body_bytes / 2
    }

    pub(super) fn idle_connections(self) -> usize {
        (self.descriptors / 7).min(IDLE_CONNECTIONS_MAX)
    }

    pub(super) fn lookups(self) -> usize {
        (self.descriptors / 4 / DESCRIPTORS_PER_LOOKUP).clamp(1, LOOKUPS_MAX)
    }
}

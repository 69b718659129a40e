//! What the transport counts.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Counted since the start, over all peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransportStats {
    /// Votes, heartbeats and transfers.
    pub control: StreamStats,
    /// Requests with entries.
    pub append: StreamStats,
    /// Commands of this node's clients for partitions that peers lead.
    pub forward: StreamStats,
}

/// Counted since the start, over the streams of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamStats {
    /// Streams opened. More than one for each peer means that some were lost.
    pub opened: u64,
    /// Messages sent, each with any number of requests.
    pub messages: u64,
    /// Requests sent.
    pub requests: u64,
}

/// The counters of the requests that are not Raft's.
#[derive(Default)]
pub struct RequestCounters {
    /// The streams of commands.
    pub forward: StreamCounters,
    /// The gRPC calls of the node service.
    pub calls: AtomicU64,
}

/// The counters of the streams of one kind. Clones count together.
#[derive(Clone, Default)]
pub struct StreamCounters(Arc<Counters>);

#[derive(Default)]
struct Counters {
    opened: AtomicU64,
    messages: AtomicU64,
    requests: AtomicU64,
}

impl StreamCounters {
    pub fn opened(&self) {
        self.0.opened.fetch_add(1, Ordering::Relaxed);
    }

    pub fn sent(&self, requests: usize) {
        self.0.messages.fetch_add(1, Ordering::Relaxed);
        self.0
            .requests
            .fetch_add(requests as u64, Ordering::Relaxed);
    }

    pub fn read(&self) -> StreamStats {
        StreamStats {
            opened: self.0.opened.load(Ordering::Relaxed),
            messages: self.0.messages.load(Ordering::Relaxed),
            requests: self.0.requests.load(Ordering::Relaxed),
        }
    }
}

//! Tracks the snapshots that this node repeatedly fails to send.
//!
//! openraft keeps one link for all attempts to send a snapshot to a replica. It drops the link when the snapshot is
//! installed or no longer needed, and the link's failure disappears with it.

use std::sync::{Arc, MutexGuard, Weak};

use hikyaku_tasks::Mutex;

/// Consecutive failures after which a snapshot is reported. Fewer are normal while the receiver opens its replica.
const REPORTED_FROM: u32 = 3;

/// A snapshot that repeatedly cannot be sent to a reachable node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFailure {
    /// The Raft group.
    pub group: u64,
    /// The receiving node.
    pub node: u64,
    /// The latest error.
    pub cause: String,
}

/// The failures of one link. Clones share the list of all links' failures.
#[derive(Clone, Default)]
pub struct Failures {
    count: u32,
    reported: Option<Arc<SnapshotFailure>>,
    all: Arc<Mutex<Vec<Weak<SnapshotFailure>>>>,
}

impl Failures {
    /// Counts a failure and returns the count. `None` is for an unreachable node, which is reported elsewhere.
    pub fn record(&mut self, failure: Option<SnapshotFailure>) -> u32 {
        self.count = self.count.saturating_add(1);
        self.reported = failure
            .filter(|_| self.count >= REPORTED_FROM)
            .map(Arc::new);
        let mut all = self.lock();
        all.retain(|failure| failure.strong_count() > 0);
        all.extend(self.reported.as_ref().map(Arc::downgrade));
        self.count
    }

    /// The failures of all links, by group and node.
    pub fn all(&self) -> Vec<SnapshotFailure> {
        let mut all: Vec<_> = self.lock().iter().filter_map(Weak::upgrade).collect();
        all.sort_by_key(|failure| (failure.group, failure.node));
        all.dedup_by_key(|failure| (failure.group, failure.node));
        all.into_iter().map(Arc::unwrap_or_clone).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Weak<SnapshotFailure>>> {
        self.all.lock()
    }
}

//! Whether a replica takes part in its group: not before its log is known to have all that it confirmed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_proto::node::hosted_replica::Standing as Wire;
use hikyaku_storage::LogId;
use hikyaku_tasks::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// How long a reported commit restricts votes: long enough for the reporter to be elected. Bounded, since the reporter
/// may have diverged.
const REPORT_LIFETIME: Duration = Duration::from_secs(10);

/// Whether the log of a replica is an old copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStatus {
    /// Not enough other nodes have answered yet. It takes part in nothing.
    Checking,
    /// It has all that it ever confirmed.
    Current,
    /// It lacks something that it had confirmed. It takes part in nothing.
    Old,
    /// It is old, and so are too many others. It follows, and votes for a candidate that has this entry.
    Restarting {
        /// The last entry of the most complete copy.
        from: LogId,
    },
    /// It has committed entries that its group does not have. It rejects all requests and keeps its data.
    Diverged,
}

impl CopyStatus {
    pub fn to_wire(self) -> Wire {
        match self {
            Self::Checking => Wire::Checking,
            Self::Current => Wire::Current,
            Self::Old | Self::Restarting { .. } => Wire::Old,
            Self::Diverged => Wire::Diverged,
        }
    }
}

/// Whether one replica takes part in its group; asked wherever it could. Clones share the answer.
#[derive(Clone)]
pub struct Participation {
    status: Arc<Mutex<CopyStatus>>,
    /// Whether a forced recovery relies on this replica not to vote while it is stale. Set under the lock of `status`.
    is_held: Arc<AtomicBool>,
    /// The highest entry that another replica recently reported as committed, and when.
    reported: Arc<Mutex<Option<(LogId, Instant)>>>,
    /// True while a comparison of its history with those of the other replicas is requested.
    pub needs_comparison: watch::Sender<bool>,
}

impl Participation {
    pub fn new(status: CopyStatus) -> Self {
        Self {
            status: Arc::new(Mutex::new(status)),
            is_held: Arc::default(),
            reported: Arc::default(),
            needs_comparison: watch::Sender::new(false),
        }
    }

    pub fn status(&self) -> CopyStatus {
        *self.lock()
    }

    pub fn set(&self, status: CopyStatus) {
        *self.lock() = status;
    }

    /// Keeps the replica out of a restart of its group from stale replicas, until the node restarts. A replica that is
    /// catching up in such a restart stops.
    pub fn hold(&self) {
        let mut status = self.lock();
        self.is_held.store(true, Ordering::Relaxed);
        if matches!(*status, CopyStatus::Restarting { .. }) {
            *status = CopyStatus::Old;
        }
    }

    pub fn is_held(&self) -> bool {
        self.is_held.load(Ordering::Relaxed)
    }

    /// Sets the status of a stale replica whose group restarts by itself. Returns `false` if the replica is held.
    pub fn resume(&self, next: CopyStatus) -> bool {
        let mut status = self.lock();
        let is_free = !self.is_held();
        if is_free {
            *status = next;
        }
        is_free
    }

    /// Whether requests of other replicas are put to it.
    pub fn takes_requests(&self) -> bool {
        matches!(
            self.status(),
            CopyStatus::Current | CopyStatus::Restarting { .. }
        )
    }

    /// Whether it may ask to lead.
    pub fn campaigns(&self) -> bool {
        self.status() == CopyStatus::Current
    }

    /// Whether it may vote for a candidate whose log ends there.
    pub fn votes_for(&self, last: Option<LogId>) -> bool {
        match self.status() {
            CopyStatus::Checking | CopyStatus::Old | CopyStatus::Diverged => false,
            CopyStatus::Current => last >= self.reported().map(|(id, _)| id),
            CopyStatus::Restarting { from } => last >= Some(from),
        }
    }

    /// Records an entry that another replica has committed. Only a majority of stale replicas could elect a
    /// candidate without it.
    pub fn note_committed(&self, id: LogId) {
        let mut reported = self.reported();
        if reported.is_none_or(|(highest, _)| id >= highest) {
            *reported = Some((id, Instant::now()));
        }
    }

    fn reported(&self) -> MutexGuard<'_, Option<(LogId, Instant)>> {
        let mut reported = self.reported.lock();
        reported.take_if(|(_, at)| at.elapsed() >= REPORT_LIFETIME);
        reported
    }

    fn lock(&self) -> MutexGuard<'_, CopyStatus> {
        self.status.lock()
    }
}

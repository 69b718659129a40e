//! Whether a replica takes part in its group: not before its log is known to have all that it confirmed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_proto::node::hosted_replica::Standing as Wire;
use hikyaku_storage::LogId;
use hikyaku_tasks::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// How long a reported entry restricts votes: long enough for the reporter to be elected, even if a wrong clock lets
/// it campaign only every 10 s. Bounded, since the reporter may have diverged or stopped.
pub(super) const REPORT_LIFETIME: Duration = Duration::from_secs(15);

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
    /// The highest entry that another replica recently reported and that may be committed.
    reported: RecentMaximum<LogId>,
    /// The highest term of an entry that another replica reported while this replica was starting.
    term_at_start: RecentMaximum<u64>,
    /// True while a comparison of its history with those of the other replicas is requested.
    pub needs_comparison: watch::Sender<bool>,
}

impl Participation {
    pub fn new(status: CopyStatus) -> Self {
        Self {
            status: Arc::new(Mutex::new(status)),
            is_held: Arc::default(),
            reported: RecentMaximum(Arc::default()),
            term_at_start: RecentMaximum(Arc::default()),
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

    /// Whether it may start an election with a log that ends there. A candidate votes for itself.
    pub fn campaigns_with(&self, last: Option<LogId>) -> bool {
        self.campaigns() && self.votes_for(last)
    }

    /// Whether it may vote for a candidate whose log ends there.
    pub fn votes_for(&self, last: Option<LogId>) -> bool {
        match self.status() {
            CopyStatus::Checking | CopyStatus::Old | CopyStatus::Diverged => false,
            CopyStatus::Current => last >= self.reported.get(),
            CopyStatus::Restarting { from } => last >= Some(from),
        }
    }

    /// Makes the replica vote only for candidates that have this entry, for [`REPORT_LIFETIME`]. If the entry is
    /// committed, only the votes of stale replicas could elect another candidate.
    pub fn require_entry(&self, id: LogId) {
        self.reported.raise(id);
    }

    /// Makes the replica reject leaders of earlier terms, for [`REPORT_LIFETIME`]. A replica from an image may have
    /// forgotten that it voted in `term`.
    pub fn reject_leaders_before(&self, term: u64) {
        self.term_at_start.raise(term);
    }

    /// Whether it may accept entries from the leader of this term.
    pub fn follows(&self, term: u64) -> bool {
        Some(term) >= self.term_at_start.get()
    }

    fn lock(&self) -> MutexGuard<'_, CopyStatus> {
        self.status.lock()
    }
}

/// The highest value that was reported, until [`REPORT_LIFETIME`] after its last report. Clones share the value.
#[derive(Clone)]
struct RecentMaximum<T>(Arc<Mutex<Option<(T, Instant)>>>);

impl<T: Copy + Ord> RecentMaximum<T> {
    fn get(&self) -> Option<T> {
        self.lock().map(|(value, _)| value)
    }

    fn raise(&self, value: T) {
        let mut highest = self.lock();
        if highest.is_none_or(|(highest, _)| value >= highest) {
            *highest = Some((value, Instant::now()));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<(T, Instant)>> {
        let mut highest = self.0.lock();
        highest.take_if(|(_, at)| at.elapsed() >= REPORT_LIFETIME);
        highest
    }
}

//! What has come of a snapshot that another node sends, until it is complete.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_storage::Install;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use tonic::Status;

use super::state_pieces::ReceivedState;

/// How long what came of an interrupted transfer is kept: it holds disk space and memory.
const KEPT: Duration = Duration::from_secs(300);

/// The same on a disk that is short of space.
const KEPT_WITHOUT_ROOM: Duration = Duration::from_secs(15);

/// How long snapshots are declined after one did not fit. Meanwhile its space is freed, and other groups catch up.
const DECLINED_FOR: Duration = Duration::from_secs(15);

const NO_SPACE: &str = "its disk has no space for the snapshot";

/// A group's snapshot that is not complete yet, if there is one. The transfer that writes to it holds the
/// lock.
#[derive(Default)]
pub struct Incoming {
    pub partial: Arc<Mutex<Option<Partial>>>,
    /// Cloned for as long as a complete snapshot is being installed.
    pub installing: Arc<()>,
    /// The group is closed here: nothing is taken any longer.
    closed: Arc<watch::Sender<bool>>,
    /// When a snapshot last did not fit on the disk.
    declined_at: hikyaku_tasks::Mutex<Option<Instant>>,
}

/// What has come of a snapshot.
pub struct Partial {
    /// The manifest, without vote and state summary: a new leader may send the same snapshot.
    pub name: wire::SnapshotManifest,
    pub install: Install,
    /// Bodies before this one are here.
    pub next: (u64, u32),
    pub state: ReceivedState,
    pub touched: Instant,
}

impl Incoming {
    /// Whether a snapshot is being received or installed.
    pub fn is_active(&self) -> bool {
        self.partial.try_lock().is_err() || Arc::strong_count(&self.installing) > 1
    }

    /// Declines snapshots for a while, because one did not fit. Returns the response to its sender.
    pub fn decline(&self) -> Status {
        *self.declined_at.lock() = Some(Instant::now());
        refused(NO_SPACE)
    }

    /// Fails while snapshots are declined.
    pub fn check_not_declining(&self) -> Result<(), Status> {
        match *self.declined_at.lock() {
            Some(declined_at) if declined_at.elapsed() < DECLINED_FOR => Err(refused(NO_SPACE)),
            _ => Ok(()),
        }
    }

    /// Drops what came of a transfer that was not continued.
    pub fn drop_abandoned(&self, has_room: bool) {
        let kept = if has_room { KEPT } else { KEPT_WITHOUT_ROOM };
        if let Ok(mut partial) = self.partial.try_lock()
            && partial
                .as_ref()
                .is_some_and(|partial| partial.touched.elapsed() > kept)
        {
            *partial = None;
        }
    }

    /// Takes nothing any longer, and drops what has come.
    pub async fn close(&self) {
        self.closed.send_replace(true);
        // The transfer that holds the lock stops waiting for its sender, and finishes with the disk.
        *self.partial.lock().await = None;
    }

    /// Waits for something unless the group is closed before it is there.
    pub async fn unless_closed<T>(
        &self,
        something: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut closed = self.closed.subscribe();
        // Losing the wait for a piece ends the transfer.
        tokio::select! {
            biased;
            _ = closed.wait_for(|closed| *closed) => Err(refused("the group was closed on this node")),
            there = something => there,
        }
    }
}

/// The answer to a sender that should not try again.
pub fn refused(what: impl ToString) -> Status {
    Status::failed_precondition(what.to_string())
}

//! Replicas that cannot run: why they cannot, and what a forced recovery can save of them.
//!
//! A replica that fails to open is tried again. If one entry keeps panicking, the replica is given up like a corrupted one.
//! Nothing of that is written to the disk, so the next start tries again, perhaps with a corrected release.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use hikyaku_proto::node as wire;
use hikyaku_proto::node::hosted_replica::Standing;
use hikyaku_storage::GroupLog;
use hikyaku_tasks::Mutex;

use crate::blocking::on_disk;
use crate::consensus::codec;
use crate::consensus::state_machine::{AnyMachine, AppliedPoint};
use crate::group::fetch::BodyFetcher;
use crate::group::only_voter::{PANICS_MAX, StoppedReplica, Takeover};
use crate::old_copy::progress::Progress;

/// The failures of this node's replicas, by group.
#[derive(Default)]
pub struct Failures(Mutex<BTreeMap<u64, Failure>>);

#[derive(Default)]
struct Failure {
    /// Why the latest attempt to open the replica has failed.
    open_error: Option<String>,
    /// The entry that panicked last, and how often. An open does not reset it, since the entry may be applied only later.
    panic_index: u64,
    panics: u32,
    /// Alive while `keep` reads the log.
    examination: Weak<()>,
    closed: Option<Arc<FailedReplica>>,
}

/// A replica that was given up and closed.
pub struct FailedReplica {
    /// The last entry that it can apply, and the members at that entry.
    pub survivor: wire::Survivor,
    /// The replica's id.
    pub id: u64,
    pub log: GroupLog,
    pub fetcher: BodyFetcher,
    /// Locked during a recovery.
    stopped: tokio::sync::Mutex<StoppedReplica>,
}

impl Failures {
    /// Counts a panic of the machine, if it had one, and gives the replica up after too many.
    pub fn count_panic(&self, group: u64, machine: &dyn AnyMachine, log: &GroupLog) {
        let Some(index) = machine.panicked_at() else {
            return;
        };
        let mut failures = self.0.lock();
        let failure = failures.entry(group).or_default();
        if failure.panic_index != index {
            failure.panic_index = index;
            failure.panics = 0;
        }
        failure.panics += 1;
        let gives_up = failure.panics >= PANICS_MAX;
        drop(failures);
        if gives_up {
            log.give_up(&format!("entry {index} panics each time it is applied"));
        }
    }

    /// Records the outcome of an attempt to open a replica.
    pub fn note_open(&self, group: u64, error: Option<&io::Error>) {
        let mut failures = self.0.lock();
        let failure = failures.entry(group).or_default();
        failure.open_error = error.map(ToString::to_string);
        failure.closed = None;
    }

    /// The errors of the replicas that have failed to open.
    pub fn open_errors(&self) -> BTreeMap<u64, String> {
        let failures = self.0.lock();
        failures
            .iter()
            .filter_map(|(group, failure)| Some((*group, failure.open_error.clone()?)))
            .collect()
    }

    /// Keeps a replica that was given up for a forced recovery. Its machine has to be retired.
    pub async fn keep(&self, group: u64, stopped: StoppedReplica, fetcher: BodyFetcher) {
        let examination = Arc::new(());
        self.0.lock().entry(group).or_default().examination = Arc::downgrade(&examination);
        let examined = stopped.clone();
        let (last, membership) = on_disk(stopped.work, move || examined.salvageable_state()).await;
        let progress = Progress {
            last: last.as_ref().map(codec::log_id_to_storage),
            ..Progress::end_of(&stopped.log)
        };
        let failed = FailedReplica {
            survivor: wire::Survivor {
                progress: Some(progress.to_wire(group, stopped.replica)),
                standing: Standing::Old.into(),
                membership: Some(codec::membership_to_wire(&membership)),
                known_term: progress.term,
            },
            id: stopped.replica,
            log: stopped.log.clone(),
            fetcher,
            stopped: tokio::sync::Mutex::new(stopped),
        };
        self.0.lock().entry(group).or_default().closed = Some(Arc::new(failed));
    }

    /// Whether it is still unknown how much some closed replica can apply.
    pub fn is_examining(&self) -> bool {
        let failures = self.0.lock();
        failures
            .values()
            .any(|failure| failure.examination.strong_count() > 0)
    }

    /// The replica of a group, if it was given up and closed.
    pub fn closed(&self, group: u64) -> Option<Arc<FailedReplica>> {
        self.0.lock().get(&group)?.closed.clone()
    }

    /// Forgets a replica that was dropped.
    pub fn forget(&self, group: u64) {
        self.0.lock().remove(&group);
    }
}

impl FailedReplica {
    /// How far the replica has applied its log.
    pub async fn applied(&self) -> AppliedPoint {
        let applied = self.stopped.lock().await.machine.applied();
        *applied.borrow()
    }

    /// Makes the replica the only voter of its group, with all that it can apply. Its owner then opens it again.
    /// Returns `None` if an earlier call has done so. `clear_marks` runs before the replica can be opened, which would
    /// otherwise be taken for stale again.
    pub async fn continue_alone(
        &self,
        takeover: Takeover,
        clear_marks: impl FnOnce(),
    ) -> io::Result<Option<wire::RecoveredLog>> {
        let stopped = self.stopped.lock().await;
        if !stopped.log.is_lost() {
            return Ok(None);
        }
        let recovered = stopped.become_only_voter(takeover).await?;
        clear_marks();
        stopped.log.reinstate();
        Ok(Some(recovered))
    }
}

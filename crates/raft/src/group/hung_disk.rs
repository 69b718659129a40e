//! Moves leadership away from a node whose disk hangs.
//!
//! Such a leader still sends heartbeats, and commits with its followers' disks, so no election would replace it. It
//! resigns in favour of a voter that has just flushed an entry promptly. If all disks stall, there is no such voter, and
//! the leader stays.
//!
//! The replicas of the node also start no elections (`election_timer`), and reject entries, votes and leadership
//! (`transport::stream_server`). That includes hung reads: a replica that cannot read an entry cannot pass it on, so it
//! must not hold the only copy after the leader has failed.
//!
//! If only reads hang, and the other voters with a working disk are no majority, a replica takes part all the same.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_storage::{DiskState, DiskWatchdog, Log};
use openraft::async_runtime::WatchReceiver;
use tokio::time::{sleep, timeout};

use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::tick::until_tick;

/// How long a successor may take to flush an entry. A disk that needs longer is about to count as hung itself.
const PROBE_TIMEOUT: Duration = Duration::from_millis(2_500);

/// How often the successors are checked. In the first interval, the returns of interrupted receives are committed.
const CHECK_INTERVAL: Duration = Duration::from_millis(400);

/// How long a node may take to respond before its voter counts as failed.
const PRESENCE_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs the disk's watchdog, and resigns while the disk hangs. Runs until it is aborted.
pub async fn run(directory: Directory, log: Log) {
    let disk = log.watchdog();
    let ticks = async {
        loop {
            sleep(until_tick(DiskWatchdog::TICK)).await;
            disk.tick();
        }
    };
    let resignations = async {
        loop {
            disk.reaches(DiskState::Hung).await;
            let groups = directory.all();
            tokio::select! {
                biased;
                () = disk.recovers() => {}
                _ = join_all(groups.iter().map(|core| core.respond_to_hang())) => sleep(CHECK_INTERVAL).await,
            }
        }
    };
    tokio::join!(ticks, resignations);
}

impl GroupCore {
    /// Whether this replica rejects entries, votes and leadership because its disk hangs.
    pub fn is_suspended_by_disk(&self) -> bool {
        let disk = self.log.watchdog();
        if self.is_needed_for_quorum.load(Ordering::Relaxed) {
            disk.writes_hang()
        } else {
            disk.is_hung()
        }
    }

    /// Waits until this replica accepts entries again.
    pub async fn wait_until_disk_is_usable(&self) {
        while self.is_suspended_by_disk() {
            timeout(CHECK_INTERVAL, self.log.watchdog().recovers())
                .await
                .ok();
        }
    }

    /// Notes whether the quorum needs this replica, and resigns if another voter would serve better.
    async fn respond_to_hang(&self) {
        let working = self.working_voters().await;
        let is_needed = !is_majority(&working, &self.view().sets);
        self.is_needed_for_quorum
            .store(is_needed, Ordering::Relaxed);
        if !working.is_empty() || self.log.watchdog().writes_hang() {
            self.try_to_resign(&working).await;
        }
    }

    /// The other voters that respond, and whose disks do not hang.
    async fn working_voters(&self) -> BTreeSet<u64> {
        let limit = self.with_allowance(PRESENCE_TIMEOUT);
        let mut voters = self.view().members().voters;
        voters.remove(&self.replica);
        let mut probes = Vec::new();
        for (replica, voter) in voters {
            let response = timeout(limit, self.fetcher.serves_reads(voter.node, self.id));
            probes.push(async move { (response.await == Ok(true)).then_some(replica) });
        }
        let responses = join_all(probes).await;
        responses.into_iter().flatten().collect()
    }

    /// Whether this replica has given up the leadership of `term`. Its core learns of the successor only after a flush.
    pub fn has_resigned(&self, term: u64) -> bool {
        self.resigned_term.load(Ordering::Relaxed) == term
    }

    /// Returns `None` if this replica does not lead, or has no successor.
    async fn try_to_resign(&self, working: &BTreeSet<u64>) -> Option<()> {
        let term = self.leadership.borrow().term;
        if self.has_resigned(term) || !self.is_replaceable() {
            return None;
        }
        let limit = self.with_allowance(PROBE_TIMEOUT);
        let successor = timeout(limit, self.probe_successors(working)).await.ok()?;
        self.transfer_term.store(term, Ordering::Relaxed);
        self.raft()
            .trigger()
            .transfer_leader(successor)
            .await
            .ok()?;
        self.resigned_term.store(term, Ordering::Relaxed);
        self.leadership.send_modify(|leadership| {
            if leadership.term == term {
                leadership.serving = false;
                leadership.leader_node = None;
            }
        });
        tracing::warn!(
            group = self.id,
            successor,
            "the disk hangs; transferring leadership"
        );
        Some(())
    }

    /// Whether this replica leads, and the other voters could elect one that has caught up. A voter that flushes no
    /// probes falls behind, which bounds their number.
    fn is_replaceable(&self) -> bool {
        let mut view = self.view();
        view.heard.remove(&self.replica);
        is_majority(&view.heard, &view.sets)
            && view.best_successor(self.replica, false, |_| ()).is_some()
    }

    /// Appends an empty entry, and waits for a voter that has flushed it.
    async fn probe_successors(&self, working: &BTreeSet<u64>) -> u64 {
        let last_index = self.log.state().last.map_or(0, |id| id.index);
        let raft = self.raft();
        // The response is not needed, and may depend on this node's disk.
        let _ = tokio::join!(
            timeout(CHECK_INTERVAL, raft.write_blank()),
            sleep(CHECK_INTERVAL)
        );
        loop {
            if let Some(successor) = self.successor_beyond(last_index, working) {
                return successor;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// A voter that can lead at once, and has flushed an entry after `index`. A voter whose reads hang only replaces a
    /// leader that cannot write.
    fn successor_beyond(&self, index: u64, working: &BTreeSet<u64>) -> Option<u64> {
        let metrics = self.raft().metrics();
        let flushed = metrics.borrow_watched().replication.clone()?;
        let mut view = self.view();
        let accepts_hung_reads = self.log.watchdog().writes_hang();
        view.heard.retain(|replica| {
            let last = flushed.get(replica).and_then(Option::as_ref);
            last.is_some_and(|last| last.index() > index)
                && (accepts_hung_reads || working.contains(replica))
        });
        // The hash spreads the groups over the nodes.
        let preference = |node: u64| (node ^ self.id).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        view.best_successor(self.replica, false, preference)
    }
}

/// Whether the replicas are a majority of each set of voters.
fn is_majority(replicas: &BTreeSet<u64>, voter_sets: &[BTreeSet<u64>]) -> bool {
    voter_sets
        .iter()
        .all(|voters| 2 * voters.intersection(replicas).count() > voters.len())
}

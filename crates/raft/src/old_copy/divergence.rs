//! Protects the data of a replica whose committed entries conflict with those of its group.
//!
//! A conflict does not show which side has the majority. So a conflicting request is only rejected here, and the
//! checker then compares the histories of all replicas.

use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_storage::Checkpoint;

use super::participation::CopyStatus;
use super::progress::Progress;
use crate::consensus::history::{Comparison, History};
use crate::group::GroupCore;
use crate::group::directory::Directory;

/// How long a comparison may take. Longer than the checker waits for unreachable nodes.
const COMPARISON_LIMIT: Duration = Duration::from_secs(3);

/// A leader's request would overwrite committed entries.
#[derive(Debug, thiserror::Error)]
#[error("the leader's log conflicts with entries that this replica has committed")]
pub struct Conflict;

/// Rejects an append request from a leader whose log conflicts with the applied entries.
pub fn check_append(core: &GroupCore, append: &wire::Append) -> Result<(), Conflict> {
    let entries = append.entries.iter().filter_map(|entry| entry.id);
    let mut ids = append.prev.into_iter().chain(entries);
    let history = core.machine.history();
    let conflicts = ids.any(|id| history.contradicts(id.index, id.term));
    drop(history);
    // A deposed leader may have any uncommitted entries. Raft rejects it, and tells it the current term.
    let is_deposed = || {
        append
            .vote
            .is_none_or(|it| it.term < Progress::end_of(&core.log).term)
    };
    reject_if(core, conflicts && !is_deposed())
}

/// Rejects a snapshot that conflicts with the applied entries.
pub fn check_snapshot(core: &GroupCore, snapshot: &Checkpoint) -> Result<(), Conflict> {
    let theirs = History::new(&snapshot.leaders, snapshot.id.index);
    let compared = core.machine.history().compare(&theirs);
    reject_if(core, compared == Comparison::Conflicting)
}

/// Records an entry that another replica has committed, or requests a comparison if it conflicts with the applied ones.
pub fn check_report(core: &GroupCore, report: &wire::ReplicaProgress) {
    let Some(id) = Progress::from_wire(report).last else {
        return;
    };
    if core.machine.history().contradicts(id.index, id.leader.term) {
        core.participation.needs_comparison.send_replace(true);
    } else {
        core.participation.require_entry(id);
    }
}

fn reject_if(core: &GroupCore, conflicts: bool) -> Result<(), Conflict> {
    if conflicts {
        core.participation.needs_comparison.send_replace(true);
        return Err(Conflict);
    }
    Ok(())
}

/// Compares the local replica of a group with the others; true if it has diverged or the comparison timed out.
pub async fn may_have_diverged(directory: &Directory, group: u64) -> bool {
    let Some(core) = directory.group(group).filter(|it| !it.log.is_lost()) else {
        return false;
    };
    let mut pending = core.participation.needs_comparison.subscribe();
    core.participation.needs_comparison.send_replace(true);
    directory.wake_checker();
    // Two allowances are the four round trips by which the queries are extended.
    let limit = core.with_allowance(core.with_allowance(COMPARISON_LIMIT));
    let compared = tokio::time::timeout(limit, pending.wait_for(|it| !it));
    let timed_out = compared.await.is_err();
    timed_out || core.participation.status() == CopyStatus::Diverged
}

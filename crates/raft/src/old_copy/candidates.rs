//! Keeps a replica that has just started from electing a leader that lacks a committed entry.
//!
//! The replica may be from an image that no node has noticed. Every committed entry that the image has lost is still in
//! the log of another voter. So the other nodes report where the logs of their voters end, and for some seconds the replica
//! votes only for a candidate whose log reaches as far, and rejects the leaders of earlier terms.
//! If the voter with the longest log stops, the group waits that long.

use hikyaku_proto::node as wire;
use hikyaku_storage::{GroupId, Log};

use super::participation::CopyStatus;
use super::progress::Progress;
use super::remembered::{Mark, RememberedReplicas};
use super::volume::end_of;
use super::voters::Voters;
use crate::group::GroupCore;
use crate::group::directory::Directory;

/// The ends of the logs of the local replicas that can become leaders, in the groups that a request queries. A replica
/// that the node has yet to open counts too, because a node responds to queries from the moment it starts.
pub fn local_candidates(
    directory: &Directory,
    remembered: &RememberedReplicas,
    log: &Log,
    request: &wire::ProgressRequest,
) -> Vec<wire::ReplicaProgress> {
    let is_query =
        |report: &&wire::ReplicaProgress| Progress::from_wire(report) == Progress::default();
    let mut queries = request.replicas.iter().filter(is_query).peekable();
    if queries.peek().is_none() {
        return Vec::new();
    }
    let owners = log.replicas();
    let open_errors = directory.failures.open_errors();
    let stale = remembered.marked_groups(Mark::Stale);
    let diverged = remembered.marked_groups(Mark::Diverged);
    let candidate = |group: u64| {
        let owner = owners.get(&GroupId(group))?;
        let is_intact = !stale.contains(&group)
            && !diverged.contains(&group)
            && !log.group(GroupId(group)).is_lost();
        let can_lead = match directory.group(group) {
            Some(core) => can_lead(&core),
            None => !open_errors.contains_key(&group),
        };
        let end = end_of(log, GroupId(group));
        (is_intact && can_lead).then(|| end.to_wire(group, owner.unwrap_or_default()))
    };
    queries.filter_map(|query| candidate(query.group)).collect()
}

fn can_lead(core: &GroupCore) -> bool {
    let sets = Voters::of(core).sets;
    // A replica that was just opened has not yet published its voters.
    let is_voter = sets.is_empty() || sets.iter().any(|set| set.contains(&core.replica));
    let status = core.participation.status();
    is_voter && matches!(status, CopyStatus::Checking | CopyStatus::Current)
}

/// Makes a replica that has just started vote only for candidates that have all entries of the responding node's replica.
pub fn restrict_votes(core: &GroupCore, response: &wire::ProgressResponse) {
    let mut ends = response.candidates.iter();
    let end = ends.find(|end| end.group == core.id);
    let Some(last) = end.and_then(|end| Progress::from_wire(end).last) else {
        return;
    };
    // An entry that conflicts with the applied entries is not committed, or belongs to a history that has diverged.
    let history = core.machine.history();
    let conflicts = history.contradicts(last.index, last.leader.term);
    drop(history);
    if !conflicts && core.participation.status() == CopyStatus::Checking {
        core.participation.require_entry(last);
        core.participation.reject_leaders_before(last.leader.term);
    }
}

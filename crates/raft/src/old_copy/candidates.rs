//! Keeps a replica that has just started from electing a leader that lacks a committed entry.
//!
//! The replica may be from an image that no node has noticed. Every committed entry that the image has lost is still in
//! the log of another voter. So the other nodes report where the logs of their voters end, and for some seconds the replica
//! votes only for a candidate whose log reaches as far, and rejects the leaders of earlier terms.
//! If the voter with the longest log stops, the group waits that long.
//!
//! A node may need minutes to open its replicas. While the longest log is on such a node, the replica that has just
//! started takes no part at all, and keeps querying.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_storage::{GroupId, Log, LogId};
use tokio::time::Instant;

use super::participation::{CopyStatus, REPORT_LIFETIME};
use super::progress::{Progress, is_query};
use super::remembered::{Mark, RememberedReplicas};
use super::volume::end_of;
use super::voters::Voters;
use crate::group::GroupCore;
use crate::group::directory::Directory;

/// How long a replica waits for another node to open the longest log. The other node may be stuck.
const OPENING_LIMIT: Duration = Duration::from_mins(5);

/// The replicas on other nodes that can become the leader of one group, by node.
#[derive(Default)]
pub struct Candidates(BTreeMap<u64, Candidate>);

struct Candidate {
    last: Option<LogId>,
    is_open: bool,
    first_reported_at: Instant,
    last_reported_at: Instant,
}

/// Where the longest log of a group is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LongestLog {
    /// In the local replica, or in an open replica of another node.
    Open,
    /// On the node with this id, which has yet to open its replica.
    Opening(u64),
    /// On a node that has stopped opening its replica, or takes too long.
    Unavailable,
}

impl Candidates {
    /// Records the candidate in a node's response, and restricts the votes of a replica that has just started.
    pub fn record(&mut self, core: &GroupCore, node: u64, response: &wire::ProgressResponse) {
        let is_of_group = |end: &&wire::ReplicaProgress| end.group == core.id;
        let hosted = response.hosted.iter();
        let mut open_ends = hosted.filter_map(|hosted| hosted.progress.as_ref());
        let is_open = open_ends.any(|end| is_of_group(&end));
        let end = response.candidates.iter().find(is_of_group);
        let last = end.and_then(|end| Progress::from_wire(end).last);
        let Some(last) = last.filter(|last| may_be_committed(core, *last)) else {
            // A replica that fails to open stays on record, so that its absence is reported.
            if is_open {
                self.0.remove(&node);
            }
            return;
        };
        if core.participation.status() == CopyStatus::Checking {
            core.participation.require_entry(last);
            core.participation.reject_leaders_before(last.leader.term);
        }
        let now = Instant::now();
        let earlier = self.0.get(&node);
        let candidate = Candidate {
            last: Some(last),
            is_open,
            first_reported_at: earlier.map_or(now, |earlier| earlier.first_reported_at),
            last_reported_at: now,
        };
        self.0.insert(node, candidate);
    }

    /// `here` is the last entry of the local replica.
    pub fn longest_log(&self, here: Option<LogId>) -> LongestLog {
        let open = self.0.values().filter(|candidate| candidate.is_open);
        let open_last = open.map(|candidate| candidate.last).fold(here, Ord::max);
        let mut longest = LongestLog::Open;
        for (node, candidate) in &self.0 {
            if candidate.last <= open_last {
                continue;
            }
            if candidate.last_reported_at.elapsed() < REPORT_LIFETIME
                && candidate.first_reported_at.elapsed() < OPENING_LIMIT
            {
                return LongestLog::Opening(*node);
            }
            longest = LongestLog::Unavailable;
        }
        longest
    }
}

/// An entry that conflicts with the applied entries is not committed, or belongs to a history that has diverged.
fn may_be_committed(core: &GroupCore, entry: LogId) -> bool {
    let history = core.machine.history();
    !history.contradicts(entry.index, entry.leader.term)
}

/// The ends of the logs of the local replicas that can become leaders, in the groups that a request queries. A replica
/// that the node has yet to open counts too, because a node responds to queries as soon as its log is open.
pub fn local_candidates(
    directory: &Directory,
    remembered: &RememberedReplicas,
    log: &Log,
    request: &wire::ProgressRequest,
) -> Vec<wire::ReplicaProgress> {
    let reports = request.replicas.iter();
    let mut queries = reports.filter(|report| is_query(report)).peekable();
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

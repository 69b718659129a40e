//! Groups that lost most of their replicas for good go on from one that is left, when an operator says so.
//!
//! A majority of the voters decides everything in a group, so none is left to decide that the lost ones are
//! gone. The replica that goes on gets a checkpoint that makes it the only voter, in a term above all that is known
//! of the group. Entries that only lost replicas had are lost with them; that is for the operator to accept.
//!
//! The checkpoint is written between the end of the replica's core and its next start, by the task that watches over
//! it. A crash meanwhile leaves the replica as it was, or as the only voter.

mod chosen;
pub mod intact_entries;
mod lineage;

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::hosted_replica::Standing;
use hikyaku_proto::node::peer_client::PeerClient;
use hikyaku_storage::{GroupId, Log, LogId};
use openraft::async_runtime::WatchReceiver;
use tonic::{Code, Request};

use crate::consensus::codec;
use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::group::only_voter::{Salvage, Takeover};
use crate::old_copy::participation::CopyStatus;
use crate::old_copy::progress::Progress;
use crate::old_copy::remembered::{Mark, RememberedReplicas};
use crate::transport::peer_requests::PeerError;
use crate::transport::peers::Peers;
use chosen::ChosenReplica;

/// How long a replica may take to become the only voter: it is closed and opened again.
const ORDER_LIMIT: Duration = Duration::from_secs(30);

/// How long it may take before that to fetch from the other replicas. The command line waits for 170 s.
const FETCH_LIMIT: Duration = Duration::from_secs(120);

/// A replica on a node that a forced recovery can continue from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// The group's id, the same on all nodes.
    pub group: u64,
    /// The replica.
    pub replica: u64,
    /// The last entry of its log, by term and index; `None` when it has none.
    pub last: Option<(u64, u64)>,
    /// Its log lacks something that it had confirmed.
    pub is_old: bool,
    /// It was given up and closed. It also counts as old, and `last` is the last entry that it can apply.
    pub has_failed: bool,
    /// The voters that it knows: one set, or two while they change; none in a replica without entries, or that fails to open.
    pub voters: Vec<BTreeSet<u64>>,
    /// The highest term of the group that its node knows of.
    pub known_term: u64,
}

impl Survivor {
    /// Whether this replica shows that its group has continued without another replica, whose log ends at `last` and
    /// which knows `voters`. An uncommitted change of the voters shows nothing, because such a change keeps one of the sets.
    pub fn has_moved_on_from(&self, last: Option<(u64, u64)>, voters: &[BTreeSet<u64>]) -> bool {
        self.last > last && !self.voters.iter().any(|set| voters.contains(set))
    }
}

impl GroupCore {
    /// Makes this replica the only voter of its group, with its own log and without an operator.
    pub async fn continue_alone(&self, above_term: u64) -> io::Result<()> {
        if self.log.is_in_salvaged_log() {
            let chosen = self.as_chosen();
            let nodes = chosen.nodes_with_replica().await;
            within_fetch_limit(Box::pin(chosen.repair_bodies(&nodes))).await?;
        }
        let takeover = Takeover {
            above_term,
            salvage: Salvage::Everything,
            tail: None,
        };
        self.take_over(takeover).await?;
        Ok(())
    }

    fn as_chosen(&self) -> ChosenReplica {
        let applied = *self.machine.applied().borrow();
        ChosenReplica {
            id: self.id,
            log: self.log.clone(),
            fetcher: self.fetcher.clone(),
            applied,
        }
    }

    async fn take_over(&self, takeover: Takeover) -> io::Result<wire::RecoveredLog> {
        let written = self.alone_order.give(takeover);
        // A core that died already is about to be opened again.
        self.raft().shutdown().await.ok();
        let written = tokio::time::timeout(ORDER_LIMIT, written).await;
        written
            .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
            .map_err(|_| {
                io::Error::other(
                    "the replica was closed, or another recovery has taken it over; run the command again",
                )
            })?
    }
}

/// The future is boxed, because it is large and rarely needed.
async fn within_fetch_limit<T>(fetch: BoxFuture<'_, io::Result<T>>) -> io::Result<T> {
    let fetched = tokio::time::timeout(FETCH_LIMIT, fetch).await;
    fetched.unwrap_or_else(|_| {
        Err(io::Error::other(
            "it is still verifying messages, or fetching them from the other replicas; run the command again",
        ))
    })
}

/// Keeps the stale replicas of `groups` from resuming by themselves. They could otherwise form a majority beside the
/// replica that a recovery chooses, and acknowledge writes that the recovery discards.
pub fn hold(directory: &Directory, remembered: &RememberedReplicas, groups: &[u64]) {
    for core in groups.iter().filter_map(|group| directory.group(*group)) {
        let was_held = core.participation.is_held();
        core.participation.hold();
        // It may have caught up far enough to look intact.
        if core.participation.status() == CopyStatus::Old {
            if !was_held {
                tracing::warn!(
                    group = core.id,
                    "a forced recovery holds this stale replica; if the recovery does not finish, run `hikyaku cluster recover` again"
                );
            }
            remembered.set_mark(Mark::Stale, (core.id, core.replica), true);
        }
    }
}

/// What this node has of all groups. `None` while it still opens its replicas: what it told then might lack the most
/// complete one.
pub fn survivors(
    directory: &Directory,
    remembered: &RememberedReplicas,
    log: &Log,
) -> Option<wire::SurvivorsResponse> {
    let damaged = log.damages().lost;
    let groups = directory.all();
    if directory.failures.is_examining() {
        return None;
    }
    let open: BTreeSet<GroupId> = groups.iter().map(|core| GroupId(core.id)).collect();
    let open_errors = directory.failures.open_errors();
    let mut unopened = Vec::new();
    for (group, replica) in log.replicas() {
        if open.contains(&group) || damaged.contains_key(&group) {
            continue;
        }
        let replica = replica.filter(|_| open_errors.contains_key(&group.0))?;
        // It is listed with its whole log, so that no release takes it for lost or continues from a shorter log.
        let end = Progress::end_of(&log.group(group));
        unopened.push(wire::Survivor {
            progress: Some(end.to_wire(group.0, replica)),
            standing: Standing::Old.into(),
            membership: None,
            known_term: end.term.max(remembered.highest_term(group.0)),
        });
    }
    let survivor = |core: &GroupCore| {
        let metrics = core.raft().server_metrics();
        let seen = metrics.borrow_watched();
        let end = Progress::end_of(&core.log);
        wire::Survivor {
            progress: Some(end.to_wire(core.id, core.replica)),
            standing: core.participation.status().to_wire().into(),
            membership: Some(codec::membership_to_wire(
                seen.membership_config.membership(),
            )),
            known_term: end.term.max(remembered.highest_term(core.id)),
        }
    };
    let failed = damaged.keys().filter_map(|group| {
        let mut survivor = directory.failures.closed(group.0)?.survivor.clone();
        survivor.known_term = survivor.known_term.max(remembered.highest_term(group.0));
        Some(survivor)
    });
    Some(wire::SurvivorsResponse {
        survivors: groups
            .iter()
            .map(|core| survivor(core))
            .chain(unopened)
            .collect(),
        failed: failed.collect(),
    })
}

/// Makes a replica here the only voter of its group.
pub async fn continue_alone(
    directory: &Directory,
    remembered: &RememberedReplicas,
    request: wire::ContinueAloneRequest,
) -> wire::ContinueAloneResponse {
    let done = recover(directory, remembered, &request).await;
    tracing::warn!(
        group = request.group,
        replica = request.replica,
        succeeded = done.is_ok(),
        outcome = ?done,
        "forced recovery: making this replica the only voter of its group"
    );
    match done {
        Ok(log) => wire::ContinueAloneResponse {
            refused: String::new(),
            log,
        },
        Err(error) => wire::ContinueAloneResponse {
            refused: error.to_string(),
            log: None,
        },
    }
}

async fn recover(
    directory: &Directory,
    remembered: &RememberedReplicas,
    request: &wire::ContinueAloneRequest,
) -> io::Result<Option<wire::RecoveredLog>> {
    let group = request.group;
    let replica = request.replica;
    let core = directory.group(group);
    if let Some(core) = core.filter(|core| core.replica == replica) {
        let takeover = prepare(core.as_chosen(), request).await?;
        return core.take_over(takeover).await.map(Some);
    }
    let failed = directory.failures.closed(group);
    let Some(failed) = failed.filter(|failed| failed.id == replica) else {
        return Err(io::Error::other(format!(
            "replica {replica:x} of group {group:x} is not open on this node"
        )));
    };
    let chosen = ChosenReplica {
        id: group,
        log: failed.log.clone(),
        fetcher: failed.fetcher.clone(),
        applied: failed.applied().await,
    };
    let takeover = prepare(chosen, request).await?;
    let clear_marks = || {
        for mark in [Mark::Stale, Mark::Diverged] {
            remembered.set_mark(mark, (group, replica), false);
        }
    };
    failed.continue_alone(takeover, clear_marks).await
}

async fn prepare(
    chosen: ChosenReplica,
    request: &wire::ContinueAloneRequest,
) -> io::Result<Takeover> {
    // Releases before 0.22.0 do not say which nodes are left.
    let nodes = if request.nodes.is_empty() {
        chosen.nodes_with_replica().await
    } else {
        request.nodes.clone()
    };
    let tail = within_fetch_limit(Box::pin(chosen.gather(&nodes))).await?;
    Ok(Takeover {
        above_term: request.above_term,
        salvage: Salvage::UpToFailure,
        tail,
    })
}

/// The replicas that a node told of.
pub fn from_wire(response: wire::SurvivorsResponse) -> Vec<Survivor> {
    let survivor = |survivor: wire::Survivor, has_failed| {
        let standing = survivor.standing();
        let told = survivor.progress?;
        let end = Progress::from_wire(&told);
        let voters = survivor.membership.unwrap_or_default().voters.into_iter();
        Some(Survivor {
            group: told.group,
            replica: told.replica,
            last: end.last.map(|LogId { leader, index }| (leader.term, index)),
            is_old: matches!(standing, Standing::Old | Standing::Diverged),
            voters: voters
                .map(|set| set.replicas.into_iter().collect())
                .collect(),
            known_term: survivor.known_term,
            has_failed,
        })
    };
    let open = response
        .survivors
        .into_iter()
        .map(|open| survivor(open, false));
    let failed = response
        .failed
        .into_iter()
        .map(|failed| survivor(failed, true));
    open.chain(failed).flatten().collect()
}

/// Whether a replica became the only voter, or why not.
pub fn outcome(
    response: wire::ContinueAloneResponse,
) -> Result<Option<wire::RecoveredLog>, String> {
    match response.refused {
        refused if refused.is_empty() => Ok(response.log),
        refused => Err(refused),
    }
}

impl Peers {
    /// Asks `node` for [`RaftNode::survivors`](crate::RaftNode::survivors).
    ///
    /// # Errors
    /// When it does not answer within `limit`, still opens its replicas, or is of an earlier release.
    pub async fn survivors(&self, node: u64, limit: Duration) -> Result<Vec<Survivor>, PeerError> {
        self.hold_and_list_survivors(node, Vec::new(), limit).await
    }

    /// The same, after `node` has run [`RaftNode::hold_stale_replicas`](crate::RaftNode::hold_stale_replicas).
    ///
    /// # Errors
    /// As [`Self::survivors`].
    pub async fn hold_and_list_survivors(
        &self,
        node: u64,
        held_groups: Vec<u64>,
        limit: Duration,
    ) -> Result<Vec<Survivor>, PeerError> {
        let channel = self.channel(node).ok_or(PeerError::Unknown(node))?;
        let mut client = PeerClient::new(channel);
        let call = client.survivors(Request::new(wire::SurvivorsRequest { held_groups }));
        self.within(node, limit, call).await.map(from_wire)
    }

    /// Whether `node` is there: it says what it has, or why it does not.
    pub async fn is_there(&self, node: u64, limit: Duration) -> bool {
        let Some(channel) = self.channel(node) else {
            return false;
        };
        let mut client = PeerClient::new(channel);
        let call = client.survivors(Request::new(wire::SurvivorsRequest::default()));
        match tokio::time::timeout(self.latency(node).extend(limit), call).await {
            Ok(Ok(_)) => true,
            Ok(Err(status)) => matches!(status.code(), Code::Aborted | Code::Unimplemented),
            Err(_) => false,
        }
    }

    /// Asks `node` for [`RaftNode::recover_replica`](crate::RaftNode::recover_replica).
    ///
    /// # Errors
    /// Why it was not done, as far as is known.
    pub async fn recover_replica(
        &self,
        node: u64,
        request: wire::ContinueAloneRequest,
    ) -> Result<Option<wire::RecoveredLog>, String> {
        let channel = self.channel(node).ok_or(PeerError::Unknown(node));
        let mut client = PeerClient::new(channel.map_err(|error| error.to_string())?);
        let call = client.continue_alone(Request::new(request));
        let answer = self.within(node, FETCH_LIMIT + ORDER_LIMIT, call).await;
        answer.map_err(|error| error.to_string()).and_then(outcome)
    }
}

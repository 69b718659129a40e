//! Groups that lost most of their replicas for good go on from one that is left, when an operator says so.
//!
//! A majority of the voters decides everything in a group, so none is left to decide that the lost ones are
//! gone. The replica that goes on gets a checkpoint that makes it the only voter, in a term above all that is known
//! of the group. Entries that only lost replicas had are lost with them; that is for the operator to accept.
//!
//! The checkpoint is written between the end of the replica's core and its next start, by the task that watches over
//! it. A crash meanwhile leaves the replica as it was, or as the only voter.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::hosted_replica::Standing;
use hikyaku_proto::node::peer_client::PeerClient;
use hikyaku_storage::{GroupId, GroupLog, Log, LogId};
use openraft::async_runtime::WatchReceiver;
use tonic::{Code, Request};

use crate::blocking::on_disk;
use crate::consensus::codec;
use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::group::fetch::{ASKED_AT_ONCE, BodyFetcher};
use crate::group::only_voter::Salvage;
use crate::old_copy::progress::Progress;
use crate::old_copy::remembered::RememberedReplicas;
use crate::transport::peer_requests::PeerError;
use crate::transport::peers::Peers;

/// How long a replica may take to become the only voter: it is closed and opened again.
const ORDER_LIMIT: Duration = Duration::from_secs(30);

/// How much of that time a replica may spend on fetching bodies.
const FETCH_LIMIT: Duration = Duration::from_secs(15);

/// How much of that time it may spend on finding the nodes to fetch from.
const PROBE_LIMIT: Duration = Duration::from_secs(5);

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

impl GroupCore {
    /// Makes this replica the only voter of its group, without asking the others.
    pub async fn continue_alone(&self, above_term: u64, salvage: Salvage) -> io::Result<()> {
        if salvage == Salvage::UpToFailure || self.log.is_in_salvaged_log() {
            let chosen = ChosenReplica {
                id: self.id,
                log: self.log.clone(),
                fetcher: self.fetcher.clone(),
            };
            chosen.fetch_damaged_bodies().await?;
        }
        let written = self.alone_order.give(above_term, salvage);
        // A core that died already is about to be opened again.
        self.raft().shutdown().await.ok();
        let written = tokio::time::timeout(ORDER_LIMIT, written).await;
        written
            .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
            .unwrap_or_else(|_| Err(io::Error::other("the replica was closed")))
    }
}

/// The replica, open or failed, that a recovery continues from.
struct ChosenReplica {
    /// The group's id.
    id: u64,
    log: GroupLog,
    fetcher: BodyFetcher,
}

impl ChosenReplica {
    /// Fetches the bodies that only other replicas have, because those replicas are dropped after the recovery.
    async fn fetch_damaged_bodies(&self) -> io::Result<()> {
        if self.log.is_in_salvaged_log() {
            let salvaged = self.log.clone();
            on_disk(self.fetcher.work, move || salvaged.check_newest_segment()).await?;
        }
        let log = self.log.clone();
        if on_disk(self.fetcher.work, move || log.find_damaged_bodies())
            .await
            .is_empty()
        {
            return Ok(());
        }
        let nodes = self.nodes_with_replica().await;
        let fetched = tokio::time::timeout(FETCH_LIMIT, self.fetch_all_from(&nodes)).await;
        fetched.unwrap_or_else(|_| {
            Err(io::Error::other(
                "it is still fetching messages from the other replicas; run the command again",
            ))
        })
    }

    /// The other nodes that have a replica of the group. A recovery begins only after all nodes that are not lost
    /// have responded, so a silent node counts as lost.
    async fn nodes_with_replica(&self) -> Vec<u64> {
        let peers = &self.fetcher.peers;
        let probe = |node: u64| async move {
            let survivors = peers.survivors(node, PROBE_LIMIT).await.ok()?;
            let is_of_group = |survivor: &Survivor| survivor.group == self.id;
            survivors.iter().any(is_of_group).then_some(node)
        };
        let responses = join_all(peers.nodes().into_iter().map(probe)).await;
        responses.into_iter().flatten().collect()
    }

    /// Succeeds once each damaged body is repaired, or all of `nodes` have responded that they lack it.
    async fn fetch_all_from(&self, nodes: &[u64]) -> io::Result<()> {
        // The list of damage is bounded, so a repair may reveal more.
        let mut may_find_more = !nodes.is_empty();
        while may_find_more {
            may_find_more = false;
            let log = self.log.clone();
            let names = on_disk(self.fetcher.work, move || log.find_damaged_bodies()).await;
            for names in names.chunks(ASKED_AT_ONCE) {
                // Boxed, because the future is large and rarely needed.
                let fetch = Box::pin(self.fetcher.fetch_from(nodes.to_vec(), self.id, names));
                let (found, responded) = fetch.await;
                let is_complete = names.iter().all(|name| found.contains_key(name));
                may_find_more |= !found.is_empty();
                self.fetcher.write(self.id, &self.log, found).await;
                if !is_complete && responded.all.len() < nodes.len() {
                    return Err(io::Error::other(
                        "a node that may have the last copy of a message did not respond; run the command again",
                    ));
                }
            }
        }
        Ok(())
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
    request: wire::ContinueAloneRequest,
) -> wire::ContinueAloneResponse {
    let wire::ContinueAloneRequest {
        group,
        replica,
        above_term,
    } = request;
    let core = directory
        .group(group)
        .filter(|core| core.replica == replica);
    let failed = directory
        .failures
        .closed(group)
        .filter(|failed| failed.id == replica);
    let done = match (core, failed) {
        (Some(core), _) => core.continue_alone(above_term, Salvage::UpToFailure).await,
        (None, Some(failed)) => {
            let chosen = ChosenReplica {
                id: group,
                log: failed.log.clone(),
                fetcher: failed.fetcher.clone(),
            };
            match chosen.fetch_damaged_bodies().await {
                Ok(()) => failed.continue_alone(above_term).await,
                Err(error) => Err(error),
            }
        }
        (None, None) => {
            let refused =
                format!("replica {replica:x} of group {group:x} is not open on this node");
            return wire::ContinueAloneResponse { refused };
        }
    };
    tracing::warn!(
        group,
        replica,
        succeeded = done.is_ok(),
        "forced recovery: making this replica the only voter of its group"
    );
    let refused = done.err().map(|error| error.to_string());
    wire::ContinueAloneResponse {
        refused: refused.unwrap_or_default(),
    }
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
pub fn outcome(response: wire::ContinueAloneResponse) -> Result<(), String> {
    match response.refused {
        refused if refused.is_empty() => Ok(()),
        refused => Err(refused),
    }
}

impl Peers {
    /// Asks `node` for [`RaftNode::survivors`](crate::RaftNode::survivors).
    ///
    /// # Errors
    /// When it does not answer within `limit`, still opens its replicas, or is of an earlier release.
    pub async fn survivors(&self, node: u64, limit: Duration) -> Result<Vec<Survivor>, PeerError> {
        let channel = self.channel(node).ok_or(PeerError::Unknown(node))?;
        let mut client = PeerClient::new(channel);
        let call = client.survivors(Request::new(wire::SurvivorsRequest {}));
        self.within(node, limit, call).await.map(from_wire)
    }

    /// Whether `node` is there: it says what it has, or why it does not.
    pub async fn is_there(&self, node: u64, limit: Duration) -> bool {
        let Some(channel) = self.channel(node) else {
            return false;
        };
        let mut client = PeerClient::new(channel);
        let call = client.survivors(Request::new(wire::SurvivorsRequest {}));
        match tokio::time::timeout(self.latency(node).extend(limit), call).await {
            Ok(Ok(_)) => true,
            Ok(Err(status)) => matches!(status.code(), Code::Aborted | Code::Unimplemented),
            Err(_) => false,
        }
    }

    /// Asks `node` for [`RaftNode::continue_alone`](crate::RaftNode::continue_alone).
    ///
    /// # Errors
    /// Why it was not done, as far as is known.
    pub async fn continue_alone(
        &self,
        node: u64,
        group: u64,
        replica: u64,
        above_term: u64,
    ) -> Result<(), String> {
        let channel = self.channel(node).ok_or(PeerError::Unknown(node));
        let mut client = PeerClient::new(channel.map_err(|error| error.to_string())?);
        let request = wire::ContinueAloneRequest {
            group,
            replica,
            above_term,
        };
        let call = client.continue_alone(Request::new(request));
        let answer = self.within(node, ORDER_LIMIT, call).await;
        answer.map_err(|error| error.to_string()).and_then(outcome)
    }
}

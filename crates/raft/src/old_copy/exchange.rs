//! Both ends of the `Progress` call, by which nodes report their replicas and query what is remembered of them.

use std::collections::BTreeSet;
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_client::PeerClient;
use openraft::async_runtime::WatchReceiver;
use tonic::{Code, Request};

use super::decision::{Answer, OtherReplica};
use super::divergence;
use super::progress::{Progress, is_query};
use super::remembered::{Mark, RememberedReplicas};
use super::voters::Voters;
use crate::consensus::codec;
use crate::consensus::history::{Comparison, History};
use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::transport::peers::Peers;

/// How long one request may take.
const CALL_LIMIT: Duration = Duration::from_secs(1);

/// The response of a node.
pub enum Answered {
    Known(wire::ProgressResponse),
    /// The node is of the first release.
    Unaware,
}

/// Answers another node: what is remembered of its replicas, and how the ones here stand.
pub fn answer(
    directory: &Directory,
    remembered: &RememberedReplicas,
    request: &wire::ProgressRequest,
) -> wire::ProgressResponse {
    let mut answer = wire::ProgressResponse::default();
    for report in request.replicas.iter().chain(&request.committed) {
        if let Some(core) = directory.group(report.group) {
            divergence::check_report(&core, report);
        }
    }
    let diverged = remembered.marked_groups(Mark::Diverged);
    for told in &request.replicas {
        let core = directory.group(told.group);
        let is_query = is_query(told);
        let confirmed = core.as_ref().map(|core| confirmed_to(core, told.replica));
        let before = remembered.of(told.group, told.replica);
        let known = before.max(confirmed.unwrap_or_default());
        remembered.note(
            told.group,
            told.replica,
            known.max(Progress::from_wire(told)),
        );
        // Progress in an abandoned history must not stop the replicas that have continued.
        if known != Progress::default() && !diverged.contains(&told.group) {
            let known = known.to_wire(told.group, told.replica);
            answer.remembered.push(known);
        }
        let own = remembered.own(told.group);
        let own = own.map(|(replica, progress)| progress.to_wire(told.group, replica));
        answer.confirmed.extend(own);
        answer.hosted.extend(core.map(|core| wire::HostedReplica {
            progress: Some(Progress::end_of(&core.log).to_wire(core.id, core.replica)),
            standing: core.participation.status().to_wire().into(),
            leads_without: core.leads_without(told.replica),
            follows_leader: core.leader_contact.is_within(core.silence_max),
            history: is_query.then(|| core.machine.history().to_wire()),
            voters: if is_query {
                codec::voters_to_wire(&Voters::of(&core).sets)
            } else {
                Vec::new()
            },
        }));
    }
    answer
}

/// What a replica confirmed to the leader here; nothing when there is none.
fn confirmed_to(core: &GroupCore, replica: u64) -> Progress {
    let metrics = core.raft().metrics();
    let seen = metrics.borrow_watched();
    let matched = seen.replication.as_ref().and_then(|it| *it.get(&replica)?);
    // What is not committed may be cut off again by the next leader.
    let last = matched.min(seen.local_committed);
    Progress {
        term: matched.map_or(0, |_| seen.current_term),
        last: last.as_ref().map(codec::log_id_to_storage),
    }
}

/// What a response says about one local replica.
pub fn answer_for(core: &GroupCore, response: &wire::ProgressResponse) -> Answer {
    let group = core.id;
    let remembered = response.remembered.iter().find(|it| it.group == group);
    let hosted = response.hosted.iter().find_map(|hosted| {
        let progress = hosted.progress.as_ref().filter(|it| it.group == group)?;
        Some(OtherReplica {
            replica: progress.replica,
            end: Progress::from_wire(progress),
            standing: hosted.standing(),
            leads_without: hosted.leads_without,
            follows_leader: hosted.follows_leader,
            history: hosted
                .history
                .as_ref()
                .map_or(Comparison::Unknown, |theirs| {
                    core.machine.history().compare(&History::from_wire(theirs))
                }),
        })
    });
    Answer::Known {
        remembered: remembered.map(Progress::from_wire).unwrap_or_default(),
        hosted,
    }
}

/// The voters that the responding node's replica of a group knows; none from an earlier release.
pub fn voters_in(response: &wire::ProgressResponse, group: u64) -> Vec<BTreeSet<u64>> {
    let hosted = response.hosted.iter().filter(|hosted| {
        let progress = hosted.progress.as_ref();
        progress.is_some_and(|progress| progress.group == group)
    });
    let sets = hosted.flat_map(|hosted| &hosted.voters);
    sets.map(|set| set.replicas.iter().copied().collect())
        .collect()
}

/// Calls a node; `None` if it does not respond.
pub async fn send(peers: &Peers, node: u64, request: wire::ProgressRequest) -> Option<Answered> {
    let mut client = PeerClient::new(peers.channel(node)?);
    let mut request = Request::new(request);
    let limit = peers.latency(node).extend(CALL_LIMIT);
    request.set_timeout(limit);
    match tokio::time::timeout(limit, client.progress(request)).await {
        Ok(Ok(answer)) => Some(Answered::Known(answer.into_inner())),
        Ok(Err(status)) if status.code() == Code::Unimplemented => Some(Answered::Unaware),
        Ok(Err(_)) | Err(_) => None,
    }
}

//! What a replica sends to the others of its group.
//!
//! Every request has a deadline: a peer that neither answers nor breaks the connection would
//! otherwise hold the group up.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use futures_util::{Stream, StreamExt};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_answer::Answer;
use hikyaku_proto::node::peer_request::Request as Content;
use hikyaku_proto::node::transfer_response::Result as TransferVerdict;
use hikyaku_storage::GroupLog;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RPCTypes};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{RaftNetworkFactory, RaftNetworkV2};
use tokio::time::Instant;

use crate::config::FLUSH_TIMEOUT;
use crate::consensus::codec;
use crate::consensus::election_hold::ElectionHold;
use crate::consensus::link::{Link, PAUSED_CHECK_INTERVAL};
use crate::consensus::log_match;
use crate::consensus::pipeline::{Appended, Pipeline};
use crate::consensus::state_machine::{MachineSnapshot, SnapshotData};
use crate::consensus::types::{Placement, TypeConfig, Vote};
use crate::machine::GroupClock;
use crate::members::space::GroupSpace;
use crate::snapshot::{self, send::Sender};
use crate::transport::sessions::Sessions;

/// How often a snapshot is sent to a replica although it is paused.
pub const PAUSED_SNAPSHOT_INTERVAL: Duration = Duration::from_secs(30);

/// Makes the links of one group.
pub struct Links {
    pub group: u64,
    pub own_replica: u64,
    pub log: GroupLog,
    pub sessions: Sessions,
    pub snapshots: Sender,
    pub clock: Arc<dyn GroupClock>,
    pub stall_timeout: Duration,
    /// Whose disks may be filled.
    pub space: Arc<GroupSpace>,
    pub election_hold: ElectionHold,
    pub rpc_timeout: Duration,
    pub may_lag: bool,
}

impl RaftNetworkFactory<TypeConfig> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: u64, placement: &Placement) -> Link {
        Link {
            group: self.group,
            own_replica: self.own_replica,
            log: self.log.clone(),
            target,
            node: placement.node,
            session: self.sessions.with(placement.node),
            snapshots: self.snapshots.clone(),
            clock: Arc::clone(&self.clock),
            stall_timeout: self.stall_timeout,
            space: Arc::clone(&self.space),
            election_hold: self.election_hold.clone(),
            for_heartbeats: false,
            rpc_timeout: self.rpc_timeout,
            may_lag: self.may_lag,
            batch_bytes: self.sessions.peers().batch_bytes(),
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, placement: &Placement) -> Link {
        Link {
            for_heartbeats: true,
            ..self.new_client(target, placement).await
        }
    }
}

impl Link {
    /// The deadline of a request that needs no flush.
    fn control_timeout(&self) -> Duration {
        self.session.control.latency().extend(self.rpc_timeout)
    }

    /// One request over the control stream and its answer.
    async fn ask(
        &self,
        action: RPCTypes,
        limit: Duration,
        content: Content,
    ) -> Result<Answer, RPCError<TypeConfig>> {
        let deadline = Instant::now() + limit;
        let asking = async {
            self.send(&self.session.control, content)
                .await?
                .answer()
                .await
        };
        match tokio::time::timeout_at(deadline, asking).await {
            Ok(Ok(answered)) => Ok(answered.answer),
            Ok(Err(lost)) => Err(Unreachable::new(&lost).into()),
            Err(_) => Err(self.late(action)),
        }
    }

    async fn request_vote(
        &self,
        request: VoteRequest<TypeConfig>,
        pre_vote: bool,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let content = Content::Vote(wire::VoteRequest {
            vote: Some(codec::vote_to_wire(&request.vote)),
            last: request.last_log_id.as_ref().map(codec::log_id_to_wire),
            leadership_transfer: request.leadership_transfer_from.is_some(),
            pre_vote,
        });
        // A vote is flushed before the response; a pre-vote is not.
        let limit = if pre_vote {
            self.control_timeout()
        } else {
            FLUSH_TIMEOUT
        };
        match self.ask(RPCTypes::Vote, limit, content).await? {
            Answer::Vote(answer) => Ok(VoteResponse::new(
                codec::vote_from_wire(answer.vote.unwrap_or_default()),
                answer.last.map(codec::log_id_from_wire),
                answer.granted,
            )),
            other => Err(self.not_answered(other).into()),
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Appended {
        let input = futures_util::stream::iter([request]);
        let mut responses = std::pin::pin!(Pipeline::new(self.clone(), input).answers());
        responses.next().await.expect("each request has a response")
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let answers = log_match::replicate(self.clone(), input);
        let answers: BoxStream<'s, Appended> = if self.for_heartbeats {
            // The next heartbeat waits for this one, and must arrive before the follower's election timeout.
            Box::pin(answers.take_until(tokio::time::sleep(self.control_timeout())))
        } else {
            Box::pin(answers)
        };
        Box::pin(async move { Ok(answers) })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(request, false).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = self.request_vote(request, true);
        let response = self.election_hold.pre_vote(request).await;
        response.unwrap_or_else(|| Ok(VoteResponse::new(Vote::new(0, 0), None, false)))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: MachineSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let manifest = snapshot::manifest(self.group, self.target, &vote, &snapshot.meta);
        let link = self.clone();
        let send = self.snapshots.send(self.node, manifest, snapshot.snapshot);
        let send = async {
            // It may be full of what was deleted since, which a snapshot frees. But it may not.
            let given_up = Instant::now() + PAUSED_SNAPSHOT_INTERVAL;
            while link.is_paused() && Instant::now() < given_up {
                tokio::time::sleep(PAUSED_CHECK_INTERVAL).await;
            }
            match send.await {
                Ok(vote) => Ok(SnapshotResponse::new(codec::vote_from_wire(vote))),
                Err(error) => Err(StreamingError::Unreachable(Unreachable::new(&error))),
            }
        };
        match select(std::pin::pin!(send), std::pin::pin!(cancel)).await {
            Either::Left((result, _)) => result,
            Either::Right((closed, _)) => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let content = Content::Transfer(wire::TransferRequest {
            from_leader: Some(codec::vote_to_wire(request.from_leader())),
            to_replica: *request.to_node_id(),
            last: request.last_log_id().map(codec::log_id_to_wire),
        });
        match self
            .ask(RPCTypes::TransferLeader, self.control_timeout(), content)
            .await?
        {
            Answer::Transfer(answer) => Ok(match answer.result {
                Some(TransferVerdict::Refused(_)) => Err(TransferLeaderError::VoteChanged {
                    expected: *request.from_leader(),
                    actual: *request.from_leader(),
                }),
                Some(TransferVerdict::Accepted(_)) | None => Ok(()),
            }),
            other => Err(self.not_answered(other).into()),
        }
    }
}

//! One replica's way to another replica of its group.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_proto::node::peer_answer::Answer;
use hikyaku_proto::node::peer_request::Request as Content;
use hikyaku_storage::GroupLog;
use openraft::AnyError;
use openraft::errors::{RPCError, Timeout, Unreachable};
use openraft::network::RPCTypes;

use crate::consensus::election_hold::ElectionHold;
use crate::consensus::types::TypeConfig;
use crate::machine::{FollowerClock, GroupClock};
use crate::members::space::GroupSpace;
use crate::snapshot::send::Sender;
use crate::transport::request_stream::{Lost, PendingAnswer, RequestStream};
use crate::transport::sessions::Session;

/// How often it is checked whether a replica is still paused.
pub const PAUSED_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// One replica's way to another replica of its group.
#[derive(Clone)]
pub struct Link {
    pub group: u64,
    pub own_replica: u64,
    /// The log of the replica on this node.
    pub log: GroupLog,
    pub target: u64,
    pub node: u64,
    pub session: Session,
    pub snapshots: Sender,
    pub clock: Arc<dyn GroupClock>,
    /// How long a request on the append stream waits while that stream makes no progress.
    pub stall_timeout: Duration,
    pub space: Arc<GroupSpace>,
    pub election_hold: ElectionHold,
    /// Whether openraft uses this link for heartbeats only.
    pub for_heartbeats: bool,
    /// Deadline of a request.
    pub rpc_timeout: Duration,
    /// Whether the target may apply entries late under load, because no request reads its state.
    pub may_lag: bool,
    /// The size up to which entries may share a request.
    pub batch_bytes: usize,
}

impl Link {
    /// Puts a request on a stream of this link's session.
    pub async fn send(
        &self,
        stream: &RequestStream,
        content: Content,
    ) -> Result<PendingAnswer, Lost> {
        stream.send(self.group, self.target, content).await
    }

    /// Whether the target gets no entries, because its disk is full and the others are enough.
    pub fn is_paused(&self) -> bool {
        self.space.is_paused(self.target)
    }

    /// The error for openraft in place of an answer, when the target is paused.
    pub fn paused(&self) -> Unreachable<TypeConfig> {
        let text = format!("the disk of node {:016x} is full", self.node);
        Unreachable::new(&AnyError::error(text))
    }

    /// A follower answered an append request.
    pub fn heard(&self, clock: FollowerClock) {
        self.clock.heard_follower(self.node, clock);
    }

    /// The error for an answer that does not fit the request.
    pub fn not_answered(&self, answer: Answer) -> Unreachable<TypeConfig> {
        let what = match answer {
            Answer::Failure(failure) => failure.detail,
            Answer::Append(_)
            | Answer::Vote(_)
            | Answer::Transfer(_)
            | Answer::Submitted(_)
            | Answer::ProbeBatch(_)
            | Answer::Counts(_) => "the response does not match the request".to_owned(),
        };
        let text = format!(
            "replica {:x} on node {:016x}: {what}",
            self.target, self.node
        );
        Unreachable::new(&AnyError::error(text))
    }

    /// The deadline passed.
    pub fn late(&self, action: RPCTypes) -> RPCError<TypeConfig> {
        RPCError::Timeout(Timeout {
            action,
            id: self.own_replica,
            target: self.target,
            timeout: self.rpc_timeout,
        })
    }
}

//! The server of request streams: passes the requests of one peer to the replicas here, and answers them.
//!
//! Requests are put to their replica's core in the order in which they came, without waiting for the
//! answers of earlier ones; an answer goes back when it is there. So a slow replica delays no other. A
//! command that was cancelled is dropped. So are the parked receives of a peer that falls silent.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use futures_util::future::{AbortHandle, Abortable, BoxFuture, FutureExt};
use futures_util::stream::{FuturesUnordered, StreamExt};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::failure::Reason;
use hikyaku_proto::node::peer_answer::Answer;
use hikyaku_proto::node::peer_request::Request as Content;
use hikyaku_storage::{DiskSpace, Log};
use hikyaku_tasks::after_ready_tasks;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest};
use prost::Message;
use tokio::sync::watch;
use tokio::task::coop::unconstrained;
use tokio::time::Instant;
use tonic::Status;

use super::clocks::Clocks;
use super::heartbeat_answers::{self, submitted_vote};
use super::memory_pressure::MemoryPressure;
use super::parked_receives::ParkedReceives;
use super::peer_requests::HandlerSlot;
use super::plain::server::{AnswerMessages, RequestMessages};
use super::space::space_to_wire;
use crate::consensus::append_check::{self, CommitAheadOfVote};
use crate::consensus::codec::{self, CodecError};
use crate::group::GroupCore;
use crate::group::directory::{Directory, NoSuchReplica};
use crate::group::election_timer::{end_lease, vote_of};
use crate::machine::DatedTime;
use crate::old_copy::divergence::{self, Conflict};
use crate::old_copy::remembered::RememberedReplicas;

/// Requests of one stream that may be under way; more are refused at once. A peer that keeps to its own
/// bounds never meets this one.
const UNDER_WAY_MAX: usize = 65_536;

/// Receives of one stream that may wait for messages beside them: a few kilobytes each. They are counted
/// apart, so that waiting receives never keep out the sends that they wait for.
const PARKED_MAX: usize = 65_536;

/// Answers in one message.
const ANSWERS_AT_ONCE: usize = 512;

/// What the server needs.
#[derive(Clone)]
pub struct RequestServer {
    pub directory: Directory,
    /// What other nodes' replicas had confirmed.
    pub remembered: RememberedReplicas,
    /// The records of all groups on this node's volume.
    pub log: Log,
    pub clocks: Clocks,
    /// Runs commands.
    pub handler: HandlerSlot,
    /// How long a replica may take.
    pub timeout: Duration,
    /// A message is closed when its responses reach this size.
    pub batch_bytes: usize,
    /// The space on this node's disk.
    pub space: watch::Receiver<DiskSpace>,
    /// Whose messages this node has no memory for.
    pub memory_pressure: watch::Receiver<MemoryPressure>,
}

impl RequestServer {
    /// The answers to a peer's requests. Ends with them, or with the connection.
    pub fn answers(self, requests: RequestMessages) -> AnswerMessages {
        let conversation = Conversation {
            server: self,
            requests,
            ended: false,
            under_way: FuturesUnordered::new(),
            commands: BTreeMap::new(),
            parked: 0,
            parked_receives: ParkedReceives::new(),
            ready: wire::Answers::default(),
            ready_bytes: 0,
        };
        let answers = futures_util::stream::unfold(conversation, |mut conversation| async move {
            let answers = conversation.next().await?;
            Some((answers, conversation))
        });
        answers.boxed()
    }
}

struct Conversation {
    server: RequestServer,
    requests: RequestMessages,
    ended: bool,
    under_way: FuturesUnordered<BoxFuture<'static, Done>>,
    /// Those under way that may be given up, by sequence number.
    commands: BTreeMap<u64, Command>,
    /// How many of them wait for messages.
    parked: usize,
    parked_receives: ParkedReceives,
    ready: wire::Answers,
    /// The encoded size of the responses in `ready`.
    ready_bytes: usize,
}

/// A command that runs.
struct Command {
    abort: AbortHandle,
    parked: bool,
}

/// A request that is done with; without an answer when it was given up.
struct Done {
    sequence: u64,
    answer: Option<Answer>,
}

impl Conversation {
    async fn next(&mut self) -> Option<Result<wire::Answers, Status>> {
        while self.ready.answers.is_empty() && self.ready.probe == 0 {
            // Each branch takes one thing out of a queue: losing one loses nothing.
            tokio::select! {
                requests = self.requests.next(), if !self.ended => match requests {
                    // A large message is still arriving. An empty response shows the peer that the stream works.
                    Some(Ok(requests)) if requests == wire::Requests::default() => {
                        self.parked_receives.record_sign_of_life();
                        break;
                    }
                    Some(Ok(requests)) => self.begin(requests),
                    None => self.ended = true,
                    Some(Err(status)) => return Some(Err(status)),
                },
                Some(done) = self.under_way.next() => self.finish(done),
                else => return None,
            }
        }
        if !self.under_way.is_empty() {
            // Tasks that are ready complete further requests, so that one write takes all responses.
            after_ready_tasks().await;
        }
        while self.ready.answers.len() < ANSWERS_AT_ONCE
            && self.ready_bytes < self.server.batch_bytes
            && let Some(Some(done)) = self.under_way.next().now_or_never()
        {
            self.finish(done);
        }
        let mut answers = std::mem::take(&mut self.ready);
        self.ready_bytes = 0;
        answers.wall_clock_ms = self.server.clocks.wall_clock_ms();
        answers.space = Some(space_to_wire(*self.server.space.borrow()));
        let pressure = self.server.memory_pressure.borrow();
        answers.out_of_memory = pressure.is_exceeded;
        if answers.probe != 0 {
            answers.throttled_tenants = pressure.throttled_tenants.iter().copied().collect();
        }
        Some(Ok(answers))
    }

    fn begin(&mut self, requests: wire::Requests) {
        self.parked_receives.record_sign_of_life();
        self.ready.probe = requests.probe;
        for request in requests.requests {
            let sequence = request.sequence;
            let parks = match &request.request {
                Some(Content::GivenUp(_)) => {
                    self.cancel(sequence);
                    continue;
                }
                Some(Content::Park(_) | Content::ProbeBatch(_)) => true,
                _ => false,
            };
            if self.is_crowded(parks) {
                let answer = Some(failure(Reason::Crowded, "too many pending requests"));
                self.finish(Done { sequence, answer });
                continue;
            }
            let Some(request) = self.begin_command(request, parks) else {
                continue;
            };
            // This first poll hands the request to its core, so that those of one replica keep their
            // order. It must not end early because this task has had its turn.
            let directory = self.server.directory.clone();
            let answer = unconstrained(answer(directory, self.server.timeout, request));
            let mut answer = Box::pin(answer);
            match Pin::new(&mut answer).now_or_never() {
                Some(done) => self.finish(done),
                None => self.under_way.push(answer),
            }
        }
    }

    fn is_crowded(&self, parks: bool) -> bool {
        if parks {
            self.parked >= PARKED_MAX
        } else {
            self.under_way.len().saturating_sub(self.parked) >= UNDER_WAY_MAX
        }
    }

    /// Ends a command that runs; it is done with soon.
    fn cancel(&self, sequence: u64) {
        if let Some(command) = self.commands.get(&sequence) {
            command.abort.abort();
        }
    }

    /// Begins a command; other requests come back.
    fn begin_command(
        &mut self,
        request: wire::PeerRequest,
        parked: bool,
    ) -> Option<wire::PeerRequest> {
        let sequence = request.sequence;
        if !matches!(
            request.request,
            Some(
                Content::Submit(_) | Content::Park(_) | Content::ProbeBatch(_) | Content::Counts(_)
            )
        ) {
            return Some(request);
        }
        let (abort, registration) = AbortHandle::new_pair();
        self.parked += usize::from(parked);
        self.commands.insert(sequence, Command { abort, parked });
        let answer = run(self.server.handler.clone(), request);
        let answer = if parked {
            let evicted = || failure(Reason::Slow, "the caller was unresponsive");
            let receive = self.parked_receives.park(sequence, answer.boxed());
            receive
                .map(move |answer| answer.unwrap_or_else(evicted))
                .left_future()
        } else {
            answer.right_future()
        };
        let answer = Abortable::new(answer, registration);
        let done = answer.map(move |answer| Done {
            sequence,
            answer: answer.ok(),
        });
        self.under_way.push(Box::pin(done));
        None
    }

    fn finish(&mut self, Done { sequence, answer }: Done) {
        let command = self.commands.remove(&sequence);
        if command.is_some_and(|command| command.parked) {
            self.parked -= 1;
            self.parked_receives.remove(sequence);
        }
        if answer.is_some() {
            let response = wire::PeerAnswer { sequence, answer };
            self.ready_bytes += response.encoded_len();
            self.ready.answers.push(response);
        }
    }
}

/// Runs a command for another node's router.
async fn run(handler: HandlerSlot, request: wire::PeerRequest) -> Answer {
    let Some(calls) = handler.get() else {
        return failure(Reason::Stopped, "this node is still starting");
    };
    match request.request {
        Some(Content::Submit(submit)) => Answer::Submitted(calls.submit(submit).await),
        Some(Content::Park(park)) => Answer::Submitted(calls.park(park).await),
        Some(Content::ProbeBatch(batch)) => Answer::ProbeBatch(calls.probe_batch(batch).await),
        Some(Content::Counts(counts)) => Answer::Counts(calls.queue_counts(counts).await),
        Some(
            Content::Append(_) | Content::Vote(_) | Content::Transfer(_) | Content::GivenUp(_),
        )
        | None => failure(Reason::Malformed, "the request is not a command"),
    }
}

fn failure(reason: Reason, detail: impl Into<String>) -> Answer {
    Answer::Failure(wire::Failure {
        reason: reason.into(),
        detail: detail.into(),
    })
}

async fn answer(directory: Directory, timeout: Duration, request: wire::PeerRequest) -> Done {
    let sequence = request.sequence;
    let put = put(&directory, request);
    let answer = match tokio::time::timeout(timeout, put).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(refusal)) => refusal.into(),
        Err(_) => failure(Reason::Slow, "the replica did not respond in time"),
    };
    Done {
        sequence,
        answer: Some(answer),
    }
}

/// Why a replica gave no answer.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(transparent)]
    NoSuchReplica(#[from] NoSuchReplica),
    #[error("the replica is not running: {0}")]
    Stopped(String),
    #[error("the disk hangs")]
    DiskHung,
    #[error("the replica only votes for a candidate with a more complete log")]
    TooShort,
    #[error("another replica has entries of a later leader")]
    Deposed,
    #[error(transparent)]
    Diverged(#[from] Conflict),
    #[error(transparent)]
    Malformed(#[from] CodecError),
    #[error(transparent)]
    Inconsistent(#[from] CommitAheadOfVote),
}

impl From<Refusal> for Answer {
    fn from(refusal: Refusal) -> Self {
        let reason = match &refusal {
            Refusal::NoSuchReplica(_) => Reason::NoSuchReplica,
            Refusal::DiskHung => Reason::Slow,
            Refusal::Malformed(_) | Refusal::Inconsistent(_) => Reason::Malformed,
            Refusal::Stopped(_) | Refusal::TooShort | Refusal::Deposed | Refusal::Diverged(_) => {
                Reason::Stopped
            }
        };
        failure(reason, refusal.to_string())
    }
}

fn stopped(error: impl std::fmt::Display) -> Refusal {
    Refusal::Stopped(error.to_string())
}

fn required<T>(field: Option<T>, name: &'static str) -> Result<T, CodecError> {
    field.ok_or(CodecError::Missing(name))
}

async fn put(directory: &Directory, request: wire::PeerRequest) -> Result<Answer, Refusal> {
    let core = directory.get(request.group, request.target)?;
    match required(request.request, "a request's content")? {
        Content::Append(append) => Ok(Answer::Append(put_append(&core, append).await?)),
        Content::Vote(_) | Content::Transfer(_) if core.is_suspended_by_disk() => {
            Err(Refusal::DiskHung)
        }
        Content::Vote(vote) => Ok(Answer::Vote(put_vote(&core, vote).await?)),
        Content::Transfer(transfer) => Ok(Answer::Transfer(put_transfer(&core, transfer).await?)),
        Content::Submit(_)
        | Content::Park(_)
        | Content::ProbeBatch(_)
        | Content::Counts(_)
        | Content::GivenUp(_) => Err(CodecError::Missing("a request to a replica").into()),
    }
}

async fn put_append(
    core: &GroupCore,
    append: wire::Append,
) -> Result<wire::AppendResponse, Refusal> {
    divergence::check_append(core, &append)?;
    let term = append.vote.map(|vote| vote.term);
    if term.is_some_and(|term| !core.participation.follows(term)) {
        return Err(Refusal::Deposed);
    }
    let came = Instant::now();
    let leader_time = DatedTime {
        time_ms: append.leader_time_ms,
        day_ms: append.leader_day_ms,
    };
    let entries = append.entries.into_iter().map(codec::entry_from_wire);
    let append = AppendEntriesRequest {
        vote: codec::vote_from_wire(required(append.vote, "the leader's vote")?),
        prev_log_id: append.prev.map(codec::log_id_from_wire),
        entries: entries.collect::<Result<Vec<_>, _>>()?,
        leader_commit: append.leader_commit.map(codec::log_id_from_wire),
    };
    append_check::check(&append)?;
    let raft = core.raft();
    let term = append.vote.leader_id.term;
    let is_heartbeat = append.entries.is_empty();
    let commit = append.leader_commit.map(|id| id.index());
    let answer = if !core.is_suspended_by_disk() {
        heartbeat_answers::append(&raft, &core.log, &core.confirmed, append).await
    } else if !is_heartbeat {
        // After an immediate rejection, the leader would keep reading and sending the entries.
        drop(append);
        core.wait_until_disk_is_usable().await;
        return Err(Refusal::DiskHung);
    } else if core
        .confirmed
        .is_durable(&core.log, append.vote, append.prev_log_id)
    {
        // The leader keeps its quorum, so a stall of all disks causes no election.
        Ok(Ok(append.prev_log_id))
    } else {
        return Err(Refusal::DiskHung);
    };
    use wire::append_response::Result as Verdict;
    let result = match answer.map_err(stopped)? {
        Ok(_) => {
            core.leader_contact.note(came, is_heartbeat, commit);
            // A leader that was deposed meanwhile knows no log time.
            if leader_time.time_ms > 0 {
                core.clock.heard_leader(term, leader_time);
            }
            Verdict::Success(wire::Accepted {})
        }
        Err(AppendError::Conflict { .. }) => Verdict::Conflict(wire::Accepted {}),
        Err(AppendError::HigherVote(vote)) => Verdict::HigherVote(codec::vote_to_wire(&vote)),
    };
    let noted = core.clock.noted_time();
    let believed = core.clock.believed_time();
    Ok(wire::AppendResponse {
        result: Some(result),
        believed_time_ms: believed.time_ms,
        believed_term: believed.term,
        noted_time_ms: noted.time_ms,
        noted_day_ms: noted.day_ms,
    })
}

async fn put_vote(
    core: &GroupCore,
    request: wire::VoteRequest,
) -> Result<wire::VoteResponse, Refusal> {
    let candidate = required(request.vote, "the candidate's vote")?;
    // Safe, because no read relies on the lease.
    let overrides_lease = request.leadership_transfer
        || (!request.pre_vote && core.leader_contact.has_pre_voted(candidate.term));
    // openraft's lease is no substitute: once ended, it is not renewed in that term.
    let silence_max = core.with_allowance(core.silence_max);
    if !overrides_lease && core.leader_contact.is_within(silence_max) {
        return Ok(refuse_vote(core));
    }
    if request.pre_vote && core.election_hold.is_active() {
        // Without this replica's vote, which the sender would adopt and thereby split the election.
        return Ok(wire::VoteResponse::default());
    }
    let vote = VoteRequest {
        vote: codec::vote_from_wire(candidate),
        last_log_id: request.last.map(codec::log_id_from_wire),
        // openraft overrides only the lease of the leader that the request names.
        leadership_transfer_from: submitted_vote(&core.log.state()).filter(|_| overrides_lease),
    };
    if !core
        .participation
        .votes_for(vote.last_log_id.as_ref().map(codec::log_id_to_storage))
    {
        return Err(Refusal::TooShort);
    }
    if core.leader_contact.is_suspected() {
        end_lease(core, vote_of(core)).await;
    }
    let raft = core.raft();
    let candidate_last = vote.last_log_id;
    let mut answer = if request.pre_vote {
        raft.pre_vote(vote).await
    } else {
        raft.vote(vote).await
    }
    .map_err(stopped)?;
    let term = answer.vote.leader_id.term;
    if request.pre_vote && core.has_failed_transfer(term) {
        // It serves nothing any more, but openraft would reject every candidate until its lease expires.
        answer.vote_granted = candidate.term > term && candidate_last >= answer.last_log_id;
    }
    if request.pre_vote && answer.vote_granted {
        core.leader_contact.note_pre_vote(candidate.term);
        if candidate.replica < core.replica {
            core.election_hold.yield_to_rival();
        }
    }
    Ok(wire::VoteResponse {
        vote: Some(codec::vote_to_wire(&answer.vote)),
        granted: answer.vote_granted,
        last: answer.last_log_id.as_ref().map(codec::log_id_to_wire),
    })
}

/// The answer to a candidate while there is a leader. openraft would refuse, too, if its core had been told of the last
/// heartbeats.
fn refuse_vote(core: &GroupCore) -> wire::VoteResponse {
    let state = core.log.state();
    let vote = submitted_vote(&state);
    let last = state.last.map(codec::log_id_from_storage);
    wire::VoteResponse {
        vote: vote.as_ref().map(codec::vote_to_wire),
        granted: false,
        last: last.as_ref().map(codec::log_id_to_wire),
    }
}

async fn put_transfer(
    core: &GroupCore,
    request: wire::TransferRequest,
) -> Result<wire::TransferResponse, Refusal> {
    let came = Instant::now();
    let transfer = TransferLeaderRequest::new(
        codec::vote_from_wire(required(request.from_leader, "the leader's vote")?),
        request.to_replica,
        request.last.map(codec::log_id_from_wire),
    );
    use wire::transfer_response::Result as Verdict;
    let answer = core.raft().handle_transfer_leader(transfer).await;
    let result = match answer.map_err(stopped)? {
        Ok(()) => {
            // If the transfer fails, the election timer need not wait for the lease.
            core.leader_contact.forget_unless_after(came);
            Verdict::Accepted(wire::Accepted {})
        }
        Err(refusal) => Verdict::Refused(refusal.to_string()),
    };
    Ok(wire::TransferResponse {
        result: Some(result),
    })
}

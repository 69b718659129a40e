//! Replication of one group to one peer: many append requests under way at once, answered in order.
//!
//! openraft pulls answers; each pull also takes what the log has to send, as long as there is room
//! for it: [`GROUP_BYTES`] of this group, and bytes of the peer's shared budget. One request always
//! fits, however large.
//!
//! A first request without entries is a heartbeat, or a probe that ends there. It goes over the
//! control stream, where those of all groups travel together; its answer is awaited before anything
//! else is sent, so order is kept.
//!
//! Later requests that no commit waits for are deferred and merged (`deferral`). openraft takes an answer for those of all
//! requests before it.
//!
//! What openraft has to send is taken only while it waits for answers, and only here:
//! successive sessions share it, and one that went on after its end would take entries from the next.
//!
//! Under load, the commit index advances in steps (`commit_steps`).
//!
//! Entries for a replica whose disk is full are held back as long as the group can do without it
//! (`members::space`); heartbeats reach it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::Stream;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::append_response::Result as Verdict;
use hikyaku_proto::node::peer_answer::Answer;
use hikyaku_proto::node::peer_request::Request as Content;
use openraft::AnyError;
use openraft::errors::{RPCError, Unreachable};
use openraft::network::RPCTypes;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::consensus::codec;
use crate::consensus::commit_steps::CommitSteps;
use crate::consensus::deferral::{Deferral, has_uncommitted_entries, last_of};
use crate::consensus::link::{Link, PAUSED_CHECK_INTERVAL};
use crate::consensus::types::{LogId, TypeConfig, cost};
use crate::machine::{BelievedTime, DatedTime, FollowerClock};
use crate::transport::request_stream::{Answered, Lost, PendingAnswer};
use crate::transport::sessions::PEER_BYTES;

/// Entries of one group on their way to one peer and not answered, bytes: a slow replica keeps no
/// more than this of the peer's budget.
pub const GROUP_BYTES: usize = 8 << 20;

/// Requests of one group under way to one peer.
const GROUP_REQUESTS: usize = 64;

/// How long entries are held for a replica that is paused. Each time they are read from the log anew.
const HELD_MAX: Duration = Duration::from_secs(10);

/// The outcome of one append request.
pub type Appended = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// An append request that was sent.
struct UnderWay {
    prev: Option<LogId>,
    last: Option<LogId>,
    began: Instant,
    /// The elapsed time of the group's clock before the request was sent.
    sent_at: Duration,
    /// Whether it went over the control stream.
    control: bool,
    bytes: usize,
    waiting: PendingAnswer,
    /// Given back with the answer, or when it is not waited for any more.
    _permit: Option<OwnedSemaphorePermit>,
}

/// Or why it was not.
type Sent = Result<UnderWay, RPCError<TypeConfig>>;

/// One session of replication, from openraft's first request to its last.
pub struct Pipeline<S> {
    link: Arc<Link>,
    input: S,
    ended: bool,
    /// A request that waits for room; the next one is not taken before it has some.
    entering: Option<BoxFuture<'static, Sent>>,
    under_way: VecDeque<UnderWay>,
    bytes: usize,
    started: bool,
    /// Entries for a replica that is paused, and since when they wait.
    held: Option<(AppendEntriesRequest<TypeConfig>, Instant)>,
    deferral: Deferral,
    commit_steps: CommitSteps<Option<LogId>>,
}

impl<S> Pipeline<S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin + Send + 'static,
{
    pub fn new(link: Link, input: S) -> Self {
        Self {
            deferral: Deferral::new(link.may_lag, link.batch_bytes, Instant::now()),
            link: Arc::new(link),
            input,
            ended: false,
            entering: None,
            under_way: VecDeque::new(),
            bytes: 0,
            started: false,
            held: None,
            commit_steps: CommitSteps::default(),
        }
    }

    /// The answers, in the order of the requests. Ends with the input, or after the first answer that
    /// is not a success.
    pub fn answers(self) -> impl Stream<Item = Appended> + Send {
        futures_util::stream::unfold(Some(self), |state| async move {
            let mut pipeline = state?;
            let answer = pipeline.next().await?;
            let goes_on = matches!(answer, Ok(Ok(_)));
            Some((answer, goes_on.then_some(pipeline)))
        })
    }

    async fn next(&mut self) -> Option<Appended> {
        loop {
            if self.gives_up_held() {
                return Some(Err(self.link.paused().into()));
            }
            let room = self.bytes < GROUP_BYTES && self.under_way.len() < GROUP_REQUESTS;
            // The request over the control stream is answered before the next one is taken.
            let alone = !self.started && !self.under_way.is_empty();
            let enters = room && !alone && self.entering.is_none();
            let due_at = self.deferral.due_at().filter(|_| enters);
            if due_at.is_some_and(|due_at| self.ended || due_at <= Instant::now()) {
                self.enter_deferred();
                continue;
            }
            let takes = enters && !self.ended && self.held.is_none();
            // No branch holds what is lost with it: the answer, the request and the input stay here.
            tokio::select! {
                biased;
                answer = answer_of(&self.link, self.under_way.front_mut()), if !self.under_way.is_empty() => {
                    let sent = self.under_way.pop_front().expect("the one that was answered");
                    self.bytes -= sent.bytes;
                    self.started = true;
                    if sent.bytes > 0 {
                        self.deferral.acknowledged(self.link.is_committed(sent.last));
                    }
                    return Some(self.judge(sent, answer));
                }
                sent = entered(&mut self.entering), if self.entering.is_some() => {
                    self.entering = None;
                    match sent {
                        Ok(sent) => {
                            self.bytes += sent.bytes;
                            self.under_way.push_back(sent);
                        }
                        Err(error) => return Some(Err(error)),
                    }
                }
                request = self.input.next(), if takes => match request {
                    Some(request) if !request.entries.is_empty() && self.link.is_paused() => {
                        self.held = Some((request, Instant::now()));
                    }
                    Some(request) => self.take(request),
                    None => self.ended = true,
                },
                () = tokio::time::sleep(PAUSED_CHECK_INTERVAL), if self.held.is_some() => {}
                () = deferred_until(due_at), if due_at.is_some() => self.enter_deferred(),
                else => return None,
            }
        }
    }

    /// Sends the entries that are held once their replica is paused no longer. Whether they are given up: now
    /// and then openraft is to decide anew whether it sends entries or a snapshot.
    fn gives_up_held(&mut self) -> bool {
        let Some((request, since)) = self.held.take() else {
            return false;
        };
        let paused = self.link.is_paused();
        if !paused && self.entering.is_none() {
            self.take(request);
            return false;
        }
        self.held = Some((request, since));
        paused && self.under_way.is_empty() && since.elapsed() >= HELD_MAX
    }

    fn take(&mut self, request: AppendEntriesRequest<TypeConfig>) {
        let first = !self.started && self.under_way.is_empty();
        if first {
            self.enter(request);
        } else if let Some(previous) = self.deferral.add(request, Instant::now()) {
            self.enter(previous);
        }
    }

    fn enter_deferred(&mut self) {
        if let Some(request) = self.deferral.take() {
            self.enter(request);
        }
    }

    fn enter(&mut self, mut request: AppendEntriesRequest<TypeConfig>) {
        let first = !self.started && self.under_way.is_empty();
        let control = first && request.entries.is_empty();
        // From the first request with entries on, requests need not wait for each other.
        self.started |= !control;
        // The commit of these entries is followed by another request, which corrects an old commit index.
        if self.link.may_lag && has_uncommitted_entries(&request) {
            request.leader_commit = self
                .commit_steps
                .next(request.leader_commit, Instant::now());
        }
        self.entering = Some(Box::pin(self.link.clone().send_append(request, control)));
    }

    fn judge(&self, sent: UnderWay, answer: Result<Answered, NoAnswer>) -> Appended {
        let answered = match answer {
            Ok(answered) => answered,
            Err(NoAnswer::Late) => return Err(self.link.late(RPCTypes::AppendEntries)),
            Err(NoAnswer::Lost(lost)) => return Err(Unreachable::new(&lost).into()),
        };
        let Answer::Append(response) = answered.answer else {
            return Err(self.link.not_answered(answered.answer).into());
        };
        self.link.heard(FollowerClock {
            wall_clock_ms: answered.wall_clock_ms,
            believed: BelievedTime {
                time_ms: response.believed_time_ms,
                term: response.believed_term,
            },
            noted: DatedTime {
                time_ms: response.noted_time_ms,
                day_ms: response.noted_day_ms,
            },
            round_trip: self.link.clock.elapsed().saturating_sub(sent.sent_at),
        });
        Ok(match response.result {
            Some(Verdict::Success(_)) => Ok(sent.last),
            Some(Verdict::Conflict(_)) => match sent.prev {
                Some(log_id) => Err(AppendError::Conflict { log_id, hint: None }),
                None => {
                    return Err(malformed(
                        "the follower reported a conflict before the first entry",
                    ));
                }
            },
            Some(Verdict::HigherVote(vote)) => {
                Err(AppendError::HigherVote(codec::vote_from_wire(vote)))
            }
            None => return Err(malformed("the append response has no result")),
        })
    }
}

enum NoAnswer {
    Late,
    Lost(Lost),
}

async fn answer_of(link: &Link, sent: Option<&mut UnderWay>) -> Result<Answered, NoAnswer> {
    let sent = sent.expect("polled only while a request is under way");
    let response = link.in_time(sent.began, sent.control, sent.waiting.answer());
    response
        .await
        .ok_or(NoAnswer::Late)?
        .map_err(NoAnswer::Lost)
}

async fn entered(entering: &mut Option<BoxFuture<'static, Sent>>) -> Sent {
    let entering = entering.as_mut();
    entering.expect("polled only while a request enters").await
}

async fn deferred_until(until: Option<Instant>) {
    tokio::time::sleep_until(until.expect("polled only while a request is deferred")).await;
}

fn malformed(what: &'static str) -> RPCError<TypeConfig> {
    Unreachable::new(&AnyError::error(what)).into()
}

impl Link {
    /// Whether the leader has committed its log up to `id`.
    fn is_committed(&self, id: Option<LogId>) -> bool {
        id <= self.log.state().committed.map(codec::log_id_from_storage)
    }

    /// Waits for a step of a request; `None` after its deadline. Entries may be queued behind those of all other groups,
    /// so they wait as long as their stream makes progress. The queue is finite, and the peer limits its own part.
    async fn in_time<T>(
        &self,
        began: Instant,
        control: bool,
        step: impl Future<Output = T>,
    ) -> Option<T> {
        if control {
            return tokio::time::timeout_at(began + self.stall_timeout, step)
                .await
                .ok();
        }
        let progress = self.session.append.progress();
        progress
            .unless_stalled(began, self.stall_timeout, step)
            .await
    }

    /// Waits for room and hands the request to its stream.
    async fn send_append(
        self: Arc<Self>,
        request: AppendEntriesRequest<TypeConfig>,
        control: bool,
    ) -> Sent {
        let began = Instant::now();
        let sent_at = self.clock.elapsed();
        let bytes: usize = request.entries.iter().map(cost).sum();
        let prev = request.prev_log_id;
        let last = last_of(&request);
        let session = &self.session;
        let sending = async {
            let permit = if bytes == 0 {
                None
            } else {
                let share = bytes.min(PEER_BYTES);
                let share = u32::try_from(share).expect("the budget fits");
                let room = session.append_bytes.clone().acquire_many_owned(share).await;
                Some(room.expect("the budget is never closed"))
            };
            let content = Content::Append(self.append_to_wire(request));
            let stream = if control {
                &session.control
            } else {
                &session.append
            };
            let waiting = self.send(stream, content).await;
            waiting.map(|waiting| (waiting, permit))
        };
        match self.in_time(began, control, sending).await {
            Some(Ok((waiting, permit))) => Ok(UnderWay {
                prev,
                last,
                began: Instant::now(),
                sent_at,
                control,
                bytes,
                waiting,
                _permit: permit,
            }),
            Some(Err(lost)) => Err(Unreachable::new(&lost).into()),
            None => Err(self.late(RPCTypes::AppendEntries)),
        }
    }

    fn append_to_wire(&self, request: AppendEntriesRequest<TypeConfig>) -> wire::Append {
        let leader_time = self.clock.leader_time();
        wire::Append {
            vote: Some(codec::vote_to_wire(&request.vote)),
            prev: request.prev_log_id.as_ref().map(codec::log_id_to_wire),
            entries: request
                .entries
                .into_iter()
                .map(codec::entry_to_wire)
                .collect(),
            leader_commit: request.leader_commit.as_ref().map(codec::log_id_to_wire),
            leader_time_ms: leader_time.time_ms,
            leader_day_ms: leader_time.day_ms,
        }
    }
}

//! Request streams against a peer that answers as each test needs it.

mod still;

pub use still::Still;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_answer::Answer;
use hikyaku_proto::node::peer_request::Request as Content;
use hikyaku_proto::node::peer_server::{Peer, PeerServer};
use openraft::{EntryPayload, RaftNetworkFactory, raft::AppendEntriesRequest};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tonic::{Request, Response, Status, Streaming};

use super::clocks::Clocks;
use super::identity::Identity;
use super::net::{BoxedStream, Net};
use super::peers::Peers;
use super::plain::server::{PlainServer, RequestMessages};
use super::sessions::Sessions;
use crate::config::RaftConfig;
use crate::consensus::link::Link;
use crate::consensus::network::Links;
use crate::consensus::pipeline::{GROUP_BYTES, Pipeline};
use crate::consensus::types::{
    CommittedLeaderId, Entry, EntryData, LogId, Placement, TypeConfig, Vote,
};
use crate::snapshot::send::Sender;
use hikyaku_storage::{GroupId, Log, LogConfig, SimDisk, Work};

const TIMEOUT: Duration = Duration::from_secs(1);

/// What the peer does with a request: an answer, or none.
type Behaviour = Arc<dyn Fn(&wire::PeerRequest) -> Option<Answer> + Send + Sync>;

#[derive(Clone)]
struct Fake {
    behaviour: Behaviour,
    /// Answers no probe when set.
    deaf: bool,
    /// Requests as they came.
    seen: Arc<Mutex<Vec<wire::PeerRequest>>>,
    /// Each message is answered backwards.
    backwards: bool,
}

impl Fake {
    fn new(
        behaviour: impl Fn(&wire::PeerRequest) -> Option<Answer> + Send + Sync + 'static,
    ) -> Self {
        Self {
            behaviour: Arc::new(behaviour),
            deaf: false,
            seen: Arc::default(),
            backwards: false,
        }
    }

    fn seen(&self) -> usize {
        self.seen.lock().expect("no panic").len()
    }

    fn answers(self, requests: RequestMessages) -> Streamed<wire::Answers> {
        let answers = requests.filter_map(move |requests| {
            let fake = self.clone();
            async move { fake.answer(requests.ok()?).map(Ok) }
        });
        answers.boxed()
    }

    fn answer(&self, requests: wire::Requests) -> Option<wire::Answers> {
        let mut answers = wire::Answers {
            probe: if self.deaf { 0 } else { requests.probe },
            wall_clock_ms: 5,
            ..wire::Answers::default()
        };
        for request in requests.requests {
            if let Some(answer) = (self.behaviour)(&request) {
                answers.answers.push(wire::PeerAnswer {
                    sequence: request.sequence,
                    answer: Some(answer),
                });
            }
            self.seen.lock().expect("no panic").push(request);
        }
        if self.backwards {
            answers.answers.reverse();
        }
        let says_something = answers.probe != 0 || !answers.answers.is_empty();
        says_something.then_some(answers)
    }
}

type Streamed<T> = BoxStream<'static, Result<T, Status>>;
type Reply<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Peer for Fake {
    type ControlStream = Streamed<wire::Answers>;
    type AppendStream = Streamed<wire::Answers>;
    type ForwardStream = Streamed<wire::Answers>;
    type SnapshotStream = Streamed<wire::SnapshotProgress>;

    async fn control(
        &self,
        request: Request<Streaming<wire::Requests>>,
    ) -> Result<Response<Self::ControlStream>, Status> {
        let requests = request.into_inner().boxed();
        Ok(Response::new(self.clone().answers(requests)))
    }

    async fn append(
        &self,
        request: Request<Streaming<wire::Requests>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let requests = request.into_inner().boxed();
        Ok(Response::new(self.clone().answers(requests)))
    }

    async fn forward(
        &self,
        request: Request<Streaming<wire::Requests>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        let requests = request.into_inner().boxed();
        Ok(Response::new(self.clone().answers(requests)))
    }

    async fn snapshot(
        &self,
        _: Request<Streaming<wire::SnapshotChunk>>,
    ) -> Reply<Self::SnapshotStream> {
        Err(Status::unimplemented("no snapshots here"))
    }

    async fn bodies(&self, _: Request<wire::BodiesRequest>) -> Reply<wire::BodiesResponse> {
        Err(Status::unimplemented("no bodies here"))
    }

    async fn progress(&self, _: Request<wire::ProgressRequest>) -> Reply<wire::ProgressResponse> {
        Err(Status::unimplemented("as a node of the first release"))
    }

    async fn survivors(
        &self,
        _: Request<wire::SurvivorsRequest>,
    ) -> Reply<wire::SurvivorsResponse> {
        Err(Status::unimplemented("as a node of an earlier release"))
    }

    async fn intact_entries(
        &self,
        _: Request<wire::IntactEntriesRequest>,
    ) -> Reply<wire::IntactEntriesResponse> {
        Err(Status::unimplemented("as a node of an earlier release"))
    }

    async fn continue_alone(
        &self,
        _: Request<wire::ContinueAloneRequest>,
    ) -> Reply<wire::ContinueAloneResponse> {
        Err(Status::unimplemented("as a node of an earlier release"))
    }
}

/// Every connection ends at the one server.
pub struct Pipe(pub mpsc::UnboundedSender<BoxedStream>);

impl Net for Pipe {
    fn connect(&self, _address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        let (near, far) = tokio::io::duplex(1 << 20);
        let accepted = self.0.send(BoxedStream::new(far));
        Box::pin(async move {
            accepted.map_err(|_| io::Error::from(io::ErrorKind::ConnectionRefused))?;
            Ok(BoxedStream::new(near))
        })
    }

    fn listen(
        &self,
        _address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
        Box::pin(async { Err(io::Error::other("nobody listens here")) })
    }
}

/// Sessions of node 1 with node 2, which is the fake.
fn sessions_with(fake: &Fake) -> Sessions {
    sessions_over(fake, |incoming, server| server.http_connections(incoming))
}

/// The same with a node of the first release, which serves gRPC alone.
fn sessions_with_first_release(fake: &Fake) -> Sessions {
    sessions_over(fake, |incoming, _| incoming)
}

type Incoming = BoxStream<'static, io::Result<BoxedStream>>;

fn sessions_over(fake: &Fake, sorted: impl Fn(Incoming, PlainServer) -> Incoming) -> Sessions {
    let (connections, accepted) = mpsc::unbounded_channel();
    let incoming = futures_util::stream::unfold(accepted, |mut accepted| async move {
        let stream = accepted.recv().await?;
        Some((Ok::<_, io::Error>(stream), accepted))
    });
    let running = watch::Sender::new(false);
    let plain = PlainServer {
        stop: running.subscribe(),
        peers: Peers::new(Arc::new(Pipe(connections.clone())), Identity::new(2), []),
        answers: {
            let fake = fake.clone();
            Arc::new(move |requests| {
                assert!(!*running.borrow());
                fake.clone().answers(requests)
            })
        },
    };
    let server = tonic::transport::Server::builder().add_service(PeerServer::new(fake.clone()));
    tokio::spawn(server.serve_with_incoming(sorted(incoming.boxed(), plain)));
    let addresses = [(2, "anywhere".to_owned())];
    let peers = Peers::new(Arc::new(Pipe(connections)), Identity::new(1), addresses);
    Sessions::new(peers, Clocks::new(Arc::new(Still)), TIMEOUT)
}

/// The peers of a node that knows no other.
pub fn peers_alone() -> Peers {
    let (connections, _) = mpsc::unbounded_channel();
    Peers::new(Arc::new(Pipe(connections)), Identity::new(1), [])
}

async fn link(sessions: &Sessions, group: u64) -> Link {
    let log = Log::open(Arc::new(SimDisk::new(1)), LogConfig::small(), Work::Task);
    let mut links = Links {
        log: log.expect("opens").group(GroupId(group)),
        election_hold: Default::default(),
        space: Arc::default(),
        group,
        own_replica: 1,
        stall_timeout: TIMEOUT,
        sessions: sessions.clone(),
        snapshots: Sender::new(sessions.peers().clone(), Work::Task, &RaftConfig::default()),
        clock: Arc::new(Still),
        rpc_timeout: TIMEOUT,
        may_lag: true,
    };
    links.new_client(2, &Placement { node: 2 }).await
}

fn log_id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(1), index)
}

/// A request with the entry at `index`.
fn append(index: u64, bytes: usize) -> AppendEntriesRequest<TypeConfig> {
    let data = EntryData {
        head: Bytes::new(),
        bodies: vec![Bytes::from(vec![7; bytes])],
    };
    AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(log_id(index - 1)),
        entries: vec![Entry {
            log_id: log_id(index),
            payload: EntryPayload::Normal(data),
        }],
        leader_commit: None,
    }
}

fn vote() -> Content {
    Content::Vote(wire::VoteRequest::default())
}

fn accepted(_: &wire::PeerRequest) -> Option<Answer> {
    Some(Answer::Append(wire::AppendResponse {
        result: Some(wire::append_response::Result::Success(wire::Accepted {})),
        believed_time_ms: 0,
        believed_term: 0,
        noted_time_ms: 0,
        noted_day_ms: 0,
    }))
}

/// The answers of a pipeline that is fed these requests.
async fn pipelined(
    link: Link,
    requests: Vec<AppendEntriesRequest<TypeConfig>>,
) -> Vec<Option<LogId>> {
    let answers = Pipeline::new(link, futures_util::stream::iter(requests)).answers();
    let matching = answers.map(|answer| answer.expect("answered").expect("accepted"));
    matching.collect().await
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn answers_find_their_requests_in_any_order() {
    let mut fake = Fake::new(accepted);
    fake.backwards = true;
    let sessions = sessions_with(&fake);
    let link = link(&sessions, 1).await;
    let requests = (1..=200).map(|index| append(index, 10)).collect();
    let expected: Vec<_> = (1..=200).map(|index| Some(log_id(index))).collect();
    assert_eq!(pipelined(link, requests).await, expected);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_peer_of_the_first_release_is_spoken_to_by_grpc() {
    let sessions = sessions_with_first_release(&Fake::new(accepted));
    let link = link(&sessions, 1).await;
    let answers = pipelined(link, vec![append(1, 10), append(2, 1 << 20)]).await;
    assert_eq!(answers, [Some(log_id(1)), Some(log_id(2))]);
    assert_eq!(sessions.stats().append.opened, 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_slow_replica_holds_up_nobody_else_and_no_stream_is_lost_for_it() {
    let fake = Fake::new(|request| (request.group != 1).then(|| accepted(request)).flatten());
    let sessions = sessions_with(&fake);
    let slow = link(&sessions, 1).await;
    let stuck = futures_util::stream::iter((1..).map(|index| append(index, 1 << 20)));
    let mut stuck = Box::pin(Pipeline::new(slow, stuck).answers());
    let mut stuck = tokio::spawn(async move { stuck.next().await });
    let other = link(&sessions, 2).await;
    let began = Instant::now();
    for index in 1..=10 {
        assert_eq!(
            pipelined(other.clone(), vec![append(index, 1 << 20)]).await,
            [Some(log_id(index))]
        );
    }
    assert!(began.elapsed() < TIMEOUT / 2);
    // It took no more than its share, and its caller gets the error in time.
    let of_the_slow = |seen: &[wire::PeerRequest]| seen.iter().filter(|r| r.group == 1).count();
    let sent = of_the_slow(&fake.seen.lock().expect("no panic"));
    assert_eq!(sent, GROUP_BYTES >> 20);
    let answer = (&mut stuck).await.expect("no panic").expect("an answer");
    assert!(answer.is_err(), "{answer:?}");
    assert!(began.elapsed() <= TIMEOUT + TIMEOUT / 10);
    tokio::time::sleep(TIMEOUT * 10).await;
    assert_eq!(sessions.stats().append.opened, 1);
}

/// Successive sessions of openraft share what there is to send.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_abandoned_session_takes_nothing_from_the_next() {
    let fake = Fake::new(|_| None);
    let sessions = sessions_with(&fake);
    let link = link(&sessions, 1).await;
    let taken = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&taken);
    let requests = futures_util::stream::iter((1..).map(move |index| {
        counted.fetch_add(1, Ordering::Relaxed);
        append(index, 10)
    }));
    let mut answers = Box::pin(Pipeline::new(link, requests).answers());
    let answer = tokio::time::timeout(TIMEOUT / 2, answers.next()).await;
    assert!(answer.is_err(), "nobody answers");
    drop(answers);
    let before = taken.load(Ordering::Relaxed);
    assert!(before > 1);
    tokio::time::sleep(TIMEOUT * 5).await;
    assert_eq!(taken.load(Ordering::Relaxed), before);
    assert_eq!(Arc::strong_count(&taken), 1, "the requests are gone");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_peer_without_a_sign_of_life_is_given_up_and_who_waits_is_told() {
    let mut fake = Fake::new(|_| None);
    fake.deaf = true;
    let sessions = sessions_with(&fake);
    let stream = sessions.with(2).control;
    let mut waiting = stream.send(1, 2, vote()).await.expect("handed over");
    let began = Instant::now();
    assert!(waiting.answer().await.is_err());
    assert!(began.elapsed() <= TIMEOUT * 2);
    assert_eq!(sessions.stats().control.opened, 1);
    // Until it has rested, nothing waits for the peer at all.
    let mut refused = stream.send(1, 2, vote()).await.expect("handed over");
    let began = Instant::now();
    assert!(refused.answer().await.is_err());
    assert!(began.elapsed() < Duration::from_millis(1));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn what_comes_close_together_travels_together_and_a_vote_waits_for_nobody() {
    let fake = Fake::new(|_| None);
    let sessions = sessions_with(&fake);
    let stream = sessions.with(2).control;
    stream.wake();
    tokio::time::sleep(Duration::from_millis(100)).await;
    let messages = || sessions.stats().control.messages;
    let before = messages();
    let heartbeat = || Content::Append(wire::Append::default());
    let mut waiting = Vec::new();
    for group in 1..=50 {
        waiting.push(
            stream
                .send(group, 2, heartbeat())
                .await
                .expect("handed over"),
        );
    }
    tokio::time::sleep(Duration::from_millis(10)).await;
    assert_eq!(fake.seen(), 50);
    assert!(messages() - before <= 2, "{} messages", messages() - before);
    waiting.push(stream.send(51, 2, heartbeat()).await.expect("handed over"));
    waiting.push(stream.send(52, 2, vote()).await.expect("handed over"));
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(fake.seen(), 52);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_request_that_nobody_waits_for_is_not_sent() {
    let fake = Fake::new(|_| None);
    let sessions = sessions_with(&fake);
    let stream = sessions.with(2).control;
    drop(stream.send(1, 2, vote()).await.expect("handed over"));
    let kept = stream.send(2, 2, vote()).await.expect("handed over");
    tokio::time::sleep(Duration::from_millis(10)).await;
    assert_eq!(fake.seen(), 1);
    drop(kept);
}

/// A request that carries no entries, but says what is committed.
fn committed(index: u64) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(log_id(index)),
        entries: Vec::new(),
        leader_commit: Some(log_id(index)),
    }
}

/// What the peer heard was committed, request by request.
fn commits_seen(fake: &Fake) -> Vec<u64> {
    let seen = fake.seen.lock().expect("no panic");
    let commits = seen.iter().filter_map(|request| match &request.request {
        Some(Content::Append(append)) => Some(append.leader_commit.map_or(0, |id| id.index)),
        _ => None,
    });
    commits.collect()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn news_of_a_commit_wait_a_moment_for_entries_to_take_them_along() {
    let fake = Fake::new(accepted);
    let sessions = sessions_with(&fake);
    let (requests, input) = mpsc::unbounded_channel();
    let input = futures_util::stream::unfold(input, |mut input| async move {
        input.recv().await.map(|request| (request, input))
    });
    let input = input.boxed();
    let answers = Pipeline::new(link(&sessions, 1).await, input).answers();
    let answered = tokio::spawn(answers.count());
    let rest = || tokio::time::sleep(Duration::from_millis(300));
    let send = |request| requests.send(request).expect("somebody listens");
    send(append(1, 10));
    rest().await;
    send(committed(1));
    tokio::time::sleep(Duration::from_millis(1)).await;
    let mut second = append(2, 10);
    second.leader_commit = Some(log_id(1));
    send(second);
    rest().await;
    assert_eq!(commits_seen(&fake), [0, 1]);
    // Nothing follows, and still it is sent to the peer.
    send(committed(1));
    send(committed(2));
    rest().await;
    assert_eq!(commits_seen(&fake), [0, 1, 2]);
    send(committed(3));
    drop(requests);
    assert_eq!(answered.await.expect("no panic"), 4);
    assert_eq!(commits_seen(&fake), [0, 1, 2, 3]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_peer_hears_of_a_command_that_was_given_up() {
    let fake = Fake::new(|_| None);
    let sessions = sessions_with(&fake);
    let peers = sessions.peers().clone();
    let asking = peers.submit(2, wire::SubmitRequest::default(), TIMEOUT);
    let given_up = tokio::time::timeout(Duration::from_millis(100), asking).await;
    assert!(given_up.is_err(), "{given_up:?}");
    tokio::time::sleep(Duration::from_millis(10)).await;
    let seen = fake.seen.lock().expect("no panic");
    let [asked, given_up] = &seen[..] else {
        panic!("{seen:?}");
    };
    assert!(matches!(asked.request, Some(Content::Submit(_))));
    assert!(matches!(given_up.request, Some(Content::GivenUp(_))));
    assert_eq!(asked.sequence, given_up.sequence);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_peer_hears_of_given_up_commands_although_there_was_no_room_to_say_so() {
    const COMMANDS: usize = 3_000;
    let fake = Fake::new(|_| None);
    let sessions = sessions_with(&fake);
    let peers = sessions.peers().clone();
    let asking = (0..COMMANDS).map(|_| peers.submit(2, wire::SubmitRequest::default(), TIMEOUT));
    let asking = futures_util::future::join_all(asking);
    let given_up = tokio::time::timeout(Duration::from_millis(100), asking).await;
    assert!(given_up.is_err());
    // More at once than the stream's queue takes.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let seen = fake.seen.lock().expect("no panic");
    let given_up = seen
        .iter()
        .filter(|it| matches!(it.request, Some(Content::GivenUp(_))));
    assert_eq!(given_up.count(), COMMANDS);
}

/// Bytes of the first version: they must be understood for ever.
#[test]
fn writes_what_the_first_version_wrote() {
    use prost::Message;
    let heartbeat = wire::Requests {
        requests: vec![wire::PeerRequest {
            sequence: 3,
            group: 4,
            target: 5,
            request: Some(Content::Append(wire::Append {
                vote: Some(wire::Vote {
                    term: 6,
                    replica: 7,
                    committed: true,
                }),
                prev: Some(wire::LogId { term: 6, index: 8 }),
                entries: Vec::new(),
                leader_commit: Some(wire::LogId { term: 6, index: 8 }),
                leader_time_ms: 9,
                leader_day_ms: 0,
            })),
        }],
        probe: 1,
    };
    let bytes: &[u8] = &[
        10, 30, 8, 3, 16, 4, 24, 5, 34, 22, 10, 6, 8, 6, 16, 7, 24, 1, 18, 4, 8, 6, 16, 8, 34, 4,
        8, 6, 16, 8, 40, 9, 16, 1,
    ];
    assert_eq!(heartbeat.encode_to_vec(), bytes);
    assert_eq!(wire::Requests::decode(bytes).expect("readable"), heartbeat);
    let answers = wire::Answers {
        answers: vec![
            wire::PeerAnswer {
                sequence: 3,
                answer: Some(Answer::Append(wire::AppendResponse {
                    result: Some(wire::append_response::Result::Success(wire::Accepted {})),
                    believed_time_ms: 9,
                    believed_term: 0,
                    noted_time_ms: 0,
                    noted_day_ms: 0,
                })),
            },
            wire::PeerAnswer {
                sequence: 4,
                answer: Some(Answer::Failure(wire::Failure {
                    reason: wire::failure::Reason::Stopped.into(),
                    detail: "x".to_owned(),
                })),
            },
        ],
        probe: 1,
        wall_clock_ms: 2,
        space: None,
        out_of_memory: false,
        throttled_tenants: Vec::new(),
    };
    let bytes: &[u8] = &[
        10, 8, 8, 3, 18, 4, 10, 0, 32, 9, 10, 9, 8, 4, 42, 5, 8, 2, 18, 1, 120, 16, 1, 24, 2,
    ];
    assert_eq!(answers.encode_to_vec(), bytes);
    assert_eq!(wire::Answers::decode(bytes).expect("readable"), answers);
}

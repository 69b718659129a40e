//! Brings a command to its partition's leader, here or one hop away, and the answer back.
//!
//! A command keeps its request id and its partition on every attempt, so that a retry after a lost answer
//! gets the answer of the first attempt. A caller sees an error only when its deadline has passed, or when
//! waiting cannot help.

mod attempt;
pub mod counts;
mod error;
mod in_flight;
pub mod largest_groups;
pub mod leader_table;
mod load;
mod pages;
pub mod peek;
pub mod queue_numbers;
mod read;
mod request;
pub mod return_unread;
pub mod stored_bytes;
mod unread_receives;

pub use error::CallError;
pub use in_flight::MAX_AGE as IN_FLIGHT_MAX_AGE;
pub use request::Request;
pub(crate) use unread_receives::UNREAD_IN_REQUEST;
pub use unread_receives::UnreadReceive;

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hikyaku_backoff::Backoff;
use hikyaku_proto::node as wire;
use hikyaku_queue::{Command, FormatLevel, Operation, PartitionId, Reply, RequestId};
use hikyaku_raft::Peers;
use opentelemetry::Context;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::clock::millis;
use crate::consumer::Consumer;
use crate::limits::body_memory::BodyMemory;
use crate::limits::delays::{Commit, Delays};
use crate::limits::log_limit::LogLimit;
use crate::partition::{Delivered, NoRoom, PartitionHandle, is_probe};
use crate::ports::Entropy;
use crate::router::leader_table::GroupRoute;
use crate::trace;
use attempt::{Attempt, Found, find_room, local_attempt, remote_attempt};
use in_flight::InFlight;
use load::Load;
use unread_receives::{ReceiveGuard, UnreadReceives};

/// The pauses between attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(200));

/// How long one attempt at another node may take beyond a receive's own wait. It covers several slow flushes; an
/// attempt ends sooner when the connection falls silent or the leader changes.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(10);

/// The answer to a command.
pub struct Routed {
    /// The machine's reply. A receive's messages are in `delivered` instead.
    pub reply: Reply,
    /// What a probe has found.
    pub receivable: Option<wire::Receivable>,
    /// The messages of a receive, with their bodies.
    pub delivered: Vec<Delivered>,
    /// Names the receive, to return messages that no client will see.
    pub receive: UnreadReceive,
}

/// What is known of one partition.
pub type PartitionRoute = GroupRoute<PartitionHandle>;

/// Sends commands to partition leaders.
pub struct Router {
    node: u64,
    routes: Vec<Arc<PartitionRoute>>,
    peers: Peers,
    entropy: Arc<dyn Entropy>,
    budget: Duration,
    unread: UnreadReceives,
    load: Load,
    pub(crate) delays: Delays,
    in_flight: InFlight,
    /// The memory of the listener for clients. A node without one uses `unlimited`.
    body_memory: OnceLock<BodyMemory>,
    unlimited: BodyMemory,
    dropped_log_limit: LogLimit,
}

impl Router {
    /// `routes` are in order of the partitions' numbers. `budget` is how long a caller waits for a leader.
    /// The receiver belongs to [`return_unread::return_unread`].
    pub(crate) fn new(
        node: u64,
        routes: Vec<Arc<PartitionRoute>>,
        peers: Peers,
        entropy: Arc<dyn Entropy>,
        budget: Duration,
        delays: Delays,
    ) -> (Self, mpsc::Receiver<UnreadReceive>) {
        let (unread, waiting) = UnreadReceives::new();
        let router = Self {
            node,
            load: Load::new(routes.len()),
            routes,
            peers,
            entropy,
            budget,
            unread,
            delays,
            in_flight: InFlight::default(),
            body_memory: OnceLock::new(),
            unlimited: BodyMemory::unlimited(),
            dropped_log_limit: LogLimit::default(),
        };
        (router, waiting)
    }

    /// From now on message bodies are counted in this memory, which the listener for clients uses too.
    pub fn share_body_memory(&self, memory: BodyMemory) {
        // A second listener shares the memory of the first.
        self.body_memory.set(memory).ok();
    }

    /// Memory for message bodies.
    pub fn body_memory(&self) -> &BodyMemory {
        self.body_memory.get().unwrap_or(&self.unlimited)
    }

    /// What is known of a partition. `None` when there is no such partition.
    pub fn route(&self, partition: PartitionId) -> Option<&Arc<PartitionRoute>> {
        self.routes.get(usize::try_from(partition.0).ok()?)
    }

    /// All partitions, in order of their numbers.
    pub fn routes(&self) -> &[Arc<PartitionRoute>] {
        &self.routes
    }

    /// The replica of a partition here.
    pub fn partition(&self, partition: PartitionId) -> Option<PartitionHandle> {
        self.route(partition)?.replica()
    }

    /// Whether this node leads a partition, as far as it knows.
    pub fn leads(&self, partition: PartitionId) -> bool {
        let route = self.route(partition);
        route.is_some_and(|it| it.leader().node == Some(self.node))
    }

    /// Whether a leader of a partition is known.
    pub fn has_leader(&self, partition: PartitionId) -> bool {
        let route = self.route(partition);
        route.is_some_and(|it| it.leader().node.is_some())
    }

    /// Chooses a partition for a send, and a second one in case the first refuses. Of two drawn at random,
    /// the one with a known leader and fewer requests under way comes first.
    pub fn choose(&self, spread: &[PartitionId]) -> (PartitionId, Option<PartitionId>) {
        let [first, rest @ ..] = spread else {
            unreachable!("a queue has at least one partition");
        };
        if rest.is_empty() {
            return (*first, None);
        }
        let drawn = self.entropy.draw_u128();
        let (one, other) = two_of(spread.len(), drawn);
        let load_of = |at: usize| (!self.has_leader(spread[at]), self.load.of(spread[at]));
        if load_of(one) <= load_of(other) {
            (spread[one], Some(spread[other]))
        } else {
            (spread[other], Some(spread[one]))
        }
    }

    /// Returns what a receive handed out and no client will see to its queue. Does not wait for it.
    pub fn return_unread(&self, receive: UnreadReceive) {
        self.unread.add(receive);
    }

    /// Returns the messages of a receive when the guard is dropped before [`ReceiveGuard::answered`].
    pub(crate) fn guard_unread(&self, receive: UnreadReceive) -> ReceiveGuard<'_> {
        let mut guard = ReceiveGuard::new(&self.unread, Some(receive));
        guard.attempted();
        guard
    }

    /// Sends a command until it is answered or its time is over.
    pub async fn call(&self, request: &Request) -> Result<Routed, CallError> {
        self.call_within(request, self.body_memory()).await
    }

    /// Like [`Self::call`], with the bodies of received messages counted in `memory`.
    pub async fn call_within(
        &self,
        request: &Request,
        memory: &BodyMemory,
    ) -> Result<Routed, CallError> {
        let Some(route) = self.route(request.partition) else {
            tracing::error!(partition = request.partition.0, "no such partition");
            return Err(CallError::Unavailable { no_effect: true });
        };
        // A receive that waits is no load.
        let is_load = request.wait.is_zero();
        let _under_way = is_load.then(|| self.load.begin(request.partition));
        let started = Instant::now();
        let deadline = started + self.budget + request.wait;
        let wait_until = (!request.wait.is_zero()).then(|| started + request.wait);
        let mut command = None;
        let request_id = RequestId::at(route.now_ms().unwrap_or(0), self.entropy.draw_u128());
        let mut receive = UnreadReceive {
            partition: request.partition,
            queue: request.queue,
            receive: request_id,
            returnable_until: deadline,
        };
        let guarded = is_receive(&request.operation).then_some(receive);
        let mut guard = ReceiveGuard::new(&self.unread, guarded);
        let mut backoff = BACKOFF;
        let mut no_effect = true;
        let traced = trace::current();
        let mut attempts = 0;
        loop {
            // `not_after` is in log time and never changes, so the log time must be known before the first
            // attempt.
            if command.is_none() {
                command = route.now_ms().map(|now_ms| Command {
                    request_id,
                    not_after: now_ms + millis(deadline - Instant::now().min(deadline)),
                    queue: request.queue,
                    descriptor_version: request.descriptor_version,
                    operation: request.operation.clone(),
                });
            }
            if let Some(command) = &command {
                attempts += 1;
                // Every failover retries the parked receives, and one that stays parked has handed nothing out.
                if !no_effect && wait_until.is_none() {
                    guard.retried();
                }
                let span = traced.as_ref().zip(route.leader().node);
                let span = span.map(|(traced, leader)| {
                    trace::begin_attempt(traced, request.partition.0, leader, attempts)
                });
                let until = (wait_until, deadline);
                let attempt = self.attempt(
                    route,
                    command,
                    (request, memory),
                    until,
                    &mut guard,
                    span.as_ref(),
                );
                match attempt.await {
                    Attempt::Done(result) => {
                        let returned = matches!(result, Err(CallError::NoRoom { .. }));
                        let found = result_for_caller(result, no_effect);
                        if found.is_ok() || returned {
                            receive = guard.answered().unwrap_or(receive);
                        }
                        let Found {
                            reply,
                            receivable,
                            delivered,
                        } = found?;
                        if attempts == 1 {
                            self.measure(request, &reply, started);
                        }
                        return Ok(Routed {
                            receivable,
                            reply,
                            delivered,
                            receive,
                        });
                    }
                    Attempt::Again {
                        no_effect: this_had_none,
                    } => {
                        no_effect &= this_had_none;
                        if let Some(span) = &span {
                            trace::fail_attempt(span);
                        }
                    }
                }
            }
            let pause = backoff.next_pause();
            if Instant::now() + pause >= deadline {
                return Err(CallError::Unavailable { no_effect });
            }
            wait_for_change(route, pause).await;
        }
    }

    /// Measures the latency of a write. That of a receive also depends on reads and on the arrival of messages.
    fn measure(&self, request: &Request, reply: &Reply, started: Instant) {
        if !matches!(
            reply,
            Reply::Sent(_) | Reply::Deleted(_) | Reply::Emitted(_)
        ) {
            return;
        }
        let now = Instant::now();
        let commit = Commit {
            partition: request.partition,
            queue: request.queue,
            body_bytes: request.bodies.iter().map(|body| body.len()).sum(),
            is_delete: matches!(reply, Reply::Deleted(_)),
            latency: now - started,
        };
        self.delays.observe(commit, now);
    }

    async fn attempt(
        &self,
        route: &PartitionRoute,
        command: &Command,
        (request, memory): (&Request, &BodyMemory),
        (wait_until, deadline): (Option<Instant>, Instant),
        guard: &mut ReceiveGuard<'_>,
        span: Option<&Context>,
    ) -> Attempt {
        match route.leader().node {
            None => Attempt::Again { no_effect: true },
            Some(leader) if leader == self.node => {
                let Some(handle) = route.replica() else {
                    return Attempt::Again { no_effect: true };
                };
                let _span = span.map(|span| trace::begin_answer(span, request.partition.0));
                // The next leader may go on with the command, and this one could not return its messages
                // then.
                guard.attempted();
                let bodies = request.bodies.clone();
                let consumer = request.consumer.clone();
                let submitted = handle.submit(
                    command.clone(),
                    bodies,
                    wait_until,
                    consumer,
                    request.forced,
                );
                match tokio::time::timeout_at(deadline, submitted).await {
                    Ok(result) => local_attempt(&handle, result, memory).await,
                    Err(_) => Attempt::Again { no_effect: false },
                }
            }
            Some(leader) => {
                guard.attempted();
                let until = (wait_until, deadline);
                let attempt =
                    pin!(self.attempt_remote(leader, command, (request, memory), until, span));
                let attempt = route.unless_replaced(leader, attempt).await;
                attempt.unwrap_or(Attempt::Again { no_effect: false })
            }
        }
    }

    async fn attempt_remote(
        &self,
        leader: u64,
        command: &Command,
        (request, memory): (&Request, &BodyMemory),
        (wait_until, deadline): (Option<Instant>, Instant),
        span: Option<&Context>,
    ) -> Attempt {
        let partition = request.partition;
        let expected = is_receive(&command.operation).then(|| memory.expect_answer());
        let room_bytes = expected.as_ref().map_or(0, |expected| {
            let bytes = expected.bytes().max(request.room_bytes);
            u64::try_from(bytes).unwrap_or(u64::MAX)
        });
        let now = Instant::now();
        let remaining = deadline.saturating_duration_since(now);
        let wait = wait_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now));
        let limit = remaining.min(wait + ATTEMPT_LIMIT);
        let consumer = request.consumer.as_ref();
        let consumer = consumer.map_or_else(String::new, Consumer::to_wire);
        let traceparent = span.map(trace::write_traceparent);
        let traceparent = traceparent.unwrap_or_default();
        let answer = if wait.is_zero() {
            let request = wire::SubmitRequest {
                partition: partition.0,
                command: command.encode().into(),
                bodies: request.bodies.clone(),
                budget_ms: millis(limit),
                room_bytes,
                consumer,
                traceparent,
                forced: request.forced,
                known_formats: FormatLevel::LATEST.0,
            };
            self.peers.submit(leader, request, limit).await
        } else {
            let request = wire::ParkRequest {
                partition: partition.0,
                command: command.encode().into(),
                wait_ms: millis(wait),
                budget_ms: millis(limit),
                room_bytes,
                consumer,
                traceparent,
                known_formats: FormatLevel::LATEST.0,
            };
            self.peers.park(leader, request, limit).await
        };
        match answer {
            Ok(response) => {
                match find_room(&response, memory, request.room_bytes, room_bytes).await {
                    Ok(()) => remote_attempt(response, memory),
                    Err(NoRoom { bytes }) => {
                        if let Some(tenant) = memory.tenant()
                            && self.dropped_log_limit.allows(tenant)
                        {
                            tracing::warn!(
                                %tenant,
                                "dropped the response to a receive, because unread responses fill the tenant's share \
                                 of limits.bodies_bytes; its messages may stay hidden until their visibility timeout"
                            );
                        }
                        // If the leader has returned a part, the partition has forgotten the rest, which waits for its timeout.
                        self.return_unread(UnreadReceive {
                            partition,
                            queue: command.queue,
                            receive: command.request_id,
                            returnable_until: deadline,
                        });
                        Attempt::Done(Err(CallError::NoRoom { bytes }))
                    }
                }
            }
            Err(error) => {
                tracing::debug!(leader, partition = partition.0, %error, "attempt failed");
                Attempt::Again { no_effect: false }
            }
        }
    }
}

/// Whether the operation may hand messages out.
fn is_receive(operation: &Operation) -> bool {
    matches!(operation, Operation::Receive { .. }) && !is_probe(operation)
}

/// Two different places below `places`, which is at least two, from one random number.
fn two_of(places: usize, drawn: u128) -> (usize, usize) {
    let places = places as u128;
    let one = drawn % places;
    let step = 1 + (drawn / places) % (places - 1);
    (one as usize, ((one + step) % places) as usize)
}

/// The result for the caller. `Late` and `QueueGone` are errors. A refusal proves only that this attempt had
/// no effect: if an earlier one may have had its effect, the caller must not be told otherwise.
fn result_for_caller(
    result: Result<Found, CallError>,
    no_effect: bool,
) -> Result<Found, CallError> {
    match result {
        Ok(Found {
            reply: Reply::Late, ..
        }) => Err(CallError::Unavailable { no_effect }),
        Ok(Found {
            reply: Reply::QueueGone,
            ..
        }) => Err(CallError::QueueGone),
        Err(CallError::Overloaded | CallError::DiskFull | CallError::MemoryFull) if !no_effect => {
            Err(CallError::Unavailable { no_effect })
        }
        result => result,
    }
}

/// Waits until the leader changes, but no longer than `pause`.
async fn wait_for_change<H: Clone>(route: &GroupRoute<H>, pause: Duration) {
    let mut changes = route.watch();
    // The caller checks again in both cases.
    tokio::time::timeout(pause, changes.changed()).await.ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_places_differ_and_every_pair_comes_up() {
        let mut pairs = std::collections::BTreeSet::new();
        for drawn in 0..1_000 {
            let (one, other) = two_of(5, drawn);
            assert!(one != other && one < 5 && other < 5);
            pairs.insert((one, other));
        }
        assert_eq!(pairs.len(), 20);
    }

    #[test]
    fn a_refused_retry_does_not_claim_that_nothing_happened() {
        for refusal in [
            CallError::Overloaded,
            CallError::DiskFull,
            CallError::MemoryFull,
        ] {
            assert_eq!(result_for_caller(Err(refusal), true).err(), Some(refusal));
            let unknown = Some(CallError::Unavailable { no_effect: false });
            assert_eq!(result_for_caller(Err(refusal), false).err(), unknown);
        }
    }
}

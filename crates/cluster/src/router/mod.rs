//! Brings a command to its partition's leader, here or one hop away, and the answer back.
//!
//! A command keeps its request id and its partition on every attempt, so that a retry after a lost answer
//! gets the answer of the first attempt. A caller sees an error only when its deadline has passed, or when
//! waiting cannot help.

mod attempt;
mod charge_scan;
pub mod counts;
mod error;
mod in_flight;
pub mod largest_groups;
pub mod leader_table;
mod load;
mod pages;
pub mod peek;
mod probe_batch;
pub mod queue_numbers;
mod read;
mod request;
pub mod return_unread;
mod shared_calls;
pub mod stored_bytes;

pub use error::CallError;
pub use in_flight::MAX_AGE as IN_FLIGHT_MAX_AGE;
pub use request::Request;
pub(crate) use shared_calls::PartReply;

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hikyaku_backoff::Backoff;
use hikyaku_proto::node as wire;
use hikyaku_queue::{CommandRef, FormatLevel, Operation, PartitionId, Reply, RequestId};
use hikyaku_raft::Peers;
use opentelemetry::Context;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::clock::millis;
use crate::consumer::Consumer;
use crate::limits::body_memory::BodyMemory;
use crate::limits::delays::{Commit, Delays};
use crate::limits::log_limit::LogLimit;
use crate::limits::response_room::Forecasts;
use crate::partition::{Delivered, NoRoom, PartitionHandle, is_probe};
use crate::ports::Entropy;
use crate::receive_guard::{ReceiveGuard, UnreadReceive, UnreadReceives};
use crate::router::leader_table::GroupRoute;
use crate::trace;
use attempt::{Attempt, Found, find_room, local_attempt, remote_attempt};
use charge_scan::RecentScan;
use in_flight::InFlight;
use load::Load;
use shared_calls::SharedCalls;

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
    /// The messages of a receive, with their bodies. The first has the guard of the receive.
    pub delivered: Vec<Delivered>,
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
    pub(crate) unread: UnreadReceives,
    pub(crate) forecasts: Forecasts,
    load: Load,
    pub(crate) delays: Delays,
    in_flight: InFlight,
    scans: RecentScan,
    shared_calls: SharedCalls,
    /// The memory of the listener for clients. A node without one uses `unlimited`.
    body_memory: OnceLock<BodyMemory>,
    unlimited: BodyMemory,
    dropped_log_limit: LogLimit,
}

impl shared_calls::Sender for Router {
    fn batch_bytes(&self) -> usize {
        self.peers.batch_bytes()
    }

    async fn send(&self, request: &Request) -> Result<Reply, CallError> {
        Ok(self.call(request).await?.reply)
    }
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
            forecasts: Forecasts::default(),
            delays,
            in_flight: InFlight::default(),
            scans: RecentScan::default(),
            shared_calls: SharedCalls::default(),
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

    /// Like [`Self::call`] for a send or a delete that is a part of a larger batch. It needs [`Feature::LargeBatches`].
    ///
    /// [`Feature::LargeBatches`]: hikyaku_queue::Feature::LargeBatches
    pub(crate) async fn call_with_others(
        self: &Arc<Self>,
        request: Request,
    ) -> Result<PartReply, CallError> {
        self.shared_calls.call(self, request).await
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
        let mut guard = None;
        let mut backoff = BACKOFF;
        let mut no_effect = true;
        let traced = trace::current();
        let mut attempts = 0;
        loop {
            // `not_after` is in log time and never changes, so the log time must be known before the first
            // attempt.
            if command.is_none() {
                command = route.now_ms().map(|now_ms| CommandRef {
                    request_id,
                    not_after: now_ms + millis(deadline - Instant::now().min(deadline)),
                    queue: request.queue,
                    descriptor_version: request.descriptor_version,
                    operation: &request.operation,
                });
            }
            if let Some(command) = &command {
                attempts += 1;
                let leader = route.leader().node;
                if leader.is_some() && is_receive(&request.operation) {
                    let guard = guard.get_or_insert_with(|| {
                        self.unread.guard(unread(request, request_id, deadline))
                    });
                    // Without a byte limit, a partition takes back no messages that it handed out twice. Every failover
                    // retries the parked receives, but one that stays parked has handed nothing out.
                    if !no_effect
                        && wait_until.is_none()
                        && request.operation.byte_limit().is_none()
                    {
                        guard.expire();
                    }
                }
                let span = traced.as_ref().zip(leader);
                let span = span.map(|(traced, leader)| {
                    trace::begin_attempt(traced, request.partition.0, leader, attempts)
                });
                let until = (wait_until, deadline);
                let attempt = self.attempt(
                    route,
                    command,
                    (request, memory),
                    until,
                    leader,
                    span.as_ref(),
                );
                match attempt.await {
                    Attempt::Done(result) => {
                        let mut found = result_for_caller(result, no_effect);
                        if let Some(guard) = guard {
                            pass_on(guard, &mut found, no_effect);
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
        command: &CommandRef<'_>,
        (request, memory): (&Request, &BodyMemory),
        (wait_until, deadline): (Option<Instant>, Instant),
        leader: Option<u64>,
        span: Option<&Context>,
    ) -> Attempt {
        match leader {
            None => Attempt::Again { no_effect: true },
            Some(leader) if leader == self.node => {
                let Some(handle) = route.replica() else {
                    return Attempt::Again { no_effect: true };
                };
                let _span = span.map(|span| trace::begin_answer(span, request.partition.0));
                let bodies = request.bodies.clone();
                let consumer = request.consumer.clone();
                let submitted = handle.submit(
                    command.to_command(),
                    bodies,
                    wait_until,
                    consumer,
                    request.forced,
                );
                match tokio::time::timeout_at(deadline, submitted).await {
                    Ok(result) => local_attempt(&handle, result, memory, &request.room).await,
                    Err(_) => Attempt::Again { no_effect: false },
                }
            }
            Some(leader) => {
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
        command: &CommandRef<'_>,
        (request, memory): (&Request, &BodyMemory),
        (wait_until, deadline): (Option<Instant>, Instant),
        span: Option<&Context>,
    ) -> Attempt {
        let partition = request.partition;
        let room_bytes = offered_bytes(request, memory) as u64;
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
            Ok(response) => match find_room(&response, memory, &request.room, room_bytes).await {
                Ok(()) => remote_attempt(response, memory, &request.room),
                Err(NoRoom { bytes }) => {
                    if let Some(tenant) = memory.tenant()
                        && self.dropped_log_limit.allows(tenant)
                    {
                        tracing::warn!(
                            %tenant,
                            "returned the messages of a receive, because unread responses fill the tenant's share \
                             of limits.bodies_bytes"
                        );
                    }
                    drop(
                        self.unread
                            .guard(unread(request, command.request_id, deadline)),
                    );
                    Attempt::Done(Err(CallError::NoRoom { bytes }))
                }
            },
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

/// What returns all messages of a receive.
fn unread(request: &Request, receive: RequestId, deadline: Instant) -> UnreadReceive {
    UnreadReceive {
        partition: request.partition,
        queue: request.queue,
        receive,
        deliveries: Vec::new(),
        level: request.operation.required_level(),
        returnable_until: deadline,
    }
}

/// Gives the guard of a receive to its first message. If the outcome is unknown, the guard undoes the receive.
fn pass_on(guard: ReceiveGuard, found: &mut Result<Found, CallError>, no_effect: bool) {
    match found {
        Ok(found) => match found.delivered.first_mut() {
            Some(first) => first.guard = Some(Box::new(guard)),
            None => guard.confirm(),
        },
        Err(CallError::NoRoom { .. } | CallError::Overloaded) if no_effect => guard.confirm(),
        Err(_) => drop(guard),
    }
}

/// The size at which a leader must end the response to a receive. Zero means any size.
fn offered_bytes(request: &Request, memory: &BodyMemory) -> usize {
    let bytes_max = memory.hard_limit_bytes();
    if !is_receive(&request.operation) {
        0
    } else if request.room.limit.is_some() {
        bytes_max
    } else {
        let bytes = memory
            .room(bytes_max)
            .saturating_add(request.room.reserved_bytes());
        bytes.min(bytes_max).max(1)
    }
}

/// Two different places below `places`, which is at least two, from one random number.
fn two_of(places: usize, drawn: u128) -> (usize, usize) {
    let places = places as u128;
    let one = drawn % places;
    let step = 1 + (drawn / places) % (places - 1);
    (one as usize, ((one + step) % places) as usize)
}

/// The result for the caller. `Late`, `QueueGone` and `TooLarge` are errors. A refusal proves only that this attempt had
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
        Ok(Found {
            reply: Reply::TooLarge { bytes },
            ..
        }) => Err(CallError::NoRoom {
            bytes: usize::try_from(bytes).unwrap_or(usize::MAX),
        }),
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

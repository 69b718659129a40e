//! Receives from one queue, over all partitions that may hold messages of it.
//!
//! A long poll waits in this process until it may go to a partition (`long_poll.rs`).
//!
//! A short poll visits the partitions in a random order, so that none is passed over for long. It requests all its
//! messages from the first. What is missing then comes from others that have some now. A short poll waits briefly
//! if messages lack only the delivery turn.
//!
//! All messages that were handed out and are not returned to the caller go back to their queue, uncounted:
//! from a grant that came late, from an answer that was too slow, or because the caller has gone.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::select_all;
use futures_util::stream::FuturesUnordered;
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_queue::{Counts, Descriptor, PartitionId, QueueKind, RECEIVE_BYTES, SQS_BATCH_SIZE};
use hikyaku_raft::extend_to_tick;
use tokio::time::{Instant, timeout, timeout_at};

use super::pending_receive::{PartitionAnswer, PendingReceive};
use super::{GuardedMessages, ReceiveError, ReceiveRequest, Received, Redriven, UNFOUNDED};
use crate::limits::body_memory::BodyMemory;
use crate::node::Node;
use crate::partition::Delivered;
use crate::router::{CallError, IN_FLIGHT_MAX_AGE, Request};

/// How long one of several partitions may take to answer a receive that does not wait. Longer than a change
/// of leader. Then the others are asked.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long other partitions may take to add messages to those that the receive has: their visibility timeout
/// is running.
pub(super) const FILL_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a short poll waits for the delivery turn to reach a partition with messages.
const TURN_TIMEOUT: Duration = Duration::from_millis(300);

/// How many partitions led on other nodes are asked for more messages. Each may cost a request, and a receive
/// may return less than it could.
const FILLED_FROM_ELSEWHERE: usize = 8;

/// The most bytes of a large batch from one partition, which chooses its messages by estimated sizes.
const LARGE_BATCH_BYTES_MAX: usize = 16 << 20;

/// Polls expire at ticks, so that one wake-up ends many. This number makes a poll at most 0.5 % longer.
const TICKS_PER_WAIT: u32 = 200;

impl Node {
    /// Receives messages of a queue, and waits for one if requested.
    pub async fn receive(
        &self,
        queue: &QueueRecord,
        request: ReceiveRequest,
    ) -> Result<Vec<Received>, ReceiveError> {
        let bytes_max = response_bytes_max(&request);
        self.receive_at_most(queue, request, bytes_max).await
    }

    /// Whether this process is waiting for messages of a queue, and no long poll has received one lately.
    pub fn has_idle_polls(&self, tenant: TenantId, queue: &Descriptor) -> bool {
        self.wait_lists().of(tenant, queue).is_idle()
    }

    /// Waits until a queue is likely to have a visible message, and receives nothing. `false` when the time is over.
    pub async fn wait_for_message(
        &self,
        queue: &QueueRecord,
        wait: Duration,
    ) -> Result<bool, CallError> {
        let (queue, until) = (&queue.descriptor, Instant::now() + wait);
        let probes = queue.visited().map(|partition| {
            let request = Request {
                descriptor_version: queue.version,
                ..Request::probe(partition, queue.id, wait)
            };
            Box::pin(async move { self.router().call(&request).await })
        });
        let first = select_all(probes);
        first.await.0?;
        Ok(Instant::now() < until)
    }

    /// Like [`Self::receive`], with at most `bytes_max` of stored bodies from each partition. A first message that is
    /// larger stays in the queue, uncounted, and [`CallError::NoRoom`] has its size.
    pub async fn receive_at_most(
        &self,
        queue: &QueueRecord,
        request: ReceiveRequest,
        bytes_max: usize,
    ) -> Result<Vec<Received>, ReceiveError> {
        let memory = self.body_memory_of(queue.tenant).at_most(bytes_max);
        self.receive_guarded(queue, request, &memory)
            .await
            .map(GuardedMessages::confirm)
    }

    pub(super) async fn receive_guarded(
        &self,
        queue: &QueueRecord,
        request: ReceiveRequest,
        memory: &BodyMemory,
    ) -> Result<GuardedMessages, ReceiveError> {
        let sealer = self.catalogue().sealer().ok_or(UNFOUNDED)?;
        let keys = &self.view().keys;
        keys.prepare(queue.tenant).await.map_err(CallError::from)?;
        let delivered = self.take(queue, &request, memory).await?;
        let mut guards = Vec::new();
        let received = delivered.into_iter().map(|delivered| {
            guards.extend(delivered.guard.map(|guard| *guard));
            let origin = delivered.delivery.origin.as_deref();
            let partition = delivered.delivery.receipt.partition;
            let redriven = origin.and_then(|it| it.redriven);
            let source = origin.and_then(|it| it.source.as_deref());
            Received {
                receipt_handle: sealer.seal(&delivered.delivery.receipt),
                body: delivered.body,
                digest: delivered
                    .digest
                    .and_then(|digest| digest[..].try_into().ok()),
                permit: delivered.permit,
                sent_at_ms: delivered.sent_at_ms,
                receive_count: delivered.delivery.receive_count,
                first_received_at_ms: delivered.delivery.first_received_at,
                sequence: delivered.delivery.sequence,
                dead_letter_source: source.map(str::to_owned),
                is_expired: delivered.delivery.is_expired(),
                redriven: redriven.map(|name| Redriven { partition, name }),
            }
        });
        let messages = received.collect();
        Ok(GuardedMessages { messages, guards })
    }

    /// Starts over when the queue gets other partitions: messages may arrive on new ones.
    async fn take(
        &self,
        queue: &QueueRecord,
        request: &ReceiveRequest,
        memory: &BodyMemory,
    ) -> Result<Vec<Delivered>, ReceiveError> {
        let until = Instant::now() + extend_to_tick(request.wait, request.wait / TICKS_PER_WAIT);
        let mut newer: Option<Arc<QueueRecord>> = None;
        loop {
            let descriptor = &newer.as_deref().unwrap_or(queue).descriptor;
            let receive = Receive {
                node: self,
                tenant: queue.tenant,
                queue: descriptor,
                request,
                until,
                memory,
            };
            tokio::select! {
                // Messages that were handed out are returned even if the partitions change at that moment.
                biased;
                found = receive.run() => return found,
                record = self.catalogue().respread(descriptor) => newer = Some(record),
            }
        }
    }
}

/// The most bytes that a client's receive takes from one partition.
pub(super) fn response_bytes_max(request: &ReceiveRequest) -> usize {
    if request.max > SQS_BATCH_SIZE {
        LARGE_BATCH_BYTES_MAX
    } else {
        usize::MAX
    }
}

/// One receive under one version of the queue's descriptor.
pub(super) struct Receive<'a> {
    pub(super) node: &'a Node,
    /// The queue's owner.
    pub(super) tenant: TenantId,
    pub(super) queue: &'a Descriptor,
    pub(super) request: &'a ReceiveRequest,
    pub(super) until: Instant,
    /// The share of the queue's owner.
    pub(super) memory: &'a BodyMemory,
}

impl Receive<'_> {
    async fn run(&self) -> Result<Vec<Delivered>, ReceiveError> {
        let is_spread = self.queue.visited().nth(1).is_some();
        let first = self.queue.visited().next();
        if let Some(only) = first.filter(|_| !is_spread) {
            return self.receive_from_one(only).await;
        }
        let partitions = self.queue.visited().collect();
        // Boxed, because it would enlarge the future that every receive copies.
        Box::pin(self.receive_from_spread(partitions)).await
    }

    async fn receive_from_spread(
        &self,
        partitions: Vec<PartitionId>,
    ) -> Result<Vec<Delivered>, ReceiveError> {
        let is_long_poll = !self.request.wait.is_zero();
        // The polls of an idle queue add no message to those in flight.
        let is_idle = is_long_poll && self.node.has_idle_polls(self.tenant, self.queue);
        if !is_idle && !self.wait_for_in_flight_room().await {
            return match self.queue.kind {
                QueueKind::Standard => Err(ReceiveError::OverInFlightLimit),
                QueueKind::Fifo { .. } => Ok(Vec::new()),
            };
        }
        let attempt = self.request.attempt_id.as_deref();
        match (self.queue.kind, attempt) {
            (QueueKind::Fifo { .. }, Some(attempt)) => {
                self.receive_attempt(partitions, attempt).await
            }
            (QueueKind::Standard | QueueKind::Fifo { .. }, _) if is_long_poll => {
                let mut pending = PendingReceive::default();
                self.wait_at_several(&mut pending, None).await;
                pending.finish()
            }
            (QueueKind::Standard | QueueKind::Fifo { .. }, _) => {
                Box::pin(self.receive_from_several(partitions)).await
            }
        }
    }

    async fn receive_from_one(
        &self,
        partition: PartitionId,
    ) -> Result<Vec<Delivered>, ReceiveError> {
        let mut pending = PendingReceive::default();
        if self.request.wait.is_zero() {
            // Boxed, because it would enlarge the future of every waiting poll.
            let answer = Box::pin(self.receive_with_memory(
                partition,
                self.request.max,
                Duration::ZERO,
                self.attempt_id(),
            ))
            .await;
            pending.add(answer);
        } else {
            self.wait_at_one(&mut pending, partition).await;
        }
        pending.finish()
    }

    /// A short poll.
    async fn receive_from_several(
        &self,
        partitions: Vec<PartitionId>,
    ) -> Result<Vec<Delivered>, ReceiveError> {
        let mut pending = PendingReceive::default();
        let partitions = self.in_random_order(partitions);
        let (first, others) = partitions.split_first().expect("there are several");
        let answer = self.receive_now(*first, self.request.max, None).await;
        pending.add(answer);
        // The random partition has asked for the turn if it needs it, so none starves.
        let turns = self
            .queue
            .takes_turns()
            .then(|| &self.node.view().turn_requests);
        let holder = turns.and_then(|turns| turns.likely_holder(self.queue.id));
        if let Some(holder) = holder
            .filter(|holder| others.contains(holder) && self.node.router().has_leader(*holder))
            && pending.is_empty()
            && !pending.cannot_continue()
        {
            pending.add(self.receive_now(holder, self.request.max, None).await);
        }
        // Only one partition has the turn.
        if turns.is_none() || pending.is_empty() {
            self.fill(&mut pending, others).await;
        }
        if pending.is_empty() && !pending.cannot_continue() && self.awaits_turn(&partitions).await {
            let until = Instant::now() + TURN_TIMEOUT;
            Receive { until, ..*self }
                .wait_at_several(&mut pending, None)
                .await;
        }
        let delivered = pending.finish()?;
        if let Some((turns, message)) = turns.zip(delivered.first()) {
            turns.note_holder(self.queue.id, message.delivery.receipt.partition);
        }
        Ok(delivered)
    }

    /// Whether a short poll has missed messages that lack only the delivery turn.
    async fn awaits_turn(&self, partitions: &[PartitionId]) -> bool {
        if !self.queue.takes_turns() {
            return false;
        }
        let each = self
            .node
            .router()
            .peek_each(partitions, self.queue.id)
            .await;
        let mut total = Counts::default();
        each.into_values().for_each(|counts| total.add(counts));
        total.share_limits(self.queue);
        total.receivable() > 0 && !self.queue.paused.queue
    }

    /// Gets the missing messages from partitions that have some now.
    async fn fill(&self, pending: &mut PendingReceive, others: &[PartitionId]) {
        if self.missing(pending) == 0 || pending.cannot_continue() {
            return;
        }
        let mut ends = (!pending.is_empty()).then(|| Instant::now() + FILL_TIMEOUT);
        let mut partitions_left = self
            .with_messages(others, !pending.is_empty())
            .await
            .into_iter();
        while self.missing(pending) > 0 && partitions_left.len() > 0 {
            let missing = self.missing(pending);
            let at_once = self.partitions_at_once(missing);
            let chosen: Vec<PartitionId> = partitions_left.by_ref().take(at_once).collect();
            let requests = chosen.iter().zip(shares(missing, chosen.len()));
            let requests: FuturesUnordered<_> = requests
                .map(|(partition, share)| self.receive_now(*partition, share, None))
                .collect();
            if !gather(pending, requests, &mut ends).await {
                return;
            }
        }
    }

    /// From how many partitions the missing messages are requested concurrently.
    pub(super) fn partitions_at_once(&self, missing: usize) -> usize {
        // Each partition could fill the bytes of a large batch by itself, and only one has the turn.
        if missing > usize::from(SQS_BATCH_SIZE) || self.queue.takes_turns() {
            1
        } else {
            missing
        }
    }

    /// The partitions that have a receivable message, in the same order. A leader that is slow to answer is
    /// passed over. With `fills_up`, only a few leaders on other nodes are asked.
    pub(super) async fn with_messages(
        &self,
        partitions: &[PartitionId],
        fills_up: bool,
    ) -> Vec<PartitionId> {
        let router = self.node.router();
        let mut elsewhere = 0;
        let mut asked = partitions.to_vec();
        asked.retain(|partition| {
            elsewhere += usize::from(!router.leads(*partition));
            !fills_up || router.leads(*partition) || elsewhere <= FILLED_FROM_ELSEWHERE
        });
        let counts = router.peek_each(&asked, self.queue.id).await;
        asked.retain(|partition| {
            counts
                .get(partition)
                .is_some_and(|counts| counts.receivable() > 0)
        });
        asked
    }

    /// Receives without waiting for messages. The answer has a time limit too.
    pub(super) async fn receive_now(
        &self,
        partition: PartitionId,
        max: u16,
        attempt: Option<&str>,
    ) -> Result<PartitionAnswer, CallError> {
        let asked = self.receive_with_memory(partition, max, Duration::ZERO, attempt);
        match timeout(ANSWER_TIMEOUT, asked).await {
            Ok(answer) => answer,
            Err(_) => Err(CallError::Unavailable { no_effect: false }),
        }
    }

    /// Waits until the queue has fewer messages in flight than it may. `false` when the time is over.
    async fn wait_for_in_flight_room(&self) -> bool {
        while self.node.router().is_over_in_flight_limit(self.queue).await {
            if self.left().is_zero() {
                return false;
            }
            tokio::time::sleep(self.left().min(IN_FLIGHT_MAX_AGE)).await;
        }
        true
    }

    /// The partitions in random order. Those without a known leader come last.
    pub(super) fn in_random_order(&self, mut partitions: Vec<PartitionId>) -> Vec<PartitionId> {
        let mut drawn = self.node.entropy().draw_u128();
        for last in (1..partitions.len()).rev() {
            let places = last as u128 + 1;
            partitions.swap(last, (drawn % places) as usize);
            drawn /= places;
        }
        partitions.sort_by_key(|partition| !self.node.router().has_leader(*partition));
        partitions
    }

    pub(super) fn missing(&self, pending: &PendingReceive) -> usize {
        let max = match self.request.max {
            max if max > SQS_BATCH_SIZE && pending.bytes() >= RECEIVE_BYTES => SQS_BATCH_SIZE,
            max => max,
        };
        usize::from(max).saturating_sub(pending.len())
    }

    pub(super) fn left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    pub(super) fn attempt_id(&self) -> Option<&str> {
        self.request.attempt_id.as_deref()
    }
}

/// Adds the responses of concurrent receives until `ends`, which the first message sets. Returns whether all responded.
pub(super) async fn gather(
    pending: &mut PendingReceive,
    mut requests: FuturesUnordered<impl Future<Output = Result<PartitionAnswer, CallError>>>,
    ends: &mut Option<Instant>,
) -> bool {
    loop {
        // Requests that are dropped here return their messages.
        let answer = match *ends {
            Some(ends) => match timeout_at(ends, requests.next()).await {
                Ok(answer) => answer,
                Err(_) => return false,
            },
            None => requests.next().await,
        };
        let Some(answer) = answer else { return true };
        pending.add(answer);
        if !pending.is_empty() {
            ends.get_or_insert_with(|| Instant::now() + FILL_TIMEOUT);
        }
    }
}

/// Divides `whole` into parts that differ by one at most.
fn shares(whole: usize, parts: usize) -> impl Iterator<Item = u16> {
    let (each, more) = (whole / parts, whole % parts);
    let share = move |part| each + usize::from(part < more);
    (0..parts).map(move |part| u16::try_from(share(part)).expect("a share is at most a batch"))
}

#[cfg(test)]
mod tests {
    use super::shares;

    #[test]
    fn shares_make_up_the_whole() {
        for whole in 1..=10 {
            for parts in 1..=whole {
                let shares: Vec<u16> = shares(whole, parts).collect();
                let sum: usize = shares.iter().map(|share| usize::from(*share)).sum();
                assert_eq!((shares.len(), sum), (parts, whole));
                assert!(shares.iter().all(|share| *share > 0));
            }
        }
    }
}

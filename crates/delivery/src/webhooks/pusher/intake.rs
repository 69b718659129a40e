//! Decides when a pusher takes messages from its buffer.
//!
//! A receive counts as an attempt, so it comes last: once there is a message, the tenant is active, and the budget has
//! granted a slot. An idle or waiting subscription holds no descriptor and no body. Only a prefetch receives earlier.

mod prefetch;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{CallError, ReceiveError, ReceiveRequest, Received};
use hikyaku_metadata::TenantState;
use hikyaku_queue::SQS_BATCH_SIZE;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::{PAUSE, Pusher, RequestPermit};
use crate::webhooks::budget::Slot;
use crate::webhooks::claim::{Claim, Class};

/// The requests of one subscription at a time.
const REQUESTS_MAX: usize = 32;

/// The most messages that a buffer hands out for one receive.
const BATCH: usize = SQS_BATCH_SIZE as usize;

/// The longest time that a receive waits for more permits.
const GATHERING_MAX: Duration = Duration::from_millis(50);

/// How long one probe of an empty buffer waits.
const PROBE_WAIT: Duration = Duration::from_secs(20);

/// The pause after a receive that found nothing despite its probe.
const EMPTY_PAUSE: Duration = Duration::from_millis(20);

/// Longer than a request with authentication, and its dead letter, can take; in ms.
/// A request that a failover or a restart interrupts is repeated after this time.
const VISIBILITY_TIMEOUT_MS: u64 = 60_000;

/// How far a throttled pusher may catch up, so that the time of its receives does not lower the rate.
const THROTTLE_SLACK: Duration = Duration::from_millis(50);

/// The least memory that is reserved for a message, in bytes. One that does not fit costs another receive.
const RESERVED_BYTES_MIN: usize = 64 << 10;

/// What a request and its log entries cost in a background turn, as bytes of messages.
const REQUEST_COST_BYTES: usize = 8 << 10;

/// How long a wait for the budget lasts before it is recorded as the subscription's last error.
const REPORT_AFTER: Duration = Duration::from_secs(1);

/// The measurements that size the receives of a prefetch.
#[derive(Clone, Copy)]
struct LastReceive {
    duration: Duration,
    /// The size of its largest message.
    largest_bytes: usize,
}

impl Pusher {
    pub(super) async fn receive_all(self: Arc<Self>) {
        let mut deliveries = JoinSet::new();
        let (mut reserved_bytes, mut next_at) = (RESERVED_BYTES_MIN, Instant::now());
        // The cost of a batch is unknown before its receive, so each turn is charged for the one before.
        let mut cost_bytes = REQUEST_COST_BYTES;
        let mut has_backlog = false;
        loop {
            self.reap(&mut deliveries);
            sleep_until(next_at).await;
            match self.node.wait_for_message(&self.buffer, PROBE_WAIT).await {
                Ok(true) => {}
                Ok(false) => continue,
                Err(_) => {
                    next_at = Instant::now() + PAUSE;
                    continue;
                }
            }
            self.wait_until_active().await;
            let batch_max = match std::mem::take(&mut has_backlog) {
                true => REQUESTS_MAX,
                false => BATCH,
            };
            let permits = self.permits(reserved_bytes, batch_max).await;
            let began = Instant::now();
            let smallest_receive = receive_sizes(permits.len()).min().unwrap_or(1);
            let bytes_max = smallest_receive * reserved_bytes;
            let receive = self.receive_concurrently(permits.len(), reserved_bytes);
            let in_turn = self
                .node
                .in_background_turn(self.buffer.tenant, cost_bytes, receive);
            let received = match in_turn.await {
                Ok(received) => received,
                Err(ReceiveError::Call(CallError::NoRoom { bytes })) if bytes > bytes_max => {
                    reserved_bytes = reservation_for(bytes);
                    continue;
                }
                Err(_) => {
                    next_at = Instant::now() + PAUSE;
                    continue;
                }
            };
            let Some(largest) = received.iter().map(|message| message.permit.bytes()).max() else {
                next_at = Instant::now() + EMPTY_PAUSE;
                continue;
            };
            cost_bytes = received.len() * (REQUEST_COST_BYTES + largest);
            has_backlog = received.len() == permits.len();
            let uses_most_permits = has_backlog && received.len() > REQUESTS_MAX / 2;
            if let Some(rate) = self.rate() {
                let due_at = next_at.max(Instant::now() - THROTTLE_SLACK);
                next_at = due_at + Duration::from_secs(received.len() as u64) / rate;
            }
            // Slots grow before others shrink, so that the budget never counts less than the batch holds.
            let mut permits = permits.into_iter();
            let mut batch: Vec<_> = received.into_iter().zip(permits.by_ref()).collect();
            batch.sort_by_key(|(message, _)| message.permit.bytes() <= reserved_bytes);
            let is_busy = has_backlog && batch.len() > 1;
            for (message, permit) in batch {
                self.start(&mut deliveries, message, permit);
            }
            reserved_bytes = reservation_for(largest);
            let last = LastReceive {
                duration: began.elapsed(),
                largest_bytes: largest,
            };
            if is_busy {
                // Boxed, because it would enlarge the future of every idle subscription.
                Box::pin(self.prefetch(&mut deliveries, last)).await;
            }
            if uses_most_permits {
                // A receive for the first free permit would spend a whole commit on one message.
                let limit = last.duration.min(GATHERING_MAX);
                timeout(limit, self.wait_for_fewer_requests_than(REQUESTS_MAX / 4))
                    .await
                    .ok();
            }
        }
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "each task makes one attempt, and its panic is reported"
    )]
    fn start(
        self: &Arc<Self>,
        deliveries: &mut JoinSet<()>,
        mut message: Received,
        mut permit: RequestPermit,
    ) {
        // The messages of a receive share their memory, and a request that hangs must hold only its own.
        message.body = message.body.to_vec().into();
        message.permit = message.permit.memory().count(message.permit.bytes());
        permit.slot.resize(message.permit.bytes());
        deliveries.spawn(Arc::clone(self).deliver(message, permit));
    }

    /// Removes the tasks that have ended.
    fn reap(&self, deliveries: &mut JoinSet<()>) {
        while let Some(ended) = deliveries.try_join_next() {
            if ended.is_err() {
                // The message returns after its visibility timeout.
                self.node.supervisor().report_restart("webhook");
            }
        }
    }

    /// Receives up to `count` messages with concurrent receives, which can share a commit.
    async fn receive_concurrently(
        &self,
        count: usize,
        reserved_bytes: usize,
    ) -> Result<Vec<Received>, ReceiveError> {
        let mut receives = Vec::new();
        for size in receive_sizes(count) {
            receives.push(self.receive(size, size * reserved_bytes));
        }
        merge(join_all(receives).await)
    }

    /// Receives nothing if the tenant was suspended during the wait for slots or for a turn.
    async fn receive(&self, count: usize, bytes_max: usize) -> Result<Vec<Received>, ReceiveError> {
        if !self.is_active() {
            return Ok(Vec::new());
        }
        self.node
            .receive_at_most(&self.buffer, request_for(count), bytes_max)
            .await
    }

    /// A tenant that exists only in the configuration has no record.
    fn is_active(&self) -> bool {
        let record = self.node.catalogue().tenant(self.buffer.tenant);
        record.is_none_or(|record| record.state == TenantState::Active)
    }

    async fn wait_until_active(&self) {
        let mut synced = self.node.catalogue().watch_synced();
        if !self.is_active() {
            self.note_delay("the subscription's owner is suspended");
        }
        while !self.is_active() {
            synced
                .changed()
                .await
                .expect("the catalogue has the sender");
        }
    }

    /// Waits for one permit, and adds those for a batch that are free now.
    async fn permits(&self, bytes: usize, batch_max: usize) -> Vec<RequestPermit> {
        self.wait_for_fewer_requests_than(REQUESTS_MAX).await;
        let mut acquiring = pin!(self.acquire(bytes));
        let first = match timeout(REPORT_AFTER, acquiring.as_mut()).await {
            Ok(slot) => slot,
            Err(_) => {
                self.note_delay(
                    "the owner's share of connections or memory for HTTP deliveries is in use",
                );
                acquiring.await
            }
        };
        let batch = self.rate().map_or(batch_max, batch_at).min(batch_max);
        let batch = batch.min(REQUESTS_MAX - self.requests());
        let budget = &self.delivery.webhook_budget;
        let additional = std::iter::from_fn(|| budget.try_acquire(self.claim(true), bytes));
        std::iter::once(first)
            .chain(additional)
            .take(batch)
            .map(|slot| self.permit(slot))
            .collect()
    }

    fn permit(&self, slot: Slot) -> RequestPermit {
        self.in_progress.send_modify(|count| *count += 1);
        RequestPermit {
            slot,
            in_progress: self.in_progress.clone(),
        }
    }

    /// An additional request becomes a first one when the others have ended.
    async fn acquire(&self, bytes: usize) -> Slot {
        let budget = &self.delivery.webhook_budget;
        tokio::select! {
            biased;
            () = self.wait_for_fewer_requests_than(1) => {}
            slot = budget.acquire(self.claim(true), bytes) => return slot,
        }
        budget.acquire(self.claim(false), bytes).await
    }

    fn requests(&self) -> usize {
        *self.in_progress.borrow()
    }

    async fn wait_for_fewer_requests_than(&self, limit: usize) {
        let mut in_progress = self.in_progress.subscribe();
        // The pusher has the sender, so this cannot fail.
        in_progress.wait_for(|count| *count < limit).await.ok();
    }

    fn claim(&self, is_additional: bool) -> Claim {
        let tenant = self.buffer.tenant;
        Claim {
            tenant,
            weight: self.node.catalogue().limits_of(tenant).weight(),
            origin: self.origin.clone(),
            class: match (self.is_slow.load(Ordering::Relaxed), is_additional) {
                (false, false) => Class::First,
                (false, true) => Class::Additional,
                (true, false) => Class::SlowFirst,
                (true, true) => Class::SlowAdditional,
            },
        }
    }

    /// The throttle policy's limit, in requests per second.
    fn rate(&self) -> Option<u32> {
        self.settings()?.policy.max_receives_per_second()
    }
}

fn request_for(count: usize) -> ReceiveRequest {
    ReceiveRequest {
        max: count as u16,
        visibility_timeout_ms: Some(VISIBILITY_TIMEOUT_MS),
        attempt_id: None,
        wait: Duration::ZERO,
        consumer: None,
    }
}

/// Divides a number of messages among receives.
fn receive_sizes(count: usize) -> impl Iterator<Item = usize> {
    (0..count)
        .step_by(BATCH)
        .map(move |start| BATCH.min(count - start))
}

/// The messages of all receives, or else the first error. A received message has used an attempt, so no error discards it.
fn merge<T, E>(results: Vec<Result<Vec<T>, E>>) -> Result<Vec<T>, E> {
    let mut messages = Vec::new();
    let mut first_error = None;
    for result in results {
        match result {
            Ok(received) => messages.extend(received),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    match first_error {
        Some(error) if messages.is_empty() => Err(error),
        Some(_) | None => Ok(messages),
    }
}

/// What to reserve for the messages that follow one of this size.
fn reservation_for(bytes: usize) -> usize {
    bytes.max(1).next_multiple_of(RESERVED_BYTES_MIN)
}

/// The size of a batch under a limit of requests per second: those of a tenth of a second.
fn batch_at(rate: u32) -> usize {
    (rate as usize / 10).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_receive_exceeds_the_batch_size_of_a_buffer() {
        let sizes = |count| receive_sizes(count).collect::<Vec<_>>();
        assert_eq!(sizes(1), [1]);
        assert_eq!(sizes(10), [10]);
        assert_eq!(sizes(REQUESTS_MAX), [10, 10, 10, 2]);
    }

    #[test]
    fn a_failed_receive_does_not_discard_the_messages_of_the_others() {
        let some = vec![Ok(vec![1]), Err("first"), Ok(vec![2])];
        assert_eq!(merge(some), Ok(vec![1, 2]));
        let none = vec![Ok(Vec::<u8>::new()), Err("first"), Err("second")];
        assert_eq!(merge(none), Err("first"));
    }
}

//! Receives messages while all requests are in progress, so that a fast endpoint does not wait for commits.
//!
//! A receive counts as an attempt. A prefetched message is therefore posted within [`HOLD_MAX`], or its receive is undone.
//! If a crash or an outage prevents the undo, the message loses a retry. It is still posted at least once.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Prefetched;
use hikyaku_queue::Feature;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::{BATCH, LastReceive, REQUEST_COST_BYTES, REQUESTS_MAX, request_for};
use crate::webhooks::budget::Slot;
use crate::webhooks::pusher::Pusher;

/// The receives that a pusher has in progress without a prefetch. This is also the window at the smallest share.
const ORDINARY_RECEIVES: usize = REQUESTS_MAX.div_ceil(BATCH);

/// The largest window, in receives. It allows 4,000 messages per second with commits of 120 ms.
const WINDOW_MAX: usize = 48;

/// The longest time that a prefetched message waits for a request.
/// Its receive is then undone, because it would count as an attempt.
const HOLD_MAX: Duration = Duration::from_secs(1);

/// The least memory that is reserved for a receive, in bytes.
const RECEIVE_BYTES_MIN: usize = 16 << 10;

/// The result of a receive that found messages.
struct Batch {
    messages: Prefetched,
    measured: LastReceive,
    is_full: bool,
    received_at: Instant,
    undo_at: Instant,
    _memory: Slot,
}

/// The receives that are in progress or whose messages wait. Dropping the set undoes them.
type Receives = JoinSet<Option<Batch>>;

impl Pusher {
    /// Delivers the backlog for as long as a prefetch is of use.
    pub(super) async fn prefetch(
        self: &Arc<Self>,
        deliveries: &mut JoinSet<()>,
        last: LastReceive,
    ) {
        let mut receives = Receives::new();
        if self.may_prefetch() {
            self.add_receives(&mut receives, last);
        }
        while let Some(joined) = receives.join_next().await {
            let Some(mut batch) = joined.expect("a receive does not panic") else {
                continue;
            };
            if !self.may_prefetch() {
                return;
            }
            // A long wait means that the budget of requests is the limit, so the window shrinks.
            if batch.is_full && batch.received_at.elapsed() < HOLD_MAX / 4 {
                self.add_receives(&mut receives, batch.measured);
            }
            let starting = self.start_all(deliveries, &mut batch.messages);
            if timeout_at(batch.undo_at, starting).await != Ok(true) {
                return;
            }
            self.reap(deliveries);
        }
    }

    fn may_prefetch(&self) -> bool {
        self.node
            .catalogue()
            .formats()
            .supports(Feature::UndoReceive)
            && self.node.router().leads(self.buffer.descriptor.spread[0])
            && self.is_active()
            && self.rate().is_none()
    }

    /// Starts a request for each message. Returns `false` if the tenant was suspended first.
    async fn start_all(
        self: &Arc<Self>,
        deliveries: &mut JoinSet<()>,
        messages: &mut Prefetched,
    ) -> bool {
        for bytes in messages.sizes() {
            self.wait_for_fewer_requests_than(REQUESTS_MAX).await;
            let slot = self.acquire(bytes).await;
            if !self.is_active() {
                return false;
            }
            let message = messages.pop().expect("each size has a message");
            self.start(deliveries, message, self.permit(slot));
        }
        true
    }

    /// Replaces one receive with two, within the window. A short backlog so causes few empty receives.
    #[allow(
        clippy::disallowed_methods,
        reason = "each task makes one receive, and its panic restarts the pusher"
    )]
    fn add_receives(self: &Arc<Self>, receives: &mut Receives, last: LastReceive) {
        let window = self.window(last.duration);
        let wanted = (receives.len() + 2).max(ORDINARY_RECEIVES).min(window);
        let budget = &self.delivery.prefetch_budget;
        let slots: Vec<Slot> = (receives.len()..wanted)
            .map_while(|_| budget.try_acquire(self.claim(false), last.next_bytes()))
            .collect();
        // With so little memory, the pusher is faster without a prefetch.
        if receives.len() + slots.len() < wanted.min(ORDINARY_RECEIVES) {
            return;
        }
        for slot in slots {
            receives.spawn(Arc::clone(self).receive_batch(slot, last));
        }
    }

    /// How many receives may be ahead of the requests. A share that limits the window grows.
    fn window(&self, receive_time: Duration) -> usize {
        if self.last_failure().is_some() {
            return 0;
        }
        let wanted = window_for(receive_time, *self.request_time.lock());
        let background = self.node.background();
        let Some(share) = background.prefetch_share(self.buffer.tenant) else {
            return wanted;
        };
        let allowed = (ORDINARY_RECEIVES as f64 * share) as usize;
        if allowed < wanted {
            background.note_limited(self.buffer.tenant);
        }
        wanted.min(allowed)
    }

    /// A failure only shrinks the window. The ordinary receive that follows the prefetch handles a lasting error.
    async fn receive_batch(self: Arc<Self>, mut memory: Slot, last: LastReceive) -> Option<Batch> {
        let tenant = self.buffer.tenant;
        let weight = self.node.catalogue().limits_of(tenant).weight();
        let cost_bytes = BATCH * (REQUEST_COST_BYTES + last.largest_bytes);
        let background = self.node.background();
        let turn = background.prefetch_turn(tenant, weight, cost_bytes).await;
        let began = Instant::now();
        let request = request_for(BATCH);
        let mut receiving = Box::pin(self.node.prefetch(&self.buffer, request, last.next_bytes()));
        let received = turn.run(receiving.as_mut()).await;
        let messages = received.ok()?;
        let received_at = Instant::now();
        let sizes = messages.sizes();
        memory.resize(sizes.iter().sum());
        let returnable_for = messages
            .returnable_until()?
            .saturating_duration_since(received_at);
        Some(Batch {
            messages,
            measured: LastReceive {
                duration: received_at - began,
                largest_bytes: *sizes.iter().max()?,
            },
            is_full: sizes.len() == BATCH,
            received_at,
            undo_at: received_at + HOLD_MAX.min(returnable_for / 2),
            _memory: memory,
        })
    }
}

impl LastReceive {
    /// The byte limit of the next receive, with room for messages of twice the size.
    fn next_bytes(self) -> usize {
        (2 * BATCH * self.largest_bytes).max(RECEIVE_BYTES_MIN)
    }
}

/// The number of batches that an endpoint takes in the time of two receives.
fn window_for(receive_time: Duration, request_time: Duration) -> usize {
    let messages =
        2 * REQUESTS_MAX as u128 * receive_time.as_micros() / request_time.as_micros().max(1);
    (messages as usize / BATCH).min(WINDOW_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_follows_the_speed_of_the_endpoint() {
        let receive_time = Duration::from_millis(20);
        let windows = [0, 10, 100, 200]
            .map(|request_ms| window_for(receive_time, Duration::from_millis(request_ms)));
        assert_eq!(windows, [WINDOW_MAX, 12, 1, 0]);
    }
}

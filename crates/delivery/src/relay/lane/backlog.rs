//! Enlarges and pipelines the batches of an outbox that has a backlog.
//!
//! The items in progress limit a lane's throughput while commits are slow. The lanes with a backlog for the same partition
//! share the enlargement. A wide fan-out therefore keeps ordinary batches, and other lanes wait no longer behind it.
//!
//! A lane with a large limit divides it among several batches, and prepares one while the others are committed. Each further
//! batch names the last item before it. The queue rejects a batch whose predecessor is missing, so no item is skipped.

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use hikyaku_cluster::extension::DELIVERED_MAX;
use hikyaku_queue::{BATCH_SIZE_MAX, Destination, Feature, Item, Purpose};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::{Lane, Stall};

/// The least byte limit of a pipelined batch, in ordinary batches. It fills one log entry.
const PIPELINED_FACTOR_MIN: usize = 2;

/// The largest batch, in ordinary batches. It leaves a quarter of the destination's window to other lanes.
const BATCH_FACTOR_MAX: usize = 6;

// A leader rejects a larger command.
const _: () = assert!(BATCH_FACTOR_MAX * DELIVERED_MAX <= BATCH_SIZE_MAX as usize);

impl Lane<'_> {
    /// Sends batches until the backlog ends, a batch fails, or no batch is in progress.
    ///
    /// Fails only if no batch has succeeded, with the error of the first. The lane's next run begins behind the last success.
    pub(super) async fn attempt_backlog(self, to: Destination) -> Result<(), Stall> {
        let _backlogged = Arc::clone(&self.relays.of(to.partition).backlogged_lanes);
        let (sender, mut sent) = unbounded_channel();
        let mut attempts = FuturesOrdered::new();
        attempts.push_back(self.enlarged(to).attempt_next(to, &sender));
        // `None` while the latest batch is being prepared.
        let mut last_sent = None;
        let mut outcome: Option<Result<(), Stall>> = None;
        let mut has_failed = false;
        loop {
            tokio::select! {
                biased;
                number = sent.recv() => last_sent = number,
                Some(result) = attempts.next() => {
                    has_failed |= result.is_err();
                    let combined = outcome.map_or(result, |earlier| result.or(earlier));
                    if attempts.is_empty() {
                        return combined;
                    }
                    outcome = Some(combined);
                }
            }
            if !has_failed
                && let Some(next) = last_sent.and_then(|after| self.successor(to, after))
                && attempts.len() < next.batches_max
            {
                last_sent = None;
                attempts.push_back(next.attempt_next(to, &sender));
            }
        }
    }

    async fn attempt_next(self, to: Destination, sent: &UnboundedSender<u64>) -> Result<(), Stall> {
        if self.after.is_some() {
            // The task that forwards the previous batch may be waiting for this thread.
            tokio::task::yield_now().await;
        }
        let on_sent = |number| {
            sent.send(number)
                .expect("the receiver outlives the batches")
        };
        self.attempt_in_turn(to, self.next_batch(to), on_sent).await
    }

    /// The lane for the items behind `after`, if they are a backlog too.
    fn successor(self, to: Destination, after: u64) -> Option<Self> {
        let lane = Self {
            after: Some(after),
            ..self
        };
        lane.has_backlog(to, &lane.next_batch(to))
            .then(|| lane.enlarged(to))
    }

    /// The lane with the limits for a backlog. The caller must count among the backlogged lanes.
    fn enlarged(self, to: Destination) -> Self {
        let level = self.node.catalogue().formats();
        if !level.supports(Feature::LargeDeliveries) {
            return self;
        }
        let lanes = Arc::strong_count(&self.relays.of(to.partition).backlogged_lanes) - 1;
        let batch_factor = self.cap_by_share(to, (BATCH_FACTOR_MAX / lanes).max(1));
        let batches_max = if level.supports(Feature::PipelinedDeliveries)
            && !self.is_buffer(to)
            && !self.is_split(to)
        {
            (batch_factor / PIPELINED_FACTOR_MIN).max(1)
        } else {
            1
        };
        Self {
            batch_factor,
            batches_max,
            ..self
        }
    }

    /// Whether the destination is the buffer of an HTTP subscription. Its endpoint limits its throughput, and a full buffer
    /// would log and reject every batch in progress.
    fn is_buffer(self, destination: Destination) -> bool {
        self.source.with_outboxes(|outboxes| {
            let first = outboxes.items_after(destination, 0).next();
            first.is_some_and(|item| item.purpose == Purpose::Buffer)
        })
    }

    /// Whether batches are split among the partitions of a FIFO queue. A part cannot name its predecessor.
    fn is_split(self, destination: Destination) -> bool {
        let queue = self.node.catalogue().get(destination.queue);
        queue.is_some_and(|queue| queue.descriptor.generation_number() > 0)
    }

    /// Whether more items wait behind a batch.
    pub(super) fn has_backlog(self, destination: Destination, batch: &[(Item, u64)]) -> bool {
        let last = batch.last().map_or(u64::MAX, |(item, _)| item.number);
        self.source
            .with_outboxes(|outboxes| outboxes.items_after(destination, last).next().is_some())
    }

    /// The lane with no larger batches than the current share of the queue's owner allows.
    pub(super) fn within_share(mut self, destination: Destination) -> Self {
        if self.batch_factor > 1 {
            self.batch_factor = self.cap_by_share(destination, self.batch_factor);
        }
        self
    }

    /// Limits a batch factor to the share of background work that the queue's owner has.
    fn cap_by_share(self, destination: Destination, factor: usize) -> usize {
        let Some(queue) = self.node.catalogue().get(destination.queue) else {
            return 1;
        };
        let background = self.node.background();
        match background.step_share(queue.tenant) {
            Some(share) if (share as usize) < factor => {
                background.note_limited(queue.tenant);
                share as usize
            }
            Some(_) | None => factor,
        }
    }
}

//! Sends the items of one outbox to its queue, in batches.

mod abandon;
mod backlog;
mod batch;
mod length_limit;
mod lost;
mod rendered;
mod split;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_backoff::Backoff;
use hikyaku_cluster::extension::{DELIVERED_MAX, Request};
use hikyaku_cluster::{CallError, ControlUnavailable, KeyError, Node, PartitionHandle};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{Destination, Flow, Item, LengthBound, Operation, Purpose, QueueId, Report};
use tokio::time::Instant;

use super::admission::Quota;
use super::shared::{Relays, WINDOW_BYTES};
use crate::Delivery;
use crate::topics::render::QUEUE_MESSAGE;

/// The most bytes in an ordinary batch; a single item always fits.
/// It is an eighth of the destination's window, which all lanes to that partition share.
const BATCH_BYTES_MAX: usize = 512 << 10;

/// What an item takes besides its message, at most: an envelope, and its part of the command.
const ITEM_OVERHEAD_BYTES: usize = 2 << 10;

/// The same for the copy of a queue's message, which has no envelope.
const QUEUE_MESSAGE_OVERHEAD_BYTES: usize = 512;

/// The least that a batch takes of its destination's window, which so bounds the number of batches.
const WINDOW_SHARE_MIN: u32 = 16 << 10;

/// The pauses after failed attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

/// When a stall is first recorded as the subscription's last error, and how often from then on.
const REPORT_AFTER: Duration = Duration::from_millis(500);
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// The most flows behind the first for which a stall is recorded. Each takes a log entry.
const REPORTED_FLOWS_MAX: usize = 16;

/// What the lanes of one partition use.
#[derive(Clone, Copy)]
pub(super) struct Lane<'a> {
    pub delivery: &'a Delivery,
    pub node: &'a Node,
    pub relays: &'a Relays,
    pub source: &'a PartitionHandle,
    /// The size limit of a batch, as a multiple of the ordinary limit.
    pub batch_factor: usize,
    /// How many batches may be in progress. They divide the bytes of that limit among them.
    pub batches_max: usize,
    /// The last item of the previous batch, if that batch is still in progress.
    pub after: Option<u64>,
}

/// Why a batch has to be tried again.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum Stall {
    #[error("the queue's owner is at its limit of stored bytes")]
    Quota,
    #[error("the endpoint's buffer is full")]
    BufferFull,
    #[error("the queue is at its limit of message groups")]
    TooManyGroups,
    /// The queue has the items before `first_waiting`, and `inserted` of them are new.
    #[error("the queue is at its limit {bound}")]
    QueueFull {
        bound: LengthBound,
        first_waiting: u64,
        inserted: u32,
    },
    #[error("a published message cannot be read")]
    Unreadable,
    #[error("an encryption key is unavailable")]
    Key,
    #[error("earlier messages are still moving to the dead-letter queue")]
    EarlierItems,
    #[error("an earlier batch has not reached the queue")]
    EarlierBatch,
    #[error("the queue has left the partition")]
    Moved,
    #[error("the metadata leader is unreachable")]
    Metadata,
    #[error("the queue's partition did not accept the messages: {0}")]
    Call(#[from] CallError),
}

impl From<ControlUnavailable> for Stall {
    fn from(_: ControlUnavailable) -> Self {
        Self::Metadata
    }
}

impl Lane<'_> {
    /// Delivers at least the next batch of an outbox, however long that takes.
    pub async fn run(self, destination: Destination) {
        let (mut backoff, mut report_at) = (BACKOFF, Instant::now() + REPORT_AFTER);
        let mut is_first_attempt = true;
        // Rejected items are read and sent in vain, so a full queue gets little more than it has just taken.
        let mut items_max = DELIVERED_MAX;
        let mut full_mark = None;
        loop {
            let mut batch = self.next_batch(destination);
            batch.truncate(items_max);
            let Some((first, _)) = batch.first().copied() else {
                return;
            };
            // Each attempt reads and renders its batch again, so a stalled lane keeps to ordinary batches.
            let attempt =
                if std::mem::take(&mut is_first_attempt) && self.has_backlog(destination, &batch) {
                    self.attempt_backlog(destination).await
                } else {
                    self.attempt_in_turn(destination, batch, |_| ()).await
                };
            if full_mark.is_none() && matches!(attempt, Err(Stall::QueueFull { .. })) {
                let full_queues = self.node.full_queues();
                full_mark = Some(full_queues.mark(self.source.partition(), destination));
            }
            // The mark stays after a success, or a publisher could refill the backlog whenever a consumer frees one place.
            if let Some(mark) = &full_mark {
                mark.set(
                    self.relays
                        .of(self.source.partition())
                        .taken_by(destination),
                );
            }
            let stall = match attempt {
                Ok(()) if items_max < DELIVERED_MAX => {
                    items_max *= 2;
                    backoff = BACKOFF;
                    continue;
                }
                Ok(()) => return,
                Err(stall @ Stall::QueueFull { inserted, .. }) => {
                    items_max = (inserted as usize).max(1);
                    if inserted > 0 {
                        backoff = BACKOFF;
                    }
                    stall
                }
                Err(Stall::Call(CallError::QueueGone)) => match self.abandon(destination).await {
                    Ok(()) => return,
                    Err(stall) => stall,
                },
                Err(stall) => stall,
            };
            // A full buffer shows in its count, and a report would replace the endpoint's own error.
            if Instant::now() >= report_at && !matches!(stall, Stall::BufferFull) {
                report_at = Instant::now() + REPORT_INTERVAL;
                let first = first.flow(destination);
                self.report(first, stall).await;
                if matches!(stall, Stall::Quota | Stall::QueueFull { .. }) {
                    for flow in self.flows_behind(first) {
                        self.report(flow, stall).await;
                    }
                }
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// The limit for the items of a batch with their overhead, and for their rendered bodies.
    fn batch_bytes(self) -> usize {
        (BATCH_BYTES_MAX * self.batch_factor / self.batches_max)
            .min(self.node.peers().message_bytes_max() / 4)
    }

    /// The oldest items that are neither taken nor in progress, each with the sequence number of its publish.
    fn next_batch(self, destination: Destination) -> Vec<(Item, u64)> {
        let state = self.relays.of(self.source.partition());
        let after = self.after.unwrap_or_else(|| state.taken_by(destination));
        let mut weights = Budget::new(self.batch_bytes());
        self.source.group().with_machine(|machine| {
            let items = machine.0.outboxes().items_after(destination, after);
            let items = items
                .take(DELIVERED_MAX * self.batch_factor)
                .take_while(|item| weights.take(weight(item)));
            items.map(|it| (*it, machine.0.sequence_of(it))).collect()
        })
    }

    /// The turn is that of the queue's owner, as at the destination's leader. An outbox can have the items of several
    /// publishers, and in the turns of a busy one the others would wait.
    ///
    /// `on_sent` gets the number of the last item in the command, before the command is committed.
    async fn attempt_in_turn(
        self,
        to: Destination,
        mut batch: Vec<(Item, u64)>,
        on_sent: impl FnOnce(u64),
    ) -> Result<(), Stall> {
        let queue = self.queue(to.queue).await?;
        if queue.is_restoring() {
            return Err(CallError::Restoring.into());
        }
        // Without room, no turn is taken and no body is read.
        let quota = Quota::of(&queue, self.delivery).await;
        if quota
            .zip(batch.first())
            .is_some_and(|(quota, (first, _))| !quota.admit(first, 0))
        {
            return Err(Stall::Quota);
        }
        let (catalogue, owner) = (self.node.catalogue(), queue.tenant);
        let bytes = batch.iter().map(|(item, _)| weight(item)).sum();
        let owner_weight = catalogue.limits_of(owner).weight();
        let background = self.node.background();
        let turn = if self.is_spaced(&queue, to, &batch) {
            background.spaced_turn(owner, owner_weight, bytes).await
        } else {
            background.turn(owner, owner_weight, bytes).await
        };
        if turn.is_taken() {
            if self.is_spaced(&queue, to, &batch)
                && let Some(pause) = background.pause_of_copy(owner, bytes)
            {
                tokio::time::sleep(pause).await;
            }
            // During the wait, items may have been discarded and the share may have shrunk.
            let charged = batch.len();
            batch = self.within_share(to).next_batch(to);
            batch.truncate(charged);
        }
        if batch.is_empty() {
            return Ok(());
        }
        turn.run(pin!(self.attempt(to, batch, on_sent))).await?;
        background.note_progress(owner);
        Ok(())
    }

    /// Whether a batch has a large copy, and leaves a gap for a steady tenant. An outbox with a backlog leaves none, or it could
    /// fall behind its publishes. Another tenant's copy leaves none either, because the gap would be in the turn of the queue's owner.
    fn is_spaced(self, queue: &QueueRecord, to: Destination, batch: &[(Item, u64)]) -> bool {
        let Some((largest, _)) = batch.iter().max_by_key(|(item, _)| weight(item)) else {
            return false;
        };
        let background = self.node.background();
        if !background.spaces_copy(queue.tenant, weight(largest)) {
            return false;
        }
        let source = self.node.catalogue().get(largest.topic);
        source.is_some_and(|source| source.tenant == queue.tenant) && !self.has_backlog(to, batch)
    }

    async fn attempt(
        self,
        to: Destination,
        mut batch: Vec<(Item, u64)>,
        on_sent: impl FnOnce(u64),
    ) -> Result<(), Stall> {
        let queue = self.queue(to.queue).await?;
        let quota = Quota::of(&queue, self.delivery).await;
        let bytes: usize = batch.iter().map(|(item, _)| weight(item)).sum();
        let share = u32::try_from(bytes).unwrap_or(WINDOW_BYTES);
        let window = &self.relays.of(to.partition).window;
        let _share = window
            .acquire_many(share.clamp(WINDOW_SHARE_MIN, WINDOW_BYTES))
            .await;
        let (published, erased) = self.read(&batch).await?;
        // Dropping items would also pass those of the batches in progress.
        if published.is_empty() && self.after.is_some() {
            return Err(Stall::EarlierBatch);
        }
        if erased > 0 {
            self.drop_items(to, &batch[..erased]);
            return Ok(());
        }
        if published.is_empty() && !queue.is_fifo() && self.is_lost(&batch[0].0) {
            self.drop_lost(to, &batch).await?;
            return Ok(());
        }
        let mut rendered = self.render(&queue, &batch, published).await?;
        let admitted = rendered.iter().take_while(|rendered| {
            quota.is_none_or(|quota| quota.admit(&rendered.item, rendered.message.size_bytes))
        });
        let admitted = admitted.count();
        if admitted == 0 {
            return Err(Stall::Quota);
        }
        batch.truncate(admitted);
        rendered.truncate(admitted);
        self.exempt_from_length_limit(&queue, to, &mut rendered);
        let charges: Vec<(Item, u32)> = match quota {
            Some(_) if queue.options().length.is_any() => rendered
                .iter()
                .map(|rendered| (rendered.item, rendered.message.size_bytes))
                .collect(),
            Some(_) | None => Vec::new(),
        };
        let delivered = if let Some(generation) = queue.descriptor.generation() {
            // Boxed, because it would enlarge the future of every lane.
            Box::pin(self.deliver_split(&queue, &generation, to, rendered)).await
        } else {
            on_sent(batch[admitted - 1].0.number);
            self.deliver(&queue, to.partition, None, rendered).await
        };
        let taken = match delivered {
            Ok(()) => admitted,
            Err(Stall::QueueFull { first_waiting, .. }) => {
                batch.partition_point(|(item, _)| item.number < first_waiting)
            }
            Err(_) => 0,
        };
        if let Some(quota) = quota
            && matches!(delivered, Err(Stall::QueueFull { .. }))
        {
            for (item, size_bytes) in charges.iter().skip(taken) {
                quota.release(item, *size_bytes);
            }
        }
        if taken > 0 {
            self.note_taken(to, &batch[..taken]);
        }
        delivered
    }

    /// The queue's record. Only the metadata leader knows that a queue is deleted, rather than new.
    async fn queue(self, queue: QueueId) -> Result<Arc<QueueRecord>, Stall> {
        if let Some(record) = self.node.catalogue().get(queue) {
            return Ok(record);
        }
        self.node.control().barrier().await?;
        Ok(self
            .node
            .catalogue()
            .get(queue)
            .ok_or(CallError::QueueGone)?)
    }

    /// Reads and decrypts the bodies of the first items of a batch, with their times of sending. If the batch begins with items whose key is gone for
    /// good, it returns their number instead.
    async fn read(self, batch: &[(Item, u64)]) -> Result<(Vec<(u64, Bytes)>, usize), Stall> {
        let names = batch.iter().map(|(item, _)| item.body());
        let (mut bodies, mut erased) = (Vec::with_capacity(batch.len()), 0);
        for (sent_at_ms, mut body) in self.source.read_published(names, usize::MAX).await {
            match self.node.keys().open(&mut body).await {
                Ok(()) if erased == 0 => bodies.push((sent_at_ms, body)),
                Err(KeyError::Erased(_)) if bodies.is_empty() => erased += 1,
                Err(error) if error.is_temporary() && bodies.is_empty() && erased == 0 => {
                    return Err(Stall::Key);
                }
                Ok(()) | Err(_) => break,
            }
        }
        Ok((bodies, erased))
    }

    /// Passes items that can never be read, such as those of a deleted publisher.
    fn drop_items(self, destination: Destination, items: &[(Item, u64)]) {
        self.advance(destination, items);
        let mut counts = self.relays.counts();
        counts.deliveries.failed += items.len() as u64;
        counts.dropped += items.len() as u64;
    }

    fn advance(self, destination: Destination, batch: &[(Item, u64)]) {
        let state = self.relays.of(self.source.partition());
        if let Some((last, _)) = batch.last() {
            // The responses to batches can arrive in any order.
            let mut taken = state.taken();
            let highest = taken.entry(destination).or_default();
            *highest = last.number.max(*highest);
        }
        state.progress.notify_waiters();
    }

    /// The purposes of the items that a successful batch shows to be taken, and that no earlier response has shown.
    ///
    /// They include the items of earlier batches, whose responses may be late or lost.
    fn newly_taken(self, destination: Destination, batch: &[(Item, u64)]) -> Vec<Purpose> {
        let known = self
            .relays
            .of(self.source.partition())
            .taken_by(destination);
        let last = batch.last().map_or(0, |(item, _)| item.number);
        // A trim also resets `known`, so only the outbox tells whether a later batch has covered this one.
        self.source.with_outboxes(|outboxes| {
            let items = outboxes.items_after(destination, known);
            let taken = items.take_while(|item| item.number <= last);
            taken.map(|item| item.purpose).collect()
        })
    }

    fn note_taken(self, destination: Destination, batch: &[(Item, u64)]) {
        let purposes = self.newly_taken(destination, batch);
        self.advance(destination, batch);
        let replayed = purposes
            .iter()
            .filter(|purpose| **purpose == Purpose::Replay);
        if replayed.count() >= DELIVERED_MAX {
            self.relays
                .of(self.source.partition())
                .needs_trim
                .notify_one();
        }
        let dead_letters = purposes
            .iter()
            .filter(|purpose| **purpose == Purpose::DeadLetter);
        if let count @ 1.. = dead_letters.count() {
            self.node.note_dead_letters(destination.queue, count as u32);
        }
        let counts = &mut self.relays.counts().deliveries;
        for purpose in purposes {
            match purpose {
                Purpose::Queue => counts.delivered += 1,
                Purpose::DeadLetter => counts.dead_lettered += 1,
                Purpose::Buffer | Purpose::Replay | Purpose::Forward => {}
            }
        }
    }

    /// Other subscriptions and replays that wait in the same outbox.
    fn flows_behind(self, first: Flow) -> Vec<Flow> {
        self.source.group().with_machine(|machine| {
            let flows = machine.0.waiting_bytes().map(|(flow, _)| flow);
            let behind =
                flows.filter(|flow| flow.destination == first.destination && *flow != first);
            behind.take(REPORTED_FLOWS_MAX).collect()
        })
    }

    async fn report(self, flow: Flow, stall: Stall) {
        let partition = self.source.partition();
        tracing::debug!(partition = partition.0, topic = flow.source.0, %stall, "a delivery is delayed");
        if matches!(stall, Stall::Unreadable) {
            tracing::warn!(
                partition = partition.0,
                topic = flow.source.0,
                "a published message cannot be read, so later ones wait; check for corruption and an unavailable key"
            );
        }
        let report = Operation::Report(Report {
            error: Some(format!("delayed: {stall}")),
            ..Report::new(flow.subscription)
        });
        // The next report follows if this one is lost.
        self.node
            .router()
            .call(&Request::new(partition, flow.source, report))
            .await
            .ok();
    }
}

fn weight(item: &Item) -> usize {
    let overhead_bytes = match item.format {
        QUEUE_MESSAGE => QUEUE_MESSAGE_OVERHEAD_BYTES,
        _ => ITEM_OVERHEAD_BYTES,
    };
    item.size_bytes as usize + overhead_bytes
}

/// The bytes of a batch. Its first item always fits.
struct Budget {
    /// `None` once it is exceeded.
    left: Option<usize>,
    is_empty: bool,
}

impl Budget {
    fn new(bytes: usize) -> Self {
        Self {
            left: Some(bytes),
            is_empty: true,
        }
    }

    fn take(&mut self, bytes: usize) -> bool {
        self.left = self.left.and_then(|left| left.checked_sub(bytes));
        std::mem::take(&mut self.is_empty) || self.left.is_some()
    }
}

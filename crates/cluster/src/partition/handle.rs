//! The interface of a hosted partition towards the rest of the node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use hikyaku_proto::node::{PartitionLoad, Receivable};
use hikyaku_queue::{Command, Counts, Delivery, Name, Operation, Outboxes, PartitionId, QueueId};
use hikyaku_raft::{DiskState, Group, Leadership};
use smallvec::SmallVec;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::Instant;

use super::batch::{unstamp, unstamp_with_digest};
use super::call::{Answered, Call, SubmitError, own_call};
use super::holders::Holders;
use super::message_rates::{LatestRates, MessageCounts, MessageRates};
use super::unconfirmed_deliveries::UnconfirmedDeliveries;
use super::unreadable::{Withheld, parse_body};
use crate::clock::LogClock;
use crate::consumer::Consumer;
use crate::consumption::ConsumptionTable;
use crate::limits::body_memory::{BodyMemory, BodyPermit};
use crate::limits::response_room::ResponseRoom;
use crate::load::RecentWork;
use crate::receive_guard::ReceiveGuard;
use crate::router::leader_table::CUT_OFF_AFTER;
use crate::state_machines::PartitionMachine;

/// A hosted partition. Cheap to clone.
#[derive(Clone)]
pub struct PartitionHandle {
    pub(super) partition: PartitionId,
    pub(super) calls: mpsc::Sender<Call>,
    pub(super) group: Group<PartitionMachine>,
    pub(super) clock: Arc<LogClock>,
    pub(super) message_rates: LatestRates,
    pub(super) recent_work: RecentWork,
    pub(super) holders: Arc<Holders>,
    pub(super) leading_since_ms: Arc<AtomicU64>,
    pub(super) consumption: Arc<ConsumptionTable>,
    /// Set by the partition's task, so that reading it never waits for a checkpoint.
    pub(super) crowded: Arc<AtomicBool>,
    /// Held during a scan of message groups, so that these take at most one thread and one clone of the machine.
    pub(super) group_scan: Arc<Mutex<()>>,
}

/// A delivered message with its body.
pub struct Delivered {
    /// What the machine handed out. Its first receive is dated by the time of day here, not by log time.
    pub delivery: Delivery,
    /// The time of day of the send, in ms since the epoch.
    pub sent_at_ms: u64,
    /// The bytes that the sender gave.
    pub body: Bytes,
    /// The digest, once the router has taken it off the body.
    pub digest: Option<Bytes>,
    /// What the body takes of the node's memory for bodies.
    pub permit: BodyPermit,
    /// On the first message of a receive, once the router has it: returns all its messages when it is dropped.
    pub guard: Option<Box<ReceiveGuard>>,
}

/// There is no memory for the first message that a receive was handed. All its messages were returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoRoom {
    /// What the message needs.
    pub bytes: usize,
}

impl PartitionHandle {
    /// The partition's number.
    pub fn partition(&self) -> PartitionId {
        self.partition
    }

    /// Who leads, as this node's replica sees it.
    pub fn leadership(&self) -> Leadership {
        self.group.leadership()
    }

    /// Whether this replica leads and has heard from no majority for [`CUT_OFF_AFTER`].
    pub fn is_cut_off(&self) -> bool {
        self.group.is_cut_off(CUT_OFF_AFTER)
    }

    /// Whether the partition is so busy or holds so much state that new queues should go elsewhere. Only its leader knows.
    pub fn is_crowded(&self) -> bool {
        self.crowded.load(Ordering::Relaxed)
    }

    /// Watches who leads.
    pub fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.group.watch_leadership()
    }

    /// Log time as this replica knows it; `None` when it has heard none since its start.
    pub fn now_ms(&self) -> Option<u64> {
        self.clock.now_ms()
    }

    /// The clients that have messages of this partition, as far as it was led here.
    pub(super) fn holders(&self) -> &Holders {
        &self.holders
    }

    /// Runs a command here, if this replica leads. A receive may wait until `wait_until`; `consumer` is its
    /// client. `forced` marks a release or a forced move.
    pub async fn submit(
        &self,
        command: Command,
        bodies: Vec<Bytes>,
        wait_until: Option<Instant>,
        consumer: Option<Consumer>,
        forced: bool,
    ) -> Result<Answered, SubmitError> {
        assert!(
            command.message_count() == bodies.len(),
            "one body per message"
        );
        if let Operation::ReadTimers(query) = &command.operation {
            return Box::pin(self.read_timers(command.queue, query)).await;
        }
        let receive = consumer.as_ref().and_then(|consumer| {
            self.consumption
                .begin_receive(command.queue, self.partition, consumer)
        });
        let (answer, waiting) = oneshot::channel();
        let call = Call {
            command,
            bodies,
            wait_until,
            consumer,
            forced,
            granted: false,
            weight: 1,
            reservations: Vec::new(),
            answer: Some(answer),
        };
        match self.calls.try_send(call) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(_)) => return Err(SubmitError::Overloaded),
            Err(mpsc::error::TrySendError::Closed(_)) => return Err(stopped(true)),
        }
        // The leader's task drops a call without an answer only when it stops.
        let mut answered = waiting.await.unwrap_or_else(|_| Err(stopped(false)))?;
        if let Some(receive) = receive {
            let delivered = answered.unconfirmed.as_ref();
            receive.finish(delivered.map_or(0, |unconfirmed| unconfirmed.deliveries().len()));
        }
        let contention = std::mem::take(&mut answered.contention);
        if contention.hides_messages().await {
            return Err(SubmitError::Overloaded);
        }
        Ok(answered)
    }

    /// Submits a probe. The future is much smaller than that of [`Self::submit`], and yields `None` if the probe fails or expires.
    pub(crate) fn probe(
        &self,
        command: Command,
        until: Instant,
    ) -> impl Future<Output = Option<Receivable>> + use<> {
        let (sender, response) = oneshot::channel();
        let call = Call {
            wait_until: Some(until),
            answer: Some(sender),
            ..own_call(command)
        };
        // A call that finds no room is dropped, which closes `response`.
        self.calls.try_send(call).ok();
        async move { response.await.ok()?.ok()?.receivable }
    }

    /// Reads the bodies of the deliveries that `room` admits. The other
    /// messages return to their queue, uncounted. So do those that `unreadable.rs` withholds.
    pub async fn read_bodies(
        &self,
        unconfirmed: UnconfirmedDeliveries,
        memory: &BodyMemory,
        room: &ResponseRoom,
    ) -> Result<Vec<Delivered>, NoRoom> {
        let deliveries = unconfirmed.deliveries();
        let names: SmallVec<(u64, u32), 1> = deliveries
            .iter()
            .map(|delivery| (delivery.body().index, delivery.body().ordinal))
            .collect();
        let admit = room.admission(memory);
        let read = self.group.read_bodies_while(&names, admit).await;
        let count = read.bodies.len();
        // The time of the send, if a move task sent the message, and the time of the first receive.
        let dates: SmallVec<(Option<u64>, u64), 1> = self.group.with_machine(|machine| {
            let day = |at: u64| at.saturating_add_signed(machine.0.day_offset_ms(at));
            let dates = deliveries.iter().map(|delivery| {
                let moved_at = delivery.origin.as_ref().and_then(|origin| origin.sent_at);
                (moved_at.map(day), day(delivery.first_received_at))
            });
            dates.collect()
        });
        let mut delivered = Vec::with_capacity(count);
        let mut withheld = Withheld::default();
        for ((delivery, body), dates) in deliveries.iter().zip(read.bodies).zip(dates) {
            let (moved_at_ms, first_received_at_ms) = dates;
            if withheld.add_if_blocked(delivery, &self.group) {
                continue;
            }
            let parse = |(body, permit)| Some((unstamp_with_digest(body)?, permit));
            match parse_body(&self.group, delivery.body(), body, parse) {
                Some(((sent_at_ms, body), permit)) => {
                    let mut delivery = delivery.clone();
                    delivery.first_received_at = first_received_at_ms;
                    delivered.push(Delivered {
                        digest: None,
                        guard: None,
                        delivery,
                        sent_at_ms: moved_at_ms.unwrap_or(sent_at_ms),
                        body,
                        permit,
                    });
                }
                None => withheld.add_unreadable(delivery, &self.group),
            }
        }
        // An empty response would claim that the queue is empty. Routers of every release repeat a receive that had no room.
        let retry_bytes = withheld.is_worth_retrying.then_some(1);
        unconfirmed.confirm(count, withheld);
        match read
            .refused_bytes
            .or(retry_bytes)
            .filter(|_| delivered.is_empty())
        {
            Some(bytes) => Err(NoRoom { bytes }),
            None => Ok(delivered),
        }
    }

    /// Awaits a read, or returns `None` once the disk hangs. Dropping the read then returns its deliveries, uncounted.
    pub async fn unless_disk_hangs<T>(&self, read: impl Future<Output = T> + Unpin) -> Option<T> {
        tokio::select! {
            biased;
            result = read => Some(result),
            () = self.group.disk().reaches(DiskState::Hung) => None,
        }
    }

    /// Reads the bodies of outbox items or of a history with their times of day, up to the first that cannot be read, or
    /// that exceeds `most_bytes`.
    pub async fn read_published(
        &self,
        names: impl Iterator<Item = Name>,
        most_bytes: usize,
    ) -> Vec<(u64, Bytes)> {
        let names: Vec<(u64, u32)> = names.map(|it| (it.index, it.ordinal)).collect();
        let read = self
            .group
            .read_bodies_while(&names, up_to(most_bytes))
            .await;
        let bodies = names
            .into_iter()
            .zip(read.bodies)
            .map_while(|((index, ordinal), body)| {
                parse_body(&self.group, Name { index, ordinal }, body, |(body, ())| {
                    unstamp(body)
                })
            });
        bodies.collect()
    }

    /// For each queue with messages here: how many, and the log time of the oldest.
    pub fn buffered(&self) -> Vec<(QueueId, (u64, u64))> {
        self.group.with_machine(|machine| {
            let buffered = |queue| Some((queue, machine.0.buffered(queue)?));
            machine.0.queues().filter_map(buffered).collect()
        })
    }

    /// Reads the outboxes of this replica.
    pub fn with_outboxes<T>(&self, read: impl FnOnce(&Outboxes) -> T) -> T {
        self.group
            .with_machine(|machine| read(machine.0.outboxes()))
    }

    /// The partition's Raft group.
    pub fn group(&self) -> &Group<PartitionMachine> {
        &self.group
    }

    /// Counts a queue's messages here.
    pub fn counts(&self, queue: QueueId) -> Counts {
        let now = self.clock.now_ms().unwrap_or(0);
        let counts = self
            .group
            .with_machine(|machine| machine.0.counts(queue, now));
        counts.unwrap_or_default()
    }

    /// Like [`Self::counts`], without ages, noisy groups and quiet counts.
    pub(crate) fn counts_for_polls(&self, queue: QueueId) -> Counts {
        let now = self.clock.now_ms().unwrap_or(0);
        let counts = self
            .group
            .with_machine(|machine| machine.0.counts_for_polls(queue, now));
        counts.unwrap_or_default()
    }

    /// Counts the messages of every queue that has some here, at log time `now_ms`. Visits all of them: for
    /// metrics only.
    pub fn all_counts(&self, now_ms: u64) -> Vec<(QueueId, Counts)> {
        self.group.with_machine(|machine| {
            let machine = &machine.0;
            let counts = |queue| Some((queue, machine.counts(queue, now_ms)?));
            machine.queues().filter_map(counts).collect()
        })
    }

    /// What some queues have here at log time `now_ms`: their messages, and the bytes that these have stored.
    pub fn numbers_of(&self, queues: &[QueueId], now_ms: u64) -> Vec<(QueueId, Counts, u64)> {
        self.group.with_machine(|machine| {
            let machine = &machine.0;
            let numbers = queues.iter().filter_map(|queue| {
                let counts = machine.counts(*queue, now_ms)?;
                Some((*queue, counts, machine.stored_bytes(*queue)))
            });
            numbers.collect()
        })
    }

    /// The log time at which this replica last became the leader.
    pub fn leading_since_ms(&self) -> u64 {
        self.leading_since_ms.load(Ordering::Relaxed)
    }

    /// The messages that this leader takes and deletes in a second. Queues without any are missing.
    pub fn message_rates(&self) -> BTreeMap<QueueId, MessageRates> {
        self.message_rates.get()
    }

    /// The recent load of the partition. Only its leader knows.
    pub(crate) fn load(&self) -> PartitionLoad {
        let now_ms = self.now_ms().unwrap_or(0);
        let mut load = self.recent_work.report(self.partition, |queue| {
            let counts = self
                .group
                .with_machine(|machine| machine.0.counts(queue, now_ms));
            counts.map_or(0, |counts| counts.visible)
        });
        if !load.queues.is_empty() {
            let with_statistics: BTreeSet<QueueId> =
                self.with_outboxes(|outboxes| outboxes.with_statistics().collect());
            for queue in &mut load.queues {
                queue.has_statistics = with_statistics.contains(&QueueId(queue.queue));
            }
        }
        load
    }

    /// The messages that this leader has counted since the last call.
    pub fn take_message_counts(&self) -> BTreeMap<QueueId, MessageCounts> {
        self.message_rates.take_counts()
    }

    /// The log index that is applied here.
    pub fn applied_index(&self) -> u64 {
        self.group.watch_applied().borrow().index
    }
}

fn stopped(no_effect: bool) -> SubmitError {
    SubmitError::NotLeader {
        leader_node: None,
        no_effect,
    }
}

/// Admits bodies until they exceed a size; the first has any.
pub fn up_to(most_bytes: usize) -> impl FnMut(usize) -> Option<()> + Send + 'static {
    let mut left = Some(most_bytes);
    move |bytes| {
        let admitted = left.is_some().then_some(());
        left = left.and_then(|left| left.checked_sub(bytes));
        admitted
    }
}

//! The state of one queue inside one partition.
//!
//! All effects of passing time happen in [`Slice::advance_to`], which runs before each command of
//! the slice and in housekeeping. A deadline needs no log entry of its own.

pub(crate) mod counts;
pub(crate) mod dead_lettering;
pub(crate) mod deduplication;
pub(crate) mod fair;
pub(crate) mod fifo;
pub(crate) mod peek;
pub(crate) mod receive_attempts;
pub(crate) mod standard;

use crate::codec::{DecodeError, Reader, Writer};
use crate::descriptor::{Descriptor, QueueKind};
use crate::ids::{MoveTaskId, PackedName};
use crate::messages::live_run::LiveRun;
use crate::messages::sizes::Sizes;
use crate::messages::tracked::{TrackedMessage, TrackedMessages};
use crate::messages::transferred::TransferredMessages;
use counts::{Counts, QuietCounts};
use dead_lettering::RemovedMessage;
use fair::{FairGroups, NoisyCounts};
use fifo::Fifo;
use standard::Standard;

/// How long an empty slice is kept after its last command.
const IDLE_LIFE_MS: u64 = 10 * 60 * 1_000;

/// A slice's messages, by the kind of its queue.
#[derive(Debug)]
pub(crate) enum Messages {
    Standard(Box<Standard>),
    Fifo(Box<Fifo>),
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Slice {
    pub descriptor: Descriptor,
    pub messages: Messages,
    /// Log time of the last command.
    pub used_at: u64,
    /// Progress of the move task that the descriptor orders.
    pub moving: Option<TaskProgress>,
}

/// Progress of a move task in a slice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TaskProgress {
    pub task: MoveTaskId,
    /// Index of the entry that brought the task; only messages of earlier entries are moved.
    pub before: u64,
    /// Messages moved.
    pub total: u64,
}

impl Slice {
    pub fn new(descriptor: Descriptor, now: u64) -> Self {
        let messages = Messages::new(&descriptor);
        Self {
            descriptor,
            messages,
            used_at: now,
            moving: None,
        }
    }

    /// Starts the move task of the descriptor if it is a new one. `index` is that of the entry that
    /// brought the descriptor.
    pub fn start_ordered_task(&mut self, index: u64) {
        let ordered = self.descriptor.move_order.as_ref().map(|it| it.task);
        if ordered != self.moving.map(|it| it.task) {
            self.moving = ordered.map(|task| TaskProgress {
                task,
                before: index,
                total: 0,
            });
        }
    }

    /// Up to `max` visible messages of entries before `before`, in an order in which they can be
    /// removed. The slice must have been advanced to `now`.
    pub fn movable(&self, before: u64, max: usize, now: u64) -> Vec<PackedName> {
        match &self.messages {
            Messages::Standard(standard) => standard.movable(before, max, now),
            Messages::Fifo(fifo) => fifo.movable(before, max, now),
        }
    }

    /// Whether there is any message, visible or not, of an entry before `before`.
    pub fn has_older(&self, before: u64) -> bool {
        let oldest = match &self.messages {
            Messages::Standard(standard) => standard.first_name(),
            Messages::Fifo(fifo) => fifo.first_name(),
        };
        oldest.is_some_and(|name| name.index() < before)
    }

    /// Removes the next message that [`Slice::movable`] returned.
    pub fn take_out(&mut self, name: PackedName, now: u64) -> RemovedMessage {
        match &mut self.messages {
            Messages::Standard(standard) => standard.take_out(name),
            Messages::Fifo(fifo) => fifo.take_out(name, now),
        }
    }

    /// Removes a message, whatever it waits for. `None` if it is not here, or was sent with another message
    /// group.
    pub fn remove(
        &mut self,
        name: PackedName,
        message_group: Option<&str>,
        now: u64,
    ) -> Option<RemovedMessage> {
        match &mut self.messages {
            Messages::Standard(standard) => match standard.remove(name, now) {
                None => standard.remove_untouched(name, message_group),
                removed => removed,
            },
            Messages::Fifo(fifo) => fifo.remove(name, message_group.unwrap_or_default(), now),
        }
    }

    /// Replaces the descriptor by a newer one. The slice must have been advanced to `now`.
    pub fn put_descriptor(&mut self, newer: Descriptor, now: u64) {
        let purged = newer.purge_epoch > self.descriptor.purge_epoch;
        // The kind is fixed at creation: the slice's messages are stored in its form.
        let kind = match (self.descriptor.kind, newer.kind) {
            (QueueKind::Fifo { .. }, kind @ QueueKind::Fifo { .. }) => kind,
            (kind, _) => kind,
        };
        self.descriptor = Descriptor { kind, ..newer };
        if purged {
            self.messages = Messages::new(&self.descriptor);
            self.advance_to(now);
        } else if let Messages::Fifo(fifo) = &mut self.messages {
            let Descriptor {
                delay_ms, paused, ..
            } = &self.descriptor;
            fifo.configure(*delay_ms, &paused.message_groups, now);
            if let QueueKind::Fifo { dedup_scope } = kind {
                fifo.set_scope(dedup_scope);
            }
        }
    }

    /// Lets time pass up to `now`: counts deadlines and drops expired messages. Each message is
    /// dropped once, so the cost per message is constant.
    pub fn advance_to(&mut self, now: u64) {
        let mut budget = usize::MAX;
        self.advance_within(now, &mut budget);
    }

    /// The same, dropping at most `budget`.
    pub fn advance_within(&mut self, now: u64, budget: &mut usize) {
        let horizon = now.checked_sub(self.descriptor.retention_ms);
        match &mut self.messages {
            Messages::Standard(standard) => standard.advance_to(now, horizon, budget),
            Messages::Fifo(fifo) => fifo.advance_to(now, horizon, budget),
        }
    }

    pub fn tracked(&self) -> &TrackedMessages {
        match &self.messages {
            Messages::Standard(standard) => standard.tracked(),
            Messages::Fifo(fifo) => fifo.tracked(),
        }
    }

    pub fn transferred(&self) -> &TransferredMessages {
        match &self.messages {
            Messages::Standard(standard) => standard.transferred(),
            Messages::Fifo(fifo) => fifo.transferred(),
        }
    }

    pub fn sizes(&self) -> &Sizes {
        match &self.messages {
            Messages::Standard(standard) => standard.sizes(),
            Messages::Fifo(fifo) => fifo.sizes(),
        }
    }

    /// Sets the sizes that were read from a checkpoint.
    pub fn set_sizes(&mut self, sizes: Sizes) {
        match &mut self.messages {
            Messages::Standard(standard) => standard.set_sizes(sizes),
            Messages::Fifo(fifo) => fifo.set_sizes(sizes),
        }
    }

    /// Log time of a message's first receive, in this queue or an earlier one.
    pub fn first_received_at(&self, name: PackedName, tracked: TrackedMessage) -> u64 {
        match self.transferred().get(name) {
            Some(transferred) if transferred.receive_count > 0 => transferred.first_received_at,
            Some(_) | None => tracked.first_received_at(),
        }
    }

    /// Sets the transferred messages that were read from a checkpoint.
    pub fn set_transferred(&mut self, transferred: TransferredMessages) {
        match &mut self.messages {
            Messages::Standard(standard) => standard.set_transferred(transferred),
            Messages::Fifo(fifo) => fifo.set_transferred(transferred),
        }
    }

    /// The message groups of a standard queue, if there are any.
    pub fn fair(&self) -> Option<&FairGroups> {
        match &self.messages {
            Messages::Standard(standard) => standard.fair(),
            Messages::Fifo(_) => None,
        }
    }

    /// Reads the message groups of a standard queue from a checkpoint.
    pub fn read_fair(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        match &mut self.messages {
            Messages::Standard(standard) => standard.read_fair(reader),
            Messages::Fifo(_) => Err(DecodeError::Impossible("fair groups of a FIFO queue")),
        }
    }

    /// Whether a receive would find a message and may hand it out.
    pub fn has_candidate(&self, now: u64) -> bool {
        if self.descriptor.paused.queue {
            return false;
        }
        let visible = match &self.messages {
            Messages::Standard(standard) => standard.has_visible(now),
            Messages::Fifo(fifo) => fifo.has_visible(now),
        };
        visible && !self.is_full(now)
    }

    /// Whether the limit of messages in flight is reached.
    pub fn is_full(&self, now: u64) -> bool {
        self.tracked().waiting_at(now).0 >= u64::from(self.descriptor.in_flight_limit)
    }

    pub fn next_deadline(&self, now: u64) -> Option<u64> {
        match &self.messages {
            Messages::Standard(standard) => standard.tracked().next_deadline(now),
            Messages::Fifo(fifo) => fifo.next_deadline(now),
        }
    }

    pub fn counts(&self, now: u64) -> Counts {
        let (total, (in_flight, delayed), oldest) = match &self.messages {
            Messages::Standard(standard) => (
                standard.messages(),
                standard.tracked().waiting_at(now),
                standard.waiting_since(),
            ),
            Messages::Fifo(fifo) => (fifo.messages(), fifo.waiting_at(now), fifo.waiting_since()),
        };
        let (noisy, oldest_quiet) = match &self.messages {
            Messages::Standard(standard) => (
                standard.noisy_counts(now),
                standard.quiet_waiting_since(now),
            ),
            Messages::Fifo(_) => (NoisyCounts::default(), oldest),
        };
        let visible = |total: u64, in_flight: u64, delayed: u64| total - in_flight - delayed;
        let noisy_visible = visible(noisy.messages, noisy.in_flight, noisy.delayed);
        let visible = visible(total, in_flight, delayed);
        Counts {
            visible,
            in_flight,
            delayed,
            oldest_sent_at: oldest.map(|sent_at| sent_at.min(now)),
            noisy_groups: noisy.groups,
            quiet: QuietCounts {
                visible: visible - noisy_visible,
                in_flight: in_flight - noisy.in_flight,
                delayed: delayed - noisy.delayed,
                oldest_sent_at: oldest_quiet.map(|sent_at| sent_at.min(now)),
            },
        }
    }

    /// Log time from which something can be dropped: a message, an id, or the empty slice itself.
    pub fn next_due(&self) -> u64 {
        let retention = self.descriptor.retention_ms;
        let (oldest, others) = match &self.messages {
            Messages::Standard(standard) => (standard.oldest(), [None, None]),
            Messages::Fifo(fifo) => (
                fifo.oldest(),
                [fifo.deduplication.next_end(), fifo.attempts.next_end()],
            ),
        };
        let expiry = oldest.map(|sent_at| sent_at.saturating_add(retention));
        let first = others.into_iter().flatten().chain(expiry).min();
        first.unwrap_or(match self.moving {
            // The slice stays until a descriptor ends the task.
            Some(_) => u64::MAX,
            None => self.used_at.saturating_add(IDLE_LIFE_MS),
        })
    }

    /// Log time at which its oldest message was sent, however often that was received.
    pub fn oldest(&self) -> Option<u64> {
        match &self.messages {
            Messages::Standard(standard) => standard.oldest(),
            Messages::Fifo(fifo) => fifo.oldest(),
        }
    }

    /// How many messages it holds, in any state.
    pub fn len(&self) -> u64 {
        match &self.messages {
            Messages::Standard(standard) => standard.messages(),
            Messages::Fifo(fifo) => fifo.messages(),
        }
    }

    /// Whether the slice can be dropped without losing anything.
    pub fn is_empty(&self) -> bool {
        self.moving.is_none() && self.holds_nothing()
    }

    fn holds_nothing(&self) -> bool {
        match &self.messages {
            Messages::Standard(standard) => standard.messages() == 0,
            Messages::Fifo(fifo) => {
                fifo.messages() == 0 && fifo.deduplication.is_empty() && fifo.attempts.is_empty()
            }
        }
    }

    /// Estimated memory, in bytes.
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + match &self.messages {
                Messages::Standard(standard) => standard.bytes(),
                Messages::Fifo(fifo) => fifo.bytes(),
            }
    }

    /// Adds the positions of all message bodies to `live`, in any order.
    pub fn collect_live_runs(&self, live: &mut Vec<LiveRun>) {
        let transferred = self.transferred();
        match &self.messages {
            Messages::Standard(standard) => {
                let ranges = standard.untouched();
                ranges.for_each(|range| transferred.collect_range(range, live));
            }
            Messages::Fifo(fifo) => fifo
                .untouched()
                .for_each(|range| transferred.collect_range(range, live)),
        }
        let tracked = self.tracked().names();
        live.extend(tracked.map(|name| LiveRun::from(transferred.body(name))));
    }

    pub fn check(&self) -> Result<(), &'static str> {
        match &self.messages {
            Messages::Standard(standard) => standard.check(),
            Messages::Fifo(fifo) => fifo.check(),
        }
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.blob(&self.descriptor.encode());
        writer.number(self.used_at);
        match &self.messages {
            Messages::Standard(standard) => standard.write(writer),
            Messages::Fifo(fifo) => fifo.write(writer),
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let descriptor = Descriptor::decode(reader.blob("descriptor")?)?;
        let used_at = reader.number("used at")?;
        let messages = match descriptor.kind {
            QueueKind::Standard => Messages::Standard(Box::new(Standard::read(reader)?)),
            QueueKind::Fifo { dedup_scope } => Messages::Fifo(Box::new(Fifo::read(
                reader,
                dedup_scope,
                descriptor.delay_ms,
                descriptor.paused.message_groups.clone(),
            )?)),
        };
        Ok(Self {
            descriptor,
            messages,
            used_at,
            moving: None,
        })
    }
}

impl Messages {
    fn new(descriptor: &Descriptor) -> Self {
        match descriptor.kind {
            QueueKind::Standard => Self::Standard(Box::default()),
            QueueKind::Fifo { dedup_scope } => {
                let paused = descriptor.paused.message_groups.clone();
                let fifo = Fifo::new(dedup_scope, descriptor.delay_ms, paused);
                Self::Fifo(Box::new(fifo))
            }
        }
    }
}

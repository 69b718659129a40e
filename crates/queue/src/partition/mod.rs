//! A partition: the state machine of one Raft group. The leader's side of it, which batches and
//! proposes commands, is in the crate `cluster`.
//!
//! Entries are applied in the order of the log and give replies and effects, the same on every
//! replica. Between entries the leader asks read-only questions about times that may be ahead of the
//! last entry's.
//!
//! Invariants: log time never falls; a queue has a slice or a tombstone, not both; `due_queues`, the agenda and
//! the estimate of memory follow every change of a slice.

mod after_loss;
mod agenda;
mod backup;
mod checkpoint;
mod chosen;
mod clock_steps;
mod dead_letters;
mod deliveries;
mod emit;
mod forced;
mod handover;
mod housekeeping;
mod keyed_timers;
mod lost_entries;
mod lost_handles;
mod queries;
mod redrive;
mod remove;
mod replays;
mod time_of_day;
pub(crate) mod timers;
mod topics;
mod transfers;
mod turns;
pub mod unreadable;
pub(crate) mod waiting_copies;

use std::collections::{BTreeMap, BTreeSet};

use crate::applied::Applied;
use crate::codec::DecodeError;
use crate::command::head::{Head, read_head};
use crate::command::{Command, Operation};
use crate::descriptor::{Descriptor, QueueState};
use crate::format::{Feature, FormatLevel};
use crate::held_time::{ClockCorrection, HeldTime};
use crate::ids::{FIRST_EPOCH, INDEX_LIMIT, PartitionId, QueueId, RequestId};
use crate::messages::scheduled::Moment;
use crate::operation::{self, context::Context};
use crate::outbox::Outboxes;
use crate::reply::{Effects, ExpiryReason, Outcome, Processing, Reply};
use crate::requests::Requests;
use crate::shared::Shared;
use crate::slice::Slice;
use crate::slice::timers::NextWork;
use after_loss::AfterLoss;
use agenda::Agenda;
use time_of_day::TimeOfDay;
use transfers::Transfers;

/// How long a deleted queue is remembered.
const TOMBSTONE_LIFE_MS: u64 = 10 * 60 * 1_000;

/// Answered requests forgotten by each entry, per command: more than arrive, so that the table
/// shrinks without housekeeping.
const REQUESTS_FORGOTTEN_PER_COMMAND: usize = 4;

/// A smaller slice is freed within about 100 µs.
const GARBAGE_BYTES_MIN: usize = 256 << 10;

/// A slice with its share of the partition's totals.
#[derive(Debug, Clone)]
struct Hosted {
    slice: Shared<Slice>,
    next_due: u64,
    next_work: NextWork,
    bytes: usize,
}

#[derive(Debug, Clone, Copy)]
struct Tombstone {
    version: u64,
    until: u64,
}

/// See the module.
///
/// A clone shares its messages with the original, copy-on-write, so its cost depends only on the number of queues and
/// subscriptions. Another thread can encode it while the original applies further entries.
#[derive(Debug, Clone)]
pub struct Partition {
    id: PartitionId,
    /// The first byte of every sequence number.
    epoch: u8,
    applied: Applied,
    time_of_day: TimeOfDay,
    /// The sum of all steps of the time of day; `None` before the first.
    net_step_ms: Option<i64>,
    held_time: HeldTime,
    /// The index of the first entry after an outage, while that outage is held.
    resumed_at_index: Option<u64>,
    last_correction: Option<ClockCorrection>,
    /// The highest level that an entry has carried; `None` below [`Feature::PartitionLevel`].
    logged_level: Option<FormatLevel>,
    requests: Requests,
    slices: BTreeMap<QueueId, Hosted>,
    tombstones: BTreeMap<QueueId, Tombstone>,
    /// When each slice and tombstone has something to drop.
    due_queues: BTreeSet<(u64, QueueId)>,
    agenda: Agenda,
    slice_bytes: usize,
    /// Messages that the entry being applied moves from one slice to another.
    transfers: Transfers,
    /// See [`Effects::expired`]; for the command being applied.
    expired: Vec<(QueueId, ExpiryReason, u64)>,
    outboxes: Outboxes,
    /// See [`Partition::take_garbage`].
    garbage: Vec<Shared<Slice>>,
    /// Set by [`Partition::skip_lost_entries`]. It is not in checkpoints.
    after_loss: Option<AfterLoss>,
}

impl Partition {
    /// An empty partition, before the first entry.
    pub fn new(id: PartitionId) -> Self {
        Self {
            id,
            epoch: FIRST_EPOCH,
            applied: Applied::default(),
            time_of_day: TimeOfDay::default(),
            net_step_ms: None,
            held_time: HeldTime::default(),
            resumed_at_index: None,
            last_correction: None,
            logged_level: None,
            requests: Requests::default(),
            slices: BTreeMap::new(),
            tombstones: BTreeMap::new(),
            due_queues: BTreeSet::new(),
            agenda: Agenda::default(),
            slice_bytes: 0,
            transfers: Transfers::default(),
            expired: Vec::new(),
            outboxes: Outboxes::default(),
            garbage: Vec::new(),
            after_loss: None,
        }
    }

    /// Applies one entry and returns the outcomes of its commands in order. The partition's log time
    /// becomes the entry's, unless it is later already. Bytes that cannot be read change nothing.
    ///
    /// # Panics
    /// If `index` is not above the last one: applying an entry twice would break the state.
    pub fn apply_entry(&mut self, index: u64, head: &[u8]) -> Result<Vec<Outcome>, DecodeError> {
        let Head {
            now,
            day_offset_ms,
            is_step,
            held,
            level,
            commands,
        } = read_head(head)?;
        assert!(
            index > self.applied.index,
            "entries are applied once, in order"
        );
        assert!(index < INDEX_LIMIT, "log indexes have 40 bits");
        self.applied = Applied {
            index,
            now: self.applied.now.max(now),
        };
        self.logged_level = self.logged_level.max(level);
        let held = held.map(|held| (held, self.moment().day_ms));
        if let Some(offset_ms) = day_offset_ms {
            self.set_time_of_day(offset_ms, is_step);
        }
        if let Some((held, previous_day_ms)) = held {
            self.set_held_time(held, previous_day_ms);
        }
        self.garbage.clear();
        let mut budget = commands.len() * REQUESTS_FORGOTTEN_PER_COMMAND;
        self.requests.forget_expired(self.applied.now, &mut budget);
        let bodies: usize = commands.iter().map(Command::message_count).sum();
        self.transfers = Transfers::after_bodies(bodies as u32);
        let mut ordinal = 0;
        let mut outcomes = Vec::with_capacity(commands.len());
        for mut command in commands {
            self.transfers.source = Some(command.queue);
            self.transfers.first_ordinal = ordinal;
            if self.after_loss.is_some() {
                self.adapt_to_lost_entries(&mut command, bodies as u32);
            }
            let messages = command.message_count() as u32;
            self.transfers.command = outcomes.len();
            let mut outcome = self.apply(command, ordinal);
            outcome.effects.expired = std::mem::take(&mut self.expired);
            outcome.effects.skipped = std::mem::take(&mut self.outboxes.skipped);
            outcome.effects.skipped_for = std::mem::take(&mut self.outboxes.skipped_for);
            outcomes.push(outcome);
            ordinal += messages;
        }
        self.complete_transfers(&mut outcomes);
        if cfg!(debug_assertions) {
            self.validate_often();
        }
        Ok(outcomes)
    }

    /// The former state of the large queues that the last entry deleted, purged or reconfigured. Freeing it may take
    /// long, so the caller can drop it on another thread. Otherwise the next entry does.
    pub fn take_garbage(&mut self) -> Option<impl Send + use<>> {
        (!self.garbage.is_empty()).then(|| std::mem::take(&mut self.garbage))
    }

    fn apply(&mut self, command: Command, first_ordinal: u32) -> Outcome {
        // Checkpoints of lower levels have no room for its effects.
        if command.operation.required_level() > self.format_level() {
            return without_effect(Reply::Late);
        }
        match &command.operation {
            Operation::PutDescriptor(descriptor) => self.put_descriptor(descriptor.clone()),
            Operation::Housekeep => self.housekeep(),
            _ if command.operation.is_for_topics() => {
                self.apply_for_topics(&command, first_ordinal)
            }
            _ if let Some(reply) = self.refusal(&command) => without_effect(reply),
            Operation::Send { .. } if let Some(descriptor) = self.newer_generation(&command) => {
                without_effect(Reply::StaleRoute(Box::new(descriptor.clone())))
            }
            Operation::QueryHandover(query) => {
                let reply = self.query_handover(&command, query, self.applied.now);
                without_effect(reply.expect("the slice has the descriptor"))
            }
            Operation::MoveBack { task, max } => self.move_back(&command, *task, *max),
            Operation::Move { .. } => self.move_chosen(&command),
            Operation::Remove { messages } => self.remove_chosen(&command, messages),
            Operation::ReadReplays => without_effect(Reply::Replays(self.replays(command.queue))),
            Operation::RunTimers => self.run_timers(&command),
            Operation::Turn(turn) => self.apply_turn(&command, turn),
            Operation::Replay(step) => self.replay(command.queue, step),
            Operation::Restore(restore) => self.restore(command.queue, restore, first_ordinal),
            Operation::ReadTimers(query) => {
                without_effect(Reply::Timers(self.timers(command.queue, query)))
            }
            Operation::PutTimers(puts) => {
                let reply = self.put_timers(command.queue, puts, first_ordinal);
                self.finish(&command, reply)
            }
            Operation::DeleteTimer { key, condition } => {
                let result = self.delete_timer(command.queue, key, *condition);
                self.finish(&command, Reply::TimersChanged(vec![result]))
            }
            Operation::Emit(emit) => {
                let reply = self.emit(&command, emit, first_ordinal);
                self.finish(&command, reply)
            }
            _ => self.apply_on_slice(&command, first_ordinal),
        }
    }

    /// Ends a command that makes no message receivable. A rejection is kept too, so that a delayed attempt cannot succeed after it.
    fn finish(&mut self, command: &Command, reply: Reply) -> Outcome {
        self.reindex(command.queue);
        self.requests.remember(command, &reply);
        without_effect(reply)
    }

    /// The reply to a command that is too late, was answered before, or knows a newer descriptor
    /// than the slice.
    fn refusal(&mut self, command: &Command) -> Option<Reply> {
        if self.applied.now > command.not_after {
            return Some(Reply::Late);
        }
        if let Some(reply) = self.requests.answer_again(command) {
            return Some(reply);
        }
        if self.tombstones.contains_key(&command.queue) {
            return Some(Reply::QueueGone);
        }
        let have = self
            .descriptor(command.queue)
            .map(|descriptor| descriptor.version);
        let older = have.is_none() || have < Some(command.descriptor_version);
        older.then_some(Reply::DescriptorNeeded { have })
    }

    /// Applies an operation that concerns only its queue's slice.
    fn apply_on_slice(&mut self, command: &Command, first_ordinal: u32) -> Outcome {
        let Applied { now, .. } = self.applied;
        let mut dead_lettering = match self.dead_lettering(command.queue, &command.operation) {
            Ok(dead_lettering) => dead_lettering,
            Err(target) => return without_effect(Reply::TargetNeeded { target }),
        };
        let context = self.context(command, first_ordinal);
        let hosted = self.slices.get_mut(&command.queue);
        let hosted = hosted.expect("a queue with a descriptor has a slice");
        let slice = &mut *hosted.slice;
        let deadline_before = slice.next_deadline(now);
        slice.advance_to(now);
        slice.used_at = now;
        let repeated = repeated_receive(slice, &command.operation, now);
        let requests = &mut self.requests;
        let mut processing = Processing::default();
        let reply = operation::apply(
            slice,
            requests,
            &mut dead_lettering,
            &mut processing,
            &context,
            &command.operation,
        )
        .expect("other operations are applied by the caller");
        let reply = match reply {
            Reply::Emptiness { empty } => Reply::Emptiness {
                empty: empty && !self.transfers.has(command.queue),
            },
            reply => reply,
        };
        let effects = Effects {
            processing,
            ..effects(command.queue, slice, deadline_before, now)
        };
        if has_taken_effect(&reply) {
            self.requests.remember(command, &reply);
        }
        if let Some(first) = repeated
            && !matches!(reply, Reply::TooLarge { .. })
        {
            self.requests.mark_given_again(first);
            self.requests.mark_given_again(command.request_id);
        }
        self.reindex(command.queue);
        self.transfer_dead_letters(command.queue, dead_lettering);
        Outcome { reply, effects }
    }

    fn context(&self, command: &Command, first_ordinal: u32) -> Context {
        Context {
            partition: self.id,
            epoch: self.epoch,
            queue: command.queue,
            request: command.request_id,
            applied: self.applied,
            moment: self.moment(),
            first_ordinal,
            level: self.format_level(),
            is_after_loss: self.after_loss.is_some(),
        }
    }

    /// The log time and the time of day of the last entry.
    fn moment(&self) -> Moment {
        let now = self.applied.now;
        let day_ms = now.saturating_add_signed(self.time_of_day.offset_at(now));
        Moment { now, day_ms }
    }

    /// Advances a slice for a command. The caller reindexes it.
    fn use_slice(&mut self, queue: QueueId) -> &mut Slice {
        let hosted = self.slices.get_mut(&queue);
        let slice = &mut hosted.expect("a queue with a descriptor has a slice").slice;
        slice.advance_to(self.applied.now);
        slice.used_at = self.applied.now;
        slice
    }

    fn put_descriptor(&mut self, descriptor: Descriptor) -> Outcome {
        let (queue, now) = (descriptor.id, self.applied.now);
        let is_newer = match (self.descriptor(queue), self.tombstones.get(&queue)) {
            (Some(held), _) => descriptor.version > held.version,
            // An old descriptor must not bring a deleted queue back.
            (None, Some(tombstone)) => {
                descriptor.state == QueueState::Deleted && descriptor.version > tombstone.version
            }
            (None, None) => true,
        };
        if !is_newer {
            return without_effect(Reply::DescriptorPut);
        }
        if let Some(hosted) = self.slices.get(&queue)
            && hosted.bytes >= GARBAGE_BYTES_MIN
        {
            self.garbage.push(hosted.slice.clone());
        }
        let outage = self.held_outage();
        let (mut deadline_before, mut regrouped) = (None, Vec::new());
        let level = self.format_level();
        match (descriptor.state, self.slices.get_mut(&queue)) {
            (QueueState::Deleted, _) => {
                self.remove_slice(queue);
                self.outboxes.forget(queue);
                self.add_tombstone(queue, descriptor.version);
            }
            (QueueState::Active, Some(Hosted { slice, .. })) => {
                deadline_before = slice.next_deadline(now);
                slice.advance_to(now);
                let is_purged = descriptor.purge_epoch > slice.descriptor.purge_epoch;
                let before = &slice.descriptor;
                // Requests would wait behind each report of a handover, so the metadata leader paces those.
                let has_other_options = !before
                    .extensions
                    .besides_generations()
                    .eq(descriptor.extensions.besides_generations());
                let has_moved_groups = before.generation_number() != descriptor.generation_number();
                if is_purged
                    || has_other_options
                    || has_moved_groups
                    || before.paused != descriptor.paused
                {
                    regrouped.push(queue);
                }
                slice.put_descriptor(descriptor, now, outage, level);
                slice.reset_turn(self.applied.index);
                slice.start_ordered_task(self.applied.index);
                self.discard_unwanted_copies(queue, is_purged);
            }
            (QueueState::Active, None) => {
                let mut slice = Slice::new(descriptor, now);
                slice.reset_turn(self.applied.index);
                slice.start_ordered_task(self.applied.index);
                self.host(queue, slice);
            }
        }
        self.follow_generation(queue);
        self.reindex(queue);
        let effects = match self.slices.get(&queue) {
            Some(Hosted { slice, .. }) => Effects {
                regrouped,
                ..effects(queue, slice, deadline_before, now)
            },
            // Waiting long polls of a deleted queue must be answered.
            None => Effects {
                receivable: [queue].into(),
                deadline_changed: [queue].into(),
                ..Effects::default()
            },
        };
        Outcome {
            reply: Reply::DescriptorPut,
            effects,
        }
    }

    fn host(&mut self, queue: QueueId, slice: Slice) {
        let (next_due, bytes) = (slice.next_due(), slice.bytes());
        let next_work = slice.next_work();
        self.due_queues.insert((next_due, queue));
        self.agenda.update(queue, NextWork::default(), next_work);
        self.slice_bytes += bytes;
        self.slices.insert(
            queue,
            Hosted {
                slice: Shared::new(slice),
                next_due,
                next_work,
                bytes,
            },
        );
    }

    fn remove_slice(&mut self, queue: QueueId) {
        if let Some(hosted) = self.slices.remove(&queue) {
            self.due_queues.remove(&(hosted.next_due, queue));
            self.agenda
                .update(queue, hosted.next_work, NextWork::default());
            self.slice_bytes -= hosted.bytes;
        }
    }

    fn add_tombstone(&mut self, queue: QueueId, version: u64) {
        let until = self.applied.now.saturating_add(TOMBSTONE_LIFE_MS);
        if let Some(before) = self.tombstones.insert(queue, Tombstone { version, until }) {
            self.due_queues.remove(&(before.until, queue));
        }
        self.due_queues.insert((until, queue));
    }

    /// Updates `due_queues`, the agenda and the estimate of memory after a slice has changed.
    fn reindex(&mut self, queue: QueueId) {
        let Some(hosted) = self.slices.get_mut(&queue) else {
            return;
        };
        if let count @ 1.. = std::mem::take(&mut hosted.slice.expired) {
            self.expired.push((queue, ExpiryReason::Retention, count));
        }
        let (next_due, bytes) = (hosted.slice.next_due(), hosted.slice.bytes());
        if next_due != hosted.next_due {
            self.due_queues.remove(&(hosted.next_due, queue));
            self.due_queues.insert((next_due, queue));
            hosted.next_due = next_due;
        }
        let before = std::mem::replace(&mut hosted.next_work, hosted.slice.next_work());
        self.agenda.update(queue, before, hosted.next_work);
        self.slice_bytes = self.slice_bytes - hosted.bytes + bytes;
        hosted.bytes = bytes;
    }

    fn slice(&self, queue: QueueId) -> Option<&Slice> {
        self.slices.get(&queue).map(|hosted| &*hosted.slice)
    }

    /// The partition's id.
    pub fn id(&self) -> PartitionId {
        self.id
    }

    /// Index and log time of the last entry.
    pub fn applied(&self) -> Applied {
        self.applied
    }

    /// Log time of the last entry.
    pub fn now(&self) -> u64 {
        self.applied.now
    }

    /// Whether a dated entry was applied.
    pub fn is_dated(&self) -> bool {
        !self.time_of_day.is_empty()
    }

    /// The level whose rules apply. Levels 2 to 4 are not logged: they have the same rules, which the
    /// first dated entry enables.
    pub fn format_level(&self) -> FormatLevel {
        match self.logged_level {
            Some(level) => level,
            None if self.is_dated() => Feature::WallClockTime.level(),
            None => FormatLevel::FIRST,
        }
    }

    /// How far the time of day was ahead of the log time when that was `time`, in milliseconds.
    pub fn day_offset_ms(&self, time: u64) -> i64 {
        self.time_of_day.offset_at(time)
    }
}

fn without_effect(reply: Reply) -> Outcome {
    Outcome {
        reply,
        effects: Effects::default(),
    }
}

/// The receive whose deliveries `operation` would repeat.
fn repeated_receive(slice: &Slice, operation: &Operation, now: u64) -> Option<RequestId> {
    let Operation::Receive { attempt_id, .. } = operation else {
        return None;
    };
    if slice.descriptor.paused.queue {
        return None;
    }
    operation::repeated_receive(slice, attempt_id.as_deref()?, now)
}

/// Whether a retry must get the same reply. If the command changed nothing, a retry is applied as a
/// new one.
fn has_taken_effect(reply: &Reply) -> bool {
    match reply {
        Reply::Received(deliveries) => !deliveries.is_empty(),
        Reply::MovedBack { now, .. } => *now > 0,
        Reply::Removed(found) | Reply::Moved(found) => found.contains(&true),
        Reply::TargetNeeded { .. } | Reply::MoveBlocked(_) | Reply::NoMoveTask => false,
        Reply::OverInFlightLimit | Reply::TakesNoSends | Reply::Emptiness { .. } => false,
        Reply::AttemptSpent | Reply::TooLarge { .. } => false,
        _ => true,
    }
}

fn effects(queue: QueueId, slice: &Slice, deadline_before: Option<u64>, now: u64) -> Effects {
    let receivable = slice.has_candidate(now);
    let deadline_changed = slice.next_deadline(now) != deadline_before;
    Effects {
        receivable: receivable.then_some(queue).into_iter().collect(),
        deadline_changed: deadline_changed.then_some(queue).into_iter().collect(),
        stalled_turns: (!receivable && slice.takes_turns())
            .then_some(queue)
            .into_iter()
            .collect(),
        ..Effects::default()
    }
}

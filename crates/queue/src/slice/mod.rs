//! The state of one queue inside one partition.
//!
//! All effects of passing time happen in [`Slice::advance_to`], which runs before each command of
//! the slice and in housekeeping. A deadline needs no log entry of its own. What the options of a queue add to that is in
//! `timers.rs`.

mod adding;
pub(crate) mod backlogs;
mod backup;
mod checkpoint;
pub(crate) mod counts;
pub(crate) mod dead_lettering;
mod debounce;
pub(crate) mod deduplication;
pub(crate) mod fair;
pub(crate) mod fifo;
mod flow_control;
mod group_rates;
mod lease;
mod leasing;
mod length;
pub(crate) mod messages;
pub(crate) mod move_scan;
mod occupied;
pub(crate) mod option_state;
pub(crate) mod peek;
pub(crate) mod receive_attempts;
mod recent;
pub(crate) mod replay;
pub(crate) mod scan_position;
pub(crate) mod standard;
mod throttled;
pub(crate) mod timers;
mod token_bucket;
mod turn;
mod turn_state;

use crate::descriptor::{Descriptor, QueueKind};
use crate::format::FormatLevel;
use crate::held_time::HeldOutage;
use crate::ids::{MoveTaskId, PackedName};
use crate::messages::expiries::Expiries;
use crate::messages::history::History;
use crate::messages::keyed_timers::KeyedTimers;
use crate::messages::live_run::LiveRun;
use crate::messages::scheduled::{Scheduled, ScheduledMessages};
use crate::messages::tracked::TrackedMessage;
use crate::options::{Priority, QueueOptions};
use crate::replay::{ReplayOrder, ReplayState};
use counts::{Counts, QuietCounts};
use dead_lettering::{CarriedOptions, RemovedMessage};
use debounce::DebouncedIds;
use deduplication::Deduplication;
pub(crate) use messages::Messages;
use option_state::OptionState;
use scan_position::{SCAN_START, ScanPosition};
use standard::Standard;

/// How long an empty slice is kept after its last command.
const IDLE_LIFE_MS: u64 = 10 * 60 * 1_000;

/// See the module.
#[derive(Debug, Clone)]
pub(crate) struct Slice {
    pub descriptor: Descriptor,
    /// Those of the default priority, which on a queue without options are all.
    pub messages: Messages,
    pub option_state: Option<Box<OptionState>>,
    /// Log time of the last command.
    pub used_at: u64,
    /// The retention of no message starts before this log time: when a restore opened the queue, `u64::MAX` until then, and
    /// 0 for other queues.
    retention_start: u64,
    /// Progress of the move task that the descriptor orders.
    pub moving: Option<TaskProgress>,
    /// Messages that retention has dropped since the partition last took this count. It is not stored.
    pub expired: u64,
}

/// Progress of a move task in a slice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TaskProgress {
    pub task: MoveTaskId,
    /// Index of the entry that brought the task; only messages of earlier entries are moved.
    pub before: u64,
    /// Messages moved.
    pub total: u64,
    /// The messages up to here have nowhere to go.
    pub skipped_to: ScanPosition,
}

impl Slice {
    pub fn new(descriptor: Descriptor, now: u64) -> Self {
        let mut slice = Self {
            messages: Messages::new(&descriptor),
            descriptor,
            option_state: None,
            used_at: now,
            retention_start: 0,
            moving: None,
            expired: 0,
        };
        slice.update_retention_start(now);
        // The level only decides what becomes of earlier replays, and a new slice has none.
        slice.apply_options(now, None, FormatLevel::FIRST);
        slice
    }

    pub fn options(&self) -> QueueOptions {
        let state = self.option_state.as_ref();
        state.map(|it| it.options).unwrap_or_default()
    }

    /// The messages of each priority, the highest first.
    pub fn by_priority(&self) -> impl Iterator<Item = &Messages> {
        let others = self
            .option_state
            .as_ref()
            .map_or(&[][..], |it| &it.prioritized);
        let (higher, lower) = others.split_at(higher_priorities(others));
        higher.iter().chain([&self.messages]).chain(lower)
    }

    pub fn by_priority_mut(&mut self) -> impl Iterator<Item = &mut Messages> {
        let others = self
            .option_state
            .as_mut()
            .map_or(&mut [][..], |it| &mut it.prioritized);
        let (higher, lower) = others.split_at_mut(higher_priorities(others));
        higher.iter_mut().chain([&mut self.messages]).chain(lower)
    }

    /// The messages that a tracked message is among; for any other name, those of the default priority.
    pub fn with(&self, name: PackedName) -> &Messages {
        let mut others = self.option_state.iter().flat_map(|it| &it.prioritized);
        let found = others.find(|it| it.tracked().get(name).is_some());
        found.unwrap_or(&self.messages)
    }

    pub fn with_mut(&mut self, name: PackedName) -> &mut Messages {
        let mut others = self
            .option_state
            .iter_mut()
            .flat_map(|it| &mut it.prioritized);
        let found = others.find(|it| it.tracked().get(name).is_some());
        found.unwrap_or(&mut self.messages)
    }

    /// The messages of a standard queue, unless a delete may also concern other priorities or a lease.
    pub fn plain_standard_mut(&mut self) -> Option<&mut Standard> {
        let is_plain = self.by_priority().count() == 1
            && self.occupied().is_none_or(|slots| slots.leases.is_empty());
        match &mut self.messages {
            Messages::Standard(standard) if is_plain => Some(standard),
            Messages::Standard(_) | Messages::Fifo(_) => None,
        }
    }

    /// The record of a tracked message.
    pub fn tracked(&self, name: PackedName) -> Option<TrackedMessage> {
        self.with(name).tracked().get(name)
    }

    pub fn scheduled(&self) -> Option<&ScheduledMessages> {
        self.option_state.as_ref().map(|it| &it.scheduled)
    }

    pub fn keyed_timers(&self) -> Option<&KeyedTimers> {
        self.option_state.as_ref().map(|state| &state.timers)
    }

    /// Its scheduled messages and keyed timers, which both count as delayed messages.
    fn scheduled_count(&self) -> u64 {
        self.option_state
            .as_ref()
            .map_or(0, |state| state.scheduled.len() + state.timers.len())
    }

    pub fn history(&self) -> Option<&History> {
        let history = self.option_state.as_ref().map(|it| &it.history);
        history.filter(|it| !it.is_empty())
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
                skipped_to: SCAN_START,
            });
        }
    }

    /// Up to `max` visible messages of entries before `before`, in an order in which they can be
    /// removed. The slice must have been advanced to `now`.
    pub fn movable(&self, before: u64, max: usize, now: u64) -> Vec<PackedName> {
        let names = self
            .by_priority()
            .flat_map(|it| it.movable(before, max, now));
        let mut names: Vec<PackedName> = names.collect();
        if let Messages::Standard(_) = self.messages {
            names.sort_unstable();
            names.truncate(max);
        }
        names
    }

    /// Whether there is any message, visible or not, of an entry before `before`. Scheduled ones do not count.
    pub fn has_older(&self, before: u64) -> bool {
        let mut oldest = self.by_priority().filter_map(Messages::first_name);
        oldest.any(|name| name.index() < before)
    }

    /// Removes the next message that [`Slice::movable`] returned.
    pub fn take_out(&mut self, name: PackedName, now: u64) -> RemovedMessage {
        let removed = self.by_priority_mut().find_map(|it| it.take_out(name, now));
        removed.expect("a movable message is next among those of its priority")
    }

    /// Removes a message, whatever it waits for. `None` if it is not here, or was sent with another message
    /// group.
    pub fn remove(
        &mut self,
        name: PackedName,
        message_group: Option<&str>,
        now: u64,
    ) -> Option<RemovedMessage> {
        let removed = self
            .by_priority_mut()
            .find_map(|it| it.remove(name, message_group, now));
        removed.or_else(|| self.remove_scheduled(name, now))
    }

    fn remove_scheduled(&mut self, name: PackedName, now: u64) -> Option<RemovedMessage> {
        let state = self.option_state.as_mut()?;
        let (scheduled, message_group) = state.scheduled.remove(name)?;
        state.debounced.release(name);
        let Scheduled {
            size_bytes,
            ttl_seconds,
            priority,
            ..
        } = scheduled;
        Some(RemovedMessage {
            name,
            tracked: TrackedMessage::unread(now, now),
            message_group,
            bytes: size_bytes,
            transferred: None,
            options: CarriedOptions {
                priority,
                ttl_seconds: (ttl_seconds > 0).then_some(ttl_seconds),
                ..CarriedOptions::default()
            },
        })
    }

    /// Replaces the descriptor by a newer one. The slice must have been advanced to `now`.
    pub fn put_descriptor(
        &mut self,
        newer: Descriptor,
        now: u64,
        outage: Option<HeldOutage>,
        level: FormatLevel,
    ) {
        let purged = newer.purge_epoch > self.descriptor.purge_epoch;
        self.clear_usage();
        let mut leases = Vec::new();
        // The kind is fixed at creation: the slice's messages are stored in its form.
        let kind = match (self.descriptor.kind, newer.kind) {
            (QueueKind::Fifo { .. }, kind @ QueueKind::Fifo { .. }) => kind,
            (kind, _) => kind,
        };
        self.descriptor = Descriptor { kind, ..newer };
        self.update_retention_start(now);
        if purged {
            // A purge refills no token bucket, and frees no slot.
            if self.descriptor.has_exact_limits() {
                leases = self.leases_in_flight(now);
            }
            let rates = self.messages.group_rates().cloned();
            let cap = self.limits().max_in_flight_per_group;
            self.messages = Messages::new(&self.descriptor);
            self.messages.set_group_limits(cap, rates);
            if let Some(state) = &mut self.option_state {
                **state = OptionState {
                    options: state.options,
                    bucket: state.bucket,
                    occupied: state.occupied.take(),
                    replays: std::mem::take(&mut state.replays),
                    ..OptionState::default()
                };
                let replays = state.replays.values_mut();
                replays.for_each(|it| it.stop(ReplayState::Failed));
            }
            if let Some((slots, messages)) = self.occupied_mut() {
                slots.update_groups(messages);
            }
            self.advance_to(now);
        } else if let Messages::Fifo(fifo) = &mut self.messages {
            let Descriptor {
                delay_ms, paused, ..
            } = &self.descriptor;
            fifo.configure(*delay_ms, &paused.message_groups, now);
            if let QueueKind::Fifo { dedup_scope } = kind {
                fifo.set_scope(dedup_scope, self.descriptor.keeps_all_ids());
            }
        }
        self.apply_options(now, outage, level);
        self.keep_leases(leases);
    }

    fn update_retention_start(&mut self, now: u64) {
        self.retention_start = if self.descriptor.is_closed() {
            u64::MAX
        } else if self.descriptor.defers_retention() {
            self.retention_start.min(now)
        } else {
            0
        };
    }

    /// Follows the options and the replay orders of the descriptor.
    fn apply_options(&mut self, now: u64, outage: Option<HeldOutage>, level: FormatLevel) {
        let options = QueueOptions::of(&self.descriptor.extensions);
        let is_exact = self.descriptor.has_exact_limits() && options.limits.is_any();
        if options.on_expiry.is_none() {
            self.by_priority_mut()
                .for_each(|it| *it.expiries_mut() = Expiries::default());
        }
        let state = self.option_state.get_or_insert_default();
        if state.options.on_expiry.is_some() && options.on_expiry.is_none() {
            state.scheduled.cancel_ttls();
        }
        if options.deduplication_seconds.is_none() {
            state.deduplication = Deduplication::default();
        }
        if options.debounce.is_none() {
            state.debounced = DebouncedIds::default();
        }
        state.occupied = is_exact.then(|| state.occupied.take().unwrap_or_default());
        let limits_before = state.options.limits;
        state.options = options;
        let orders = ReplayOrder::all_in(&self.descriptor.extensions);
        state.follow_replay_orders(orders, outage, level);
        if options.history_seconds.is_none() {
            state.history = History::default();
        }
        if options == QueueOptions::default() && state.is_empty() {
            self.option_state = None;
        }
        self.change_limits(limits_before, now);
        self.follow_exact_limits();
    }

    /// Lets time pass up to `now`: counts deadlines and drops messages past their retention. Each message is
    /// dropped once, so the cost per message is constant.
    pub fn advance_to(&mut self, now: u64) {
        let mut budget = usize::MAX;
        self.advance_within(now, &mut budget);
    }

    /// The same, dropping at most `budget`.
    pub fn advance_within(&mut self, now: u64, budget: &mut usize) {
        self.forget_passed(now, budget);
        let horizon = now.checked_sub(self.descriptor.retention_ms);
        let horizon = horizon.filter(|horizon| *horizon >= self.retention_start);
        let mut leases = Vec::new();
        let Some(state) = &mut self.option_state else {
            self.expired += self.messages.advance_to(now, horizon, budget, &mut leases);
            return;
        };
        state.prioritized.retain(|it| it.len() > 0);
        let timed_out: Vec<(u64, PackedName)> = match state.options.backoff {
            Some(_) => self
                .by_priority()
                .flat_map(|it| it.tracked().released(now))
                .collect(),
            None => Vec::new(),
        };
        let expired: u64 = self
            .by_priority_mut()
            .map(|messages| messages.advance_to(now, horizon, budget, &mut leases))
            .sum();
        self.expired += expired;
        self.keep_leases(leases);
        self.end_passed_leases(now, budget);
        for (_, name) in timed_out {
            self.back_off(name, now);
        }
    }

    /// Starts the backoff of a message whose visibility timeout has ended, from that end. A message that the next
    /// receive makes a dead letter does not wait. The slice must have been advanced to `now`.
    pub fn back_off(&mut self, name: PackedName, now: u64) {
        let Some(backoff) = self.options().backoff else {
            return;
        };
        let limit = self
            .descriptor
            .redrive
            .as_ref()
            .map(|it| it.max_receive_count);
        let messages = self.with_mut(name);
        let tracked = messages.tracked().get(name);
        let Some(tracked) = tracked.filter(|it| !it.is_delayed() && it.visible_at <= now) else {
            return;
        };
        let receives = tracked
            .receive_count
            .saturating_sub(messages.received_before(name));
        if limit.is_none_or(|limit| receives < limit) {
            let until = tracked.visible_at + backoff.wait_ms(name, receives);
            messages.replace(name, tracked.backing_off_until(until), now);
        }
    }

    /// Whether a receive would find a message and may hand it out.
    pub fn has_candidate(&self, now: u64) -> bool {
        let is_free = || {
            self.allowance(now) > 0
                && self.by_priority().any(|it| it.has_visible(now))
                && !self.is_full(now)
        };
        !self.descriptor.paused.queue && (is_free() || self.may_free_slots(now))
    }

    /// Messages in flight at `now`, which may be ahead of the last advance.
    pub fn in_flight(&self, now: u64) -> u64 {
        self.by_priority()
            .map(|it| it.tracked().waiting_at(now).0)
            .sum()
    }

    /// Whether the limit of messages in flight is reached.
    pub fn is_full(&self, now: u64) -> bool {
        self.in_flight(now) >= u64::from(self.descriptor.in_flight_limit)
    }

    pub fn next_deadline(&self, now: u64) -> Option<u64> {
        self.by_priority()
            .filter_map(|it| it.next_deadline(now))
            .chain(self.next_token(now))
            .chain(self.occupied().and_then(|slots| slots.next_end_after(now)))
            .min()
    }

    pub fn counts(&self, now: u64) -> Counts {
        self.sum_counts(now, Messages::counts)
    }

    /// See [`crate::Partition::counts_for_polls`].
    pub fn counts_for_polls(&self, now: u64) -> Counts {
        Counts {
            quiet: QuietCounts::default(),
            ..self.sum_counts(now, Messages::counts_for_polls)
        }
    }

    fn sum_counts(&self, now: u64, count: impl Fn(&Messages, u64) -> Counts) -> Counts {
        let delayed =
            self.scheduled_count() - self.keyed_timers().map_or(0, KeyedTimers::tombstones);
        let mut counts = Counts {
            held: self.held(now),
            in_flight: self.lease_count(now),
            delayed,
            ..Counts::default()
        };
        counts.quiet.in_flight = counts.in_flight;
        counts.quiet.delayed = delayed;
        for messages in self.by_priority() {
            counts.add(count(messages, now));
        }
        counts
    }

    /// Log time from which something can be dropped: a message, an id, or the empty slice itself.
    pub fn next_due(&self) -> u64 {
        let first = self
            .next_forgettable()
            .into_iter()
            .chain(self.next_expiry())
            .min();
        first.unwrap_or_else(|| match self.is_empty() {
            true => self.used_at.saturating_add(IDLE_LIFE_MS),
            // It stays until a descriptor ends its task, or its timers have run.
            false => u64::MAX,
        })
    }

    /// Log time at which the retention of its oldest message ends.
    pub fn next_expiry(&self) -> Option<u64> {
        let start = self.oldest()?.max(self.retention_start);
        Some(start.saturating_add(self.descriptor.retention_ms))
    }

    /// Log time at which its oldest message was sent, however often that was received. Scheduled ones do not count.
    pub fn oldest(&self) -> Option<u64> {
        self.by_priority().filter_map(Messages::oldest).min()
    }

    /// How many messages it holds, in any state.
    pub fn len(&self) -> u64 {
        self.by_priority().map(Messages::len).sum::<u64>() + self.scheduled_count()
    }

    /// Whether the slice can be dropped without losing anything.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
            && self.next_forgettable().is_none()
            && self.moving.is_none()
            && self.history().is_none()
    }

    /// What it counts towards its owner's stored bytes.
    pub fn stored_bytes(&self) -> u64 {
        let state = self.option_state.as_ref();
        let others = state.map_or(0, |it| {
            it.scheduled.stored_bytes() + it.timers.stored_bytes() + it.history.stored_bytes()
        });
        self.by_priority().map(|it| it.sizes().total()).sum::<u64>() + others
    }

    /// Estimated memory, in bytes.
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + self.by_priority().map(Messages::bytes).sum::<usize>()
            + self.option_state.as_ref().map_or(0, |it| it.bytes())
    }

    /// Adds the positions of its messages' bodies to `live`, in any order, but not those of its history.
    pub fn collect_live_runs(&self, live: &mut Vec<LiveRun>) {
        self.by_priority().for_each(|it| it.collect_live_runs(live));
        if let Some(state) = &self.option_state {
            state.scheduled.collect_live_runs(live);
            state.timers.collect_live_runs(live);
        }
    }
}

/// How many of these, which are ordered, have a priority above the default.
fn higher_priorities(prioritized: &[Messages]) -> usize {
    prioritized.partition_point(|it| it.priority() > Priority::DEFAULT)
}

//! Runs the timers of a queue, and reports to the leader when they are due.
//!
//! A scheduled message that is due enters its own slice as a transfer, so it gets a new name and comes after all that is
//! there.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::transfers::Arrival;
use super::{Partition, effects, without_effect};
use crate::command::{Command, Operation};
use crate::ids::QueueId;
use crate::messages::scheduled::{Clock, Moment};
use crate::options::OnExpiry;
use crate::reply::{Outcome, Reply};
use crate::slice::Slice;

/// The most scheduled messages that one command adds: about a millisecond of work.
const DUE_MAX: usize = 500;

/// What the leader has to do for the timers that are due.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DueTimers {
    /// The queues for which an [`Operation::RunTimers`] has work.
    pub ready: BTreeSet<QueueId>,
    /// The dead-letter queues whose descriptors the timers of further queues need first.
    pub awaited_targets: BTreeSet<QueueId>,
}

/// Messages that the timers of a queue would transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DueTransfer {
    /// The queue whose timers are due.
    pub source: QueueId,
    /// Whether a scheduled message would enter the source.
    pub has_due_message: bool,
    /// The queue that would get an expired message of the source.
    pub dead_letter_queue: Option<QueueId>,
}

impl Partition {
    /// The log time at which timers are next due, if the time of day is `day_offset_ms` ahead of it.
    pub fn next_timer(&self, day_offset_ms: i64) -> Option<u64> {
        let first = |clock: Clock| {
            self.agenda.timers[clock as usize]
                .first()
                .map(|(at, _)| *at)
        };
        let by_day = first(Clock::Day).map(|at| at.saturating_sub_signed(day_offset_ms));
        by_day.into_iter().chain(first(Clock::Log)).min()
    }

    /// The timers that are due at `now`. Each clock contributes up to `max` ready queues, those that have been due for longest.
    pub fn due_timers(&self, now: u64, day_offset_ms: i64, max: usize) -> DueTimers {
        let day_ms = now.saturating_add_signed(day_offset_ms);
        let mut due = DueTimers::default();
        for clock in [Clock::Log, Clock::Day] {
            let last = (Moment { now, day_ms }.on(clock), QueueId(u64::MAX));
            let queues = self.agenda.timers[clock as usize].range(..=last);
            let ready = queues.filter_map(|(_, queue)| {
                match self.dead_lettering(*queue, &Operation::RunTimers) {
                    Ok(_) => Some(*queue),
                    Err(target) => {
                        due.awaited_targets.insert(target);
                        None
                    }
                }
            });
            due.ready.extend(ready.take(max));
        }
        due
    }

    /// The transfers that timers would make at `now`, one for each source. The longest overdue come first.
    pub fn due_transfers(&self, now: u64, day_offset_ms: i64) -> Vec<DueTransfer> {
        let day_ms = now.saturating_add_signed(day_offset_ms);
        let mut due = Vec::new();
        for clock in [Clock::Log, Clock::Day] {
            let time = Moment { now, day_ms }.on(clock);
            let timers = self.agenda.timers[clock as usize].range(..=(time, QueueId(u64::MAX)));
            due.extend(timers.map(|(at, queue)| (Reverse(time - at), *queue)));
        }
        due.sort_unstable();
        let mut seen = BTreeSet::new();
        due.into_iter()
            .map(|(_, queue)| queue)
            .filter(|queue| {
                seen.insert(*queue) && self.dead_lettering(*queue, &Operation::RunTimers).is_ok()
            })
            .map(|source| DueTransfer {
                source,
                has_due_message: self.has_due_message(source, now, day_offset_ms),
                dead_letter_queue: self.receiver_of_expired(source, now),
            })
            .filter(|transfer| transfer.has_due_message || transfer.dead_letter_queue.is_some())
            .collect()
    }

    /// The dead-letter queue to which an expired message of a queue would move at `now`, if there is such a message.
    fn receiver_of_expired(&self, queue: QueueId, now: u64) -> Option<QueueId> {
        let slice = self.slice(queue)?;
        let redrive = slice.descriptor.redrive.as_ref()?;
        let mut messages = slice.by_priority();
        let has_dead_letter = slice.options().on_expiry == Some(OnExpiry::DeadLetter)
            && messages.any(|messages| messages.expiries().due(now).is_some());
        has_dead_letter.then_some(redrive.target)
    }

    /// Whether a scheduled message of a queue is due at `now`.
    fn has_due_message(&self, queue: QueueId, now: u64, day_offset_ms: i64) -> bool {
        let day_ms = now.saturating_add_signed(day_offset_ms);
        let scheduled = self.slice(queue).and_then(Slice::scheduled);
        scheduled.is_some_and(|scheduled| scheduled.due(Moment { now, day_ms }).is_some())
    }

    /// Running timers twice is harmless, so the reply is not kept.
    pub(super) fn run_timers(&mut self, command: &Command) -> Outcome {
        let (queue, moment) = (command.queue, self.moment());
        let mut dead_lettering = match self.dead_lettering(queue, &command.operation) {
            Ok(dead_lettering) => dead_lettering,
            Err(target) => return without_effect(Reply::TargetNeeded { target }),
        };
        let deadline_before = self.next_deadline(queue, moment.now);
        self.use_slice(queue).drop_due(moment, &mut dead_lettering);
        self.transfer_dead_letters(queue, dead_lettering);
        let room = self.transfers.room().min(DUE_MAX);
        let slice = self.use_slice(queue);
        let due: Vec<_> = std::iter::from_fn(|| slice.take_due(moment))
            .take(room)
            .collect();
        let has_more = slice.next_work().is_due(moment);
        let effects = effects(queue, slice, deadline_before, moment.now);
        self.reindex(queue);
        self.start_transfers(due, queue, &Arrival::Due);
        let reply = Reply::TimersRun { has_more };
        Outcome { reply, effects }
    }
}

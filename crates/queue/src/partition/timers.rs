//! Runs the timers of a queue, and reports to the leader when they are due.
//!
//! A scheduled message that is due enters its own slice as a transfer, so it gets a new name and comes after all that is
//! there.

use std::collections::BTreeSet;

use super::transfers::Arrival;
use super::{Partition, effects, without_effect};
use crate::command::{Command, Operation};
use crate::ids::QueueId;
use crate::messages::scheduled::{Clock, Moment};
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

    /// Whether a scheduled message of a queue is due at `now`.
    pub fn has_due_message(&self, queue: QueueId, now: u64, day_offset_ms: i64) -> bool {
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

//! What the options of a queue make due at a time, and needs a command of the leader to happen without consumers.

use super::Slice;
use crate::messages::scheduled::{Clock, Moment};
use crate::slice::dead_lettering::{DeadLettering, RemovedMessage};
use crate::slice::option_state::OptionState;

/// The most ranges of a history that one command drops.
const TRIMMED_MAX: usize = 10_000;

/// When a slice next has work for its leader.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NextWork {
    /// For its timers, by [`Clock`].
    pub timers: [Option<u64>; 2],
    /// For its keyed timers, in wall-clock time. Only an `Emit` fires these.
    pub tick: Option<u64>,
    pub is_replaying: bool,
    pub awaits_turn: bool,
}

impl NextWork {
    pub fn is_due(self, moment: Moment) -> bool {
        let is_due = |clock| self.timers[clock as usize].is_some_and(|at| at <= moment.on(clock));
        is_due(Clock::Log) || is_due(Clock::Day)
    }
}

impl Slice {
    pub fn next_work(&self) -> NextWork {
        let Some(state) = &self.option_state else {
            return NextWork::default();
        };
        if self.descriptor.holds_timers() {
            return NextWork {
                timers: [None; 2],
                tick: None,
                awaits_turn: false,
                is_replaying: state.is_replaying(),
            };
        }
        let expiries = self
            .by_priority()
            .filter_map(|it| it.expiries().next_check());
        // A backoff starts with the first command after a visibility timeout. Until then the message counts as visible.
        let tracked = self.by_priority().map(|it| it.tracked());
        let tracked = tracked.filter(|it| state.options.backoff.is_some() && it.in_flight() > 0);
        let timeouts = tracked.filter_map(|it| it.next_deadline(it.advanced_to()));
        let by_log = expiries
            .chain(timeouts)
            .chain(state.scheduled.next_due(Clock::Log));
        let trim = history_ms(state).zip(state.history.oldest());
        let by_day = trim.map(|(age, oldest)| oldest + age).into_iter();
        NextWork {
            timers: [
                by_log.min(),
                by_day.chain(state.scheduled.next_due(Clock::Day)).min(),
            ],
            tick: state.timers.next_due(),
            awaits_turn: self.awaits_turn(),
            is_replaying: state.is_replaying(),
        }
    }

    /// Removes expired messages while there is room, and trims the history.
    pub fn drop_due(&mut self, moment: Moment, dead_lettering: &mut DeadLettering) {
        if self.descriptor.holds_timers() {
            return;
        }
        self.by_priority_mut()
            .for_each(|it| it.expire(moment.now, dead_lettering));
        if let Some(state) = &mut self.option_state
            && let Some(horizon) = history_ms(state).and_then(|it| moment.day_ms.checked_sub(it))
        {
            state.history.trim(horizon, TRIMMED_MAX);
        }
    }

    /// Removes the scheduled message that has been due for longest, for the caller to add it under a new name. It is
    /// visible from the log time at which it was due.
    pub fn take_due(&mut self, moment: Moment) -> Option<RemovedMessage> {
        let (name, overdue_ms) = self.scheduled()?.due(moment)?;
        self.remove_scheduled(name, moment.now.saturating_sub(overdue_ms))
    }
}

/// The age at which messages leave the history. None do while a replay may need them.
fn history_ms(state: &OptionState) -> Option<u64> {
    let seconds = state
        .options
        .history_seconds
        .filter(|_| !state.is_replaying())?;
    Some(u64::from(seconds) * 1_000)
}

//! Proposes the commands that run the timers of queues: scheduled messages, expiry, backoff and the trimming of histories.

use std::time::Duration;

use hikyaku_queue::Operation;
use tokio::time::Instant;

use super::{HOUSEKEEPING_INTERVAL, LeaderTask};
use crate::partition::call::own_call;

/// The most queues of each clock in one round.
const ROUND_QUEUES: usize = 128;

impl LeaderTask {
    /// When the next round is due, unless housekeeping comes first.
    pub(super) fn timers_at(&self) -> Option<Instant> {
        let next_ms = self.timers.next_ms.filter(|_| self.serving)?;
        let wait = Duration::from_millis(next_ms.saturating_sub(self.now_ms()));
        let due_at = (wait <= HOUSEKEEPING_INTERVAL).then(|| match wait.is_zero() {
            true => self.last_housekeeping,
            false => Instant::now() + wait,
        })?;
        self.timers.not_before.max(Some(due_at))
    }

    /// Wakes the task that fires the ticks of keyed timers, if one is due. That task has no timer of its own.
    pub(super) fn report_due_ticks(&self) {
        let next = self
            .group
            .with_machine(|machine| machine.0.next_ticks().next());
        if next.is_some_and(|(due_ms, _)| Some(due_ms) <= self.clock.passed_time_of_day_ms()) {
            self.view.wakeups.ticks.notify_one();
        }
    }

    /// Starts a round, if the previous one is over. Each command waits for the turn of its tenant.
    pub(super) fn run_timers(&mut self, now: Instant) {
        let has_timers = self
            .group
            .with_machine(|machine| machine.0.next_timer(0).is_some());
        if !self.serving || !has_timers {
            self.timers.next_ms = None;
            return;
        }
        if self.timers.not_before.is_some_and(|at| now < at) {
            return;
        }
        // After an outage the machine's time of day is stale until the next entry sets it.
        let time = self.entry_time();
        let room = ROUND_QUEUES.min(self.free_places() / 2);
        let paused = self.paused_timers(time);
        let mut due = self.group.with_machine(|machine| {
            self.timers.next_ms = machine.0.next_timer(time.day_offset_ms);
            machine
                .0
                .due_timers(time.now_ms, time.day_offset_ms, room + paused.len())
        });
        due.ready.retain(|queue| !paused.contains(queue));
        for target in due.awaited_targets {
            self.fetch_for_timers(target);
        }
        let wanted = self
            .timers
            .commands_for(due.ready.len(), self.pacing.commit_time());
        let commands = wanted.min(self.free_places());
        self.timers.start(commands, now);
        self.timers.rest_after_scan(paused.len());
        for &queue in due.ready.iter().cycle().take(commands) {
            self.enqueue(own_call(self.own_command(queue, Operation::RunTimers)));
        }
    }
}

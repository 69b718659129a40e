//! Paces the commands that run the timers of queues.
//!
//! They are proposed in rounds, one command for each queue that is due. A round starts when the previous one is applied, so
//! a million messages that are due at once take turns with other commands. While commits are slow, a backlog gets several
//! commands in a round.

use std::time::Duration;

use tokio::time::Instant;

/// The pause after a round that left nothing due. It bounds the entries for timers that are due one after another.
const PAUSE: Duration = Duration::from_millis(25);
/// Many times as long as it takes to examine a paused queue.
const REST_PER_PAUSED_QUEUE: Duration = Duration::from_micros(20);
const REST_MAX: Duration = Duration::from_millis(250);
/// When a round whose commands were lost counts as over.
const ROUND_LIMIT: Duration = Duration::from_secs(1);
/// A backlog gets one command for each such part of a commit's duration. A command takes about 1 ms, so a round delays
/// other commands by a quarter of a commit.
/// The measured duration stays below 48 ms, so a backlog gets at most 11 commands that way.
const COMMAND_INTERVAL: Duration = Duration::from_millis(4);

/// See the module.
#[derive(Default)]
pub struct TimerRounds {
    /// The log time at which the machine next has timers due.
    pub next_ms: Option<u64>,
    /// The earliest start of the next round.
    pub not_before: Option<Instant>,
    outstanding: usize,
    has_more: bool,
}

impl TimerRounds {
    /// How many commands the next round has if so many queues are due.
    pub fn commands_for(&self, queues: usize, commit_time: Duration) -> usize {
        if queues == 0 || !self.has_more {
            return queues;
        }
        queues.max(commit_time.div_duration_f64(COMMAND_INTERVAL) as usize)
    }

    /// Starts a round of this many commands.
    pub fn start(&mut self, commands: usize, now: Instant) {
        (self.outstanding, self.has_more) = (commands, false);
        self.not_before = Some(now + if commands == 0 { PAUSE } else { ROUND_LIMIT });
    }

    /// Postpones the round after an empty one, because each round examines all paused queues again.
    pub fn rest_after_scan(&mut self, paused_queues: usize) {
        if self.outstanding == 0 {
            let queues = u32::try_from(paused_queues).unwrap_or(u32::MAX);
            let rest = REST_MAX.min(REST_PER_PAUSED_QUEUE * queues);
            self.not_before = self.not_before.map(|at| at + rest);
        }
    }

    /// Counts an applied command. A command that outlasts its round may be applied between rounds.
    pub fn applied(&mut self, has_more: bool, now: Instant) {
        if self.outstanding == 0 {
            return;
        }
        self.outstanding -= 1;
        self.has_more |= has_more;
        if self.outstanding == 0 {
            self.not_before = (!self.has_more).then_some(now + PAUSE);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_outside_a_round_does_not_postpone_the_next_round() {
        let now = Instant::now();
        let mut rounds = TimerRounds::default();
        rounds.start(1, now);
        rounds.applied(false, now);
        rounds.applied(false, now + PAUSE / 2);
        assert_eq!(rounds.not_before, Some(now + PAUSE));
    }

    #[test]
    fn only_a_backlog_with_slow_commits_gets_more_commands() {
        let now = Instant::now();
        let slow = Duration::from_millis(42);
        let mut rounds = TimerRounds::default();
        assert_eq!(rounds.commands_for(1, slow), 1);
        rounds.start(1, now);
        rounds.applied(true, now);
        assert_eq!(rounds.commands_for(1, Duration::from_millis(2)), 1);
        let commands = [0, 1, 20].map(|queues| rounds.commands_for(queues, slow));
        assert_eq!(commands, [0, 10, 20]);
    }
}

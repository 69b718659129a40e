//! Paces the commands that run the timers of queues.
//!
//! They are proposed in rounds, one command for each queue that is due. A round starts when the previous one is applied, so
//! a million messages that are due at once take turns with other commands.

use std::time::Duration;

use tokio::time::Instant;

/// The pause after a round that left nothing due. It bounds the entries for timers that are due one after another.
const PAUSE: Duration = Duration::from_millis(25);
/// When a round whose commands were lost counts as over.
const ROUND_LIMIT: Duration = Duration::from_secs(1);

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
    /// Starts a round of this many commands.
    pub fn start(&mut self, commands: usize, now: Instant) {
        (self.outstanding, self.has_more) = (commands, false);
        self.not_before = Some(now + if commands == 0 { PAUSE } else { ROUND_LIMIT });
    }

    /// Counts an applied command.
    pub fn applied(&mut self, has_more: bool, now: Instant) {
        self.outstanding = self.outstanding.saturating_sub(1);
        self.has_more |= has_more;
        if self.outstanding == 0 {
            self.not_before = (!self.has_more).then_some(now + PAUSE);
        }
    }
}

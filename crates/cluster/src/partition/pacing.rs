//! Decides when the waiting commands of a partition become an entry.
//!
//! An entry costs every replica about as much with one command as with dozens. So a small entry waits until it holds half
//! of the commands that are usually outstanding: one half is then replicated while the clients of the other are served.
//! Entries grow with the load, and a lone command waits for nothing.

use std::time::Duration;

use tokio::time::Instant;

/// Entries that may be in flight: the next one is gathered while the last ones reach their quorum.
const ENTRIES_IN_FLIGHT: usize = 4;

/// While commits are slow, one entry may be in flight for each such part of a commit's duration, up to a limit. With fast
/// commits, more entries would only wait for a processor, ahead of the commands of quiet tenants.
const ENTRY_INTERVAL: Duration = Duration::from_millis(4);
/// That limit. A new command waits behind all entries in flight, whatever its tenant's weight.
const ENTRIES_IN_FLIGHT_MAX: u32 = 12;

/// Entries in flight behind which a small one always waits. While one entry is being written and another waits for
/// the next write, a third would wait for that same write.
const ENTRIES_BEFORE_A_SMALL_ONE: usize = 2;

/// How long after the last entry was applied a busy partition waits for more commands. Timers round it up to the next
/// millisecond.
const DELAY: Duration = Duration::from_micros(500);

/// Outstanding commands from which a partition counts as busy. With fewer clients, the delay would too often run out.
const BUSY_COMMANDS: usize = 12;

/// The average is kept in such fractions of a command.
const SCALE: usize = 16;

/// What waits to be proposed.
#[derive(Clone, Copy)]
pub struct Backlog {
    pub commands: usize,
    /// Whether an entry of them would be far from its size limits.
    pub is_small: bool,
}

/// The entries in flight, and the recent load.
#[derive(Default)]
pub struct Pacing {
    entries: usize,
    commands: usize,
    /// The moving average of the commands that wait or are in flight when an entry completes, times [`SCALE`].
    outstanding: usize,
    /// Set from the completion of an entry until the next proposal, if the partition is busy.
    delay_until: Option<Instant>,
    /// How long a commit takes without load. It falls at once, and rises gradually.
    commit_time: Duration,
    /// When the oldest entry in flight was proposed, if it measures `commit_time`.
    measured_since: Option<Instant>,
}

impl Pacing {
    /// Measures the commit of the next entry, which must be small and have no entry ahead of it.
    pub fn measure_next(&mut self, now: Instant) {
        self.measured_since = Some(now);
    }

    /// Records an entry of so many commands.
    pub fn proposed(&mut self, commands: usize) {
        self.entries += 1;
        self.commands += commands;
        self.delay_until = None;
    }

    /// Records that such an entry was applied or has failed, while `waiting` commands wait.
    pub fn completed(&mut self, commands: usize, waiting: usize, now: Instant) {
        self.outstanding = (3 * self.outstanding + (self.commands + waiting) * SCALE) / 4;
        if let Some(since) = self.measured_since.take() {
            // With this limit, one stalled flush adds no entry.
            let sample = (now - since).min(ENTRY_INTERVAL * ENTRIES_IN_FLIGHT_MAX);
            self.commit_time = sample.min((self.commit_time * 3 + sample) / 4);
        }
        self.entries -= 1;
        self.commands -= commands;
        let is_busy = self.outstanding >= BUSY_COMMANDS * SCALE;
        self.delay_until = is_busy.then(|| now + DELAY);
    }

    /// Whether the backlog is to be proposed now.
    pub fn is_due(&self, backlog: Backlog, now: Instant) -> bool {
        if !backlog.is_small {
            return self.entries < ENTRIES_IN_FLIGHT
                || ENTRY_INTERVAL * (self.entries as u32) < self.commit_time;
        }
        if backlog.commands >= self.outstanding / (2 * SCALE) {
            return self.entries < ENTRIES_BEFORE_A_SMALL_ONE;
        }
        self.entries == 0 && self.delay_until.is_none_or(|until| now >= until)
    }

    /// How long a commit takes without load.
    pub fn commit_time(&self) -> Duration {
        self.commit_time
    }

    /// When a backlog that is not due becomes so, unless it waits for an entry to complete.
    pub fn deadline(&self) -> Option<Instant> {
        self.delay_until.filter(|_| self.entries == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn small(commands: usize) -> Backlog {
        Backlog {
            commands,
            is_small: true,
        }
    }

    /// After many entries of `commands`, each of which completed while as many were waiting.
    fn after_entries_of(commands: usize, now: Instant) -> Pacing {
        let mut pacing = Pacing::default();
        for _ in 0..40 {
            pacing.proposed(commands);
            pacing.completed(commands, commands, now);
        }
        pacing
    }

    #[test]
    fn a_lone_command_waits_for_nothing() {
        let now = Instant::now();
        let mut pacing = after_entries_of(1, now);
        assert!(pacing.is_due(small(1), now));
        pacing.proposed(1);
        assert!(pacing.is_due(small(1), now), "nor for another lone one");
    }

    #[test]
    fn few_clients_wait_only_for_an_entry_in_flight() {
        let now = Instant::now();
        let mut pacing = after_entries_of(4, now);
        assert!(pacing.is_due(small(1), now));
        pacing.proposed(1);
        assert!(!pacing.is_due(small(1), now));
        assert_eq!(pacing.deadline(), None);
        assert!(pacing.is_due(small(4), now));
    }

    #[test]
    fn a_busy_partition_waits_for_half_of_its_load_until_a_deadline() {
        let now = Instant::now();
        let pacing = after_entries_of(16, now);
        assert!(!pacing.is_due(small(14), now));
        assert!(pacing.is_due(small(16), now));
        assert_eq!(pacing.deadline(), Some(now + DELAY));
        assert!(pacing.is_due(small(1), now + DELAY));
    }

    #[test]
    fn the_delay_ends_soon_after_the_load() {
        let now = Instant::now();
        let mut pacing = after_entries_of(256, now);
        for _ in 0..14 {
            pacing.proposed(1);
            pacing.completed(1, 0, now);
        }
        assert!(pacing.is_due(small(1), now));
    }

    /// How many large entries may be in flight after measured commits of these durations.
    fn window_after(commits_ms: &[u64]) -> usize {
        let now = Instant::now();
        let mut pacing = Pacing::default();
        for commit_ms in commits_ms {
            pacing.measure_next(now);
            pacing.proposed(1);
            pacing.completed(1, 0, now + Duration::from_millis(*commit_ms));
        }
        let large = Backlog {
            commands: 1,
            is_small: false,
        };
        while pacing.is_due(large, now) {
            pacing.proposed(1);
        }
        pacing.entries
    }

    #[test]
    fn more_entries_overlap_only_while_commits_stay_slow() {
        assert_eq!(window_after(&[10; 20]), 4);
        assert_eq!(window_after(&[30; 20]), 8);
        assert_eq!(window_after(&[2_000; 20]), 12);
        assert_eq!(window_after(&[2, 2, 2_000]), 4);
        assert_eq!(window_after(&[60, 60, 60, 2]), 4);
    }

    #[test]
    fn large_entries_overlap_further_than_small_ones() {
        let now = Instant::now();
        let large = Backlog {
            commands: 1,
            is_small: false,
        };
        for (backlog, limit) in [(small(16), 2), (large, 4)] {
            let mut pacing = after_entries_of(16, now);
            for _ in 0..limit {
                assert!(pacing.is_due(backlog, now));
                pacing.proposed(backlog.commands);
            }
            assert!(!pacing.is_due(backlog, now));
        }
    }
}

//! Where log time resumes after an outage of the whole group.
//!
//! Only the wall clocks tell the length of an outage, and they are most often wrong just after a boot. A short outage counts
//! at once. A long one never counts in log time: at first it may be an error, and later the group has new messages, which
//! must not age by it.

use hikyaku_queue::{FormatLevel, HeldTime, STEP_MS_MAX, shortest_outage_ms};
use hikyaku_raft::DatedTime;

/// The longest outage that counts at once, in milliseconds.
pub const SHORT_OUTAGE_MS_MAX: u64 = 15 * 60 * 1_000;

/// What a group's log says about time.
#[derive(Clone, Copy)]
pub struct LoggedTime {
    /// The time of the last applied entry. Its time of day is 0 if the log has none.
    pub applied: DatedTime,
    /// What the leader held at that entry.
    pub held: HeldTime,
    /// The format level at which the next entry is written.
    pub level: FormatLevel,
    /// The term in which the next entry is written.
    pub term: u64,
}

/// What a new leader knows about an outage, besides the replicas' notes.
pub struct Outage {
    pub logged: LoggedTime,
    /// The median of the wall clocks now.
    pub wall_ms: u64,
    /// Whether a long outage is held. Otherwise it counts as the longest short one.
    pub is_held: bool,
}

impl Outage {
    /// The lower median of the notes, each advanced by what counts of the time since. `None` without notes.
    pub fn resumed_time(&self, notes: impl Iterator<Item = DatedTime>) -> Option<DatedTime> {
        let notes = notes.filter(|note| note.time_ms > 0);
        let mut notes: Vec<DatedTime> = notes.map(|note| self.replace_if_outdated(note)).collect();
        if notes
            .iter()
            .any(|note| (1..=SHORT_OUTAGE_MS_MAX).contains(&self.length_ms(*note)))
        {
            // The other replicas stopped long before the group did.
            notes.retain(|note| self.length_ms(*note) <= SHORT_OUTAGE_MS_MAX);
        }
        let mut times: Vec<DatedTime> = notes.into_iter().map(|note| self.advance(note)).collect();
        times.sort_by_key(|time| time.time_ms);
        times.get(times.len().checked_sub(1)? / 2).copied()
    }

    /// A note from before the time of day moved would show that move as an outage, so the last entry takes its place.
    fn replace_if_outdated(&self, note: DatedTime) -> DatedTime {
        let applied = self.logged.applied;
        let offsets = offset_of(note).zip(offset_of(applied));
        let has_moved_ahead = offsets.is_some_and(|(noted_ms, applied_ms)| noted_ms < applied_ms);
        if note.time_ms <= applied.time_ms && (has_moved_ahead || has_jumped(note, applied)) {
            applied
        } else {
            note
        }
    }

    /// How far the wall clocks are ahead of a note's time of day.
    fn ahead_ms(&self, note: DatedTime) -> i64 {
        self.wall_ms
            .cast_signed()
            .saturating_sub_unsigned(note.day_ms)
    }

    fn length_ms(&self, note: DatedTime) -> u64 {
        shortest_outage_ms(self.ahead_ms(note), self.logged.held.ahead_ms)
    }

    /// Whether the wall clocks were corrected since the log recorded a held outage. The time since a note then includes
    /// that earlier outage, by which the timers from the hold must not age.
    fn includes_held_outage(&self, note: DatedTime) -> bool {
        let held = self.logged.held;
        let ahead_ms_max = self.ahead_ms(note).saturating_add_unsigned(STEP_MS_MAX);
        let is_corrected = if held.ahead_ms < 0 {
            ahead_ms_max >= 0
        } else {
            ahead_ms_max < held.ahead_ms
        };
        held.has_outage && is_corrected
    }

    fn advance(&self, note: DatedTime) -> DatedTime {
        let length_ms = self.length_ms(note);
        if self.is_held && (length_ms > SHORT_OUTAGE_MS_MAX || self.includes_held_outage(note)) {
            return note;
        }
        let counted_ms = length_ms.min(SHORT_OUTAGE_MS_MAX);
        DatedTime {
            time_ms: note.time_ms.saturating_add(counted_ms),
            day_ms: note.day_ms.saturating_add(counted_ms),
        }
    }
}

/// The time of day minus log time; `None` if the time of day is not known.
pub fn offset_of(time: DatedTime) -> Option<i64> {
    (time.day_ms > 0).then(|| time.day_ms.cast_signed() - time.time_ms.cast_signed())
}

/// Whether the time of day has jumped against log time between two times of one group.
pub fn has_jumped(earlier: DatedTime, later: DatedTime) -> bool {
    let offsets = offset_of(earlier).zip(offset_of(later));
    offsets.is_some_and(|(earlier_ms, later_ms)| earlier_ms.abs_diff(later_ms) > STEP_MS_MAX)
}

//! The commands and queries of keyed timers, which hold schedules and scheduled rules.
//!
//! A timer's definition is a body in the log, which the state machine never reads: its leader computes the ticks, because
//! releases differ in their time zone rules. All times are wall-clock times, in ms since the epoch.

use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, variants};
use crate::held_time::STEP_MS_MAX;
use crate::ids::Name;

/// The scheduled times of the ticks that only remove their timer. They require [`crate::Feature::TimerEndings`].
const REMOVAL_MS: u64 = u64::MAX - 1;
const TOMBSTONE_MS: u64 = u64::MAX;

/// Stands for the next tick of a timer that had none, until the leader has computed it: the end of the year 9999.
pub(crate) const UNKNOWN_TICK_MS: u64 = 253_402_214_400_000;

/// The largest error of the clocks that a [`Tick::correction`] holds, in ms: about 1,000 years.
const CLOCK_ERROR_MS_MAX: u64 = 1 << 45;

/// A [`Tick::correction`] is scheduled at this time plus the error of the clocks.
const CORRECTION_MS: u64 = UNKNOWN_TICK_MS - CLOCK_ERROR_MS_MAX - 1;

/// After a shorter step back, keyed timers wait for the time of their next tick, so that none fires twice. In ms.
pub(crate) const TICK_WAIT_MS_MAX: u64 = 15 * 60 * 1_000;

/// Joins `is_enabled` in a timer's encoding if the number of skipped ticks follows.
const HAS_SKIPPED: u8 = 2;

/// A keyed timer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timer {
    /// Unique in its slice.
    pub key: Arc<str>,
    /// The name under which the log has its definition. Every put changes it.
    pub version: Name,
    /// What it counts towards stored bytes.
    pub size_bytes: u32,
    /// A disabled timer is due only for a [`Tick::removal`].
    pub is_enabled: bool,
    /// `None` once it has finished.
    pub next: Option<Tick>,
    /// The scheduled time of the last tick that fired, under any version. No tick up to this one fires again.
    pub last_tick_ms: Option<u64>,
    /// How many ticks were too late to fire, under any version.
    pub skipped: u32,
}

/// One occurrence of a timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tick {
    /// The scheduled time, which identifies it.
    pub at_ms: u64,
    /// When it fires: later than scheduled in a flexible window, or after a postponement. Earlier after a step back of the wall
    /// clocks, which asks the leader for an [`AfterTick::Reschedule`].
    pub due_ms: u64,
}

/// Creates or replaces timers; each succeeds or fails alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutTimers {
    /// Each has one body, its definition.
    pub timers: Vec<PutTimer>,
    /// The slice accepts no new key while it has this many timers.
    pub timers_max: Option<u64>,
}

/// One timer of a [`PutTimers`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutTimer {
    /// See [`Timer::key`].
    pub key: String,
    /// What it requires of the existing timer.
    pub condition: TimerCondition,
    /// See [`Timer::size_bytes`].
    pub size_bytes: u32,
    /// See [`Timer::is_enabled`].
    pub is_enabled: bool,
    /// Its first tick.
    pub next: Option<Tick>,
    /// For a restore. A replaced timer keeps its own if that is later.
    pub last_tick_ms: Option<u64>,
}

/// What shows whether a timer of a backup has its ticks from wrong clocks.
#[derive(Debug, Clone, Copy)]
pub struct RestoredTimes {
    /// The date of its definition.
    pub written_ms: u64,
    /// The length of the outage that its partition held from that writing until the backup, or 0.
    pub held_outage_ms: u64,
    /// The effective time of the partition that restores it.
    pub now_ms: u64,
    /// The wall clock of the restoring node. A date is in the future only if it is ahead of this and of `now_ms`.
    pub wall_ms: u64,
}

/// The precondition of a put or delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimerCondition {
    /// None.
    Any,
    /// No timer has the key.
    Absent,
    /// A timer has the key.
    Present,
    /// The timer has this version.
    Version(Name),
    /// No timer has the key, or only a tombstone. It requires [`crate::Feature::TimerEndings`].
    Vacant,
}

/// Why a timer was not put or deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TimerError {
    /// The key is taken.
    #[error("the timer already exists")]
    Exists,
    /// No timer has the key.
    #[error("the timer does not exist")]
    NotFound,
    /// The timer has another version.
    #[error("the timer was changed concurrently")]
    Changed,
    /// See [`PutTimers::timers_max`].
    #[error("too many timers")]
    TooMany,
}

/// Makes an event depend on a tick being due, and advances its timer in the same step, so that the tick fires once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TickGuard {
    /// The timer.
    pub key: String,
    /// The version from which the event was made.
    pub version: Name,
    /// The scheduled time of its next tick.
    pub tick_ms: u64,
    /// What happens to the timer if the guard holds.
    pub then: AfterTick,
}

/// See [`TickGuard::then`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterTick {
    /// It fires and stays.
    Advance {
        /// Becomes [`Timer::last_tick_ms`]: the guard's tick, or the latest of several that were collapsed.
        fired_ms: u64,
        /// See [`Timer::next`].
        next: Option<Tick>,
    },
    /// The same after skipped ticks. It requires [`crate::Feature::TimerEndings`].
    CatchUp {
        /// Becomes [`Timer::last_tick_ms`].
        fired_ms: u64,
        /// See [`Timer::next`].
        next: Option<Tick>,
        /// Is added to [`Timer::skipped`].
        skipped: u32,
    },
    /// It fires, and leaves a tombstone without a definition. It requires [`crate::Feature::TimerEndings`].
    Bury {
        /// When the tombstone is due for removal.
        until_ms: u64,
        /// See [`Timer::digest`].
        digest: u64,
    },
    /// It fires, unless its tick is a removal, and is deleted.
    Delete,
    /// It does not fire, and keeps its tick.
    Postpone {
        /// See [`Tick::due_ms`].
        due_ms: u64,
    },
    /// It does not fire, and gets another tick or none.
    Reschedule {
        /// See [`Timer::next`].
        next: Option<Tick>,
    },
}

/// Selects timers of a slice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TimerQuery {
    /// The one with this key.
    Key(String),
    /// A page, by key. It also ends after 4 MiB of definitions.
    Page {
        /// What the keys start with.
        prefix: String,
        /// The last key of the previous page.
        after: Option<String>,
        /// Only enabled or only disabled ones.
        is_enabled: Option<bool>,
        /// The most timers.
        max: u32,
    },
}

/// The result of a [`TimerQuery`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TimerPage {
    /// By key.
    pub timers: Vec<Timer>,
    /// Whether more match.
    pub has_more: bool,
    /// How many timers the slice has, whatever the query.
    pub total: u64,
    /// The effective time of the read, which the leader fills in; 0 from the state machine.
    pub day_ms: u64,
}

impl Timer {
    /// The scheduled time of the tick that it will fire next.
    pub fn next_tick_ms(&self) -> Option<u64> {
        let next = self
            .next
            .filter(|tick| self.is_enabled && !tick.is_removal());
        next.map(|tick| tick.at_ms)
    }

    /// Whether it has been completed and deleted, and only its key finds it until its removal is due.
    pub fn is_tombstone(&self) -> bool {
        self.next.is_some_and(Tick::is_tombstone)
    }

    /// What a tombstone keeps of its definition, in the place of its last tick.
    pub fn digest(&self) -> Option<u64> {
        self.last_tick_ms.filter(|_| self.is_tombstone())
    }
}

impl PutTimer {
    /// Forgets a last tick in the future, and returns the time from which the ticks of a restored timer must be computed again.
    ///
    /// `None` unless clocks that were ahead have written or fired the timer. Its original partition computes the ticks
    /// again when those clocks are corrected, but a backup can precede that.
    pub fn restored_start_ms(&mut self, times: RestoredTimes) -> Option<u64> {
        let now_ms = times.now_ms;
        let latest_ms = now_ms.max(times.wall_ms);
        let future_tick = self
            .last_tick_ms
            .take_if(|tick_ms| *tick_ms > latest_ms.saturating_add(TICK_WAIT_MS_MAX));
        if !self.is_enabled {
            return None;
        }
        // Releases before 0.28.0 saved a correction as never due.
        let corrected_ms = self.next.and_then(|tick| {
            let due_ms = tick.due_ms.min(now_ms);
            Tick { due_ms, ..tick }.corrected_start_ms(times.written_ms)
        });
        if corrected_ms.is_some() {
            return corrected_ms;
        }
        // A future date outlasts the correction of the ticks, so a tick that has come is right despite that date.
        let future_ms = latest_ms.saturating_add(STEP_MS_MAX);
        let has_come = self.next.is_some_and(|tick| tick.at_ms <= future_ms);
        if times.written_ms > future_ms && !has_come {
            return Some(
                times
                    .written_ms
                    .saturating_sub(times.held_outage_ms)
                    .min(now_ms),
            );
        }
        let is_unknown = self.next.is_some_and(|tick| tick.at_ms == UNKNOWN_TICK_MS);
        (future_tick.is_some() || is_unknown).then_some(now_ms)
    }
}

impl AfterTick {
    /// Whether it requires [`crate::Feature::TimerEndings`].
    pub(crate) fn has_ending(self) -> bool {
        match self {
            Self::CatchUp { .. } | Self::Bury { .. } => true,
            Self::Advance { next, .. } | Self::Reschedule { next } => {
                next.is_some_and(Tick::is_removal)
            }
            Self::Delete | Self::Postpone { .. } => false,
        }
    }
}

impl Tick {
    /// One that has the leader compute the first tick again, because the timer was put by clocks that were `error_ms` ahead.
    pub(crate) fn correction(due_ms: u64, error_ms: u64) -> Self {
        Self {
            at_ms: CORRECTION_MS + error_ms.min(CLOCK_ERROR_MS_MAX),
            due_ms,
        }
    }

    /// `None` unless this is a correction.
    fn clock_error_ms(self) -> Option<u64> {
        self.at_ms
            .checked_sub(CORRECTION_MS)
            .filter(|error_ms| *error_ms <= CLOCK_ERROR_MS_MAX)
    }

    /// The tick that this correction gives to an enabled timer. A tick that is about to fire stays.
    pub(crate) fn applied_to(self, next: Option<Self>) -> Self {
        let Some(next) = next else {
            return self;
        };
        if let Some((first_ms, second_ms)) = next.clock_error_ms().zip(self.clock_error_ms()) {
            return Self::correction(next.due_ms.min(self.due_ms), first_ms + second_ms);
        }
        if next.at_ms <= self.due_ms.saturating_add(STEP_MS_MAX) || next.is_tombstone() {
            next
        } else {
            self
        }
    }

    /// If this is a correction, the time from which a definition with the date `written_ms` has ticks.
    pub fn corrected_start_ms(self, written_ms: u64) -> Option<u64> {
        let error_ms = self.clock_error_ms()?;
        if written_ms <= self.due_ms.saturating_add(STEP_MS_MAX) {
            // The date was right, so no earlier tick is missing.
            return Some(self.due_ms.max(written_ms));
        }
        Some(written_ms.saturating_sub(error_ms).min(self.due_ms))
    }

    /// One that removes its timer, even a disabled one.
    pub const fn removal(due_ms: u64) -> Self {
        Self {
            at_ms: REMOVAL_MS,
            due_ms,
        }
    }

    /// The same for a timer that counts as deleted already.
    pub(crate) const fn tombstone(due_ms: u64) -> Self {
        Self {
            at_ms: TOMBSTONE_MS,
            due_ms,
        }
    }

    /// Whether it is one of those two.
    pub const fn is_removal(self) -> bool {
        self.at_ms >= REMOVAL_MS
    }

    pub(crate) const fn is_tombstone(self) -> bool {
        self.at_ms == TOMBSTONE_MS
    }

    /// A tick that is due at its scheduled time.
    pub const fn at(at_ms: u64) -> Self {
        Self {
            at_ms,
            due_ms: at_ms,
        }
    }
}

impl TimerCondition {
    /// Checks it against the version of the existing timer.
    pub(crate) fn check(self, existing: Option<Name>) -> Result<(), TimerError> {
        match (self, existing) {
            (Self::Absent | Self::Vacant, Some(_)) => Err(TimerError::Exists),
            (Self::Present | Self::Version(_), None) => Err(TimerError::NotFound),
            (Self::Version(expected), Some(found)) if expected != found => Err(TimerError::Changed),
            _ => Ok(()),
        }
    }
}

impl Coded for Timer {
    fn write(&self, writer: &mut Writer) {
        self.key.write(writer);
        (self.version, self.size_bytes).write(writer);
        writer.byte(u8::from(self.is_enabled) | if self.skipped > 0 { HAS_SKIPPED } else { 0 });
        (self.next, self.last_tick_ms).write(writer);
        if self.skipped > 0 {
            self.skipped.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        let key = Coded::read(reader, what)?;
        let (version, size_bytes) = Coded::read(reader, what)?;
        let flags = reader.byte(what)?;
        let (next, last_tick_ms) = Coded::read(reader, what)?;
        let skipped = match flags & !1 {
            0 => 0,
            HAS_SKIPPED => Some(u32::read(reader, what)?)
                .filter(|skipped| *skipped > 0)
                .ok_or(DecodeError::Impossible(what))?,
            _ => return Err(DecodeError::UnknownTag(what, flags)),
        };
        Ok(Self {
            key,
            version,
            size_bytes,
            is_enabled: flags & 1 == 1,
            next,
            last_tick_ms,
            skipped,
        })
    }
}

fields! { Tick { at_ms, due_ms } }
fields! { PutTimers { timers, timers_max } }
fields! { PutTimer { key, condition, size_bytes, is_enabled, next, last_tick_ms } }
fields! { TickGuard { key, version, tick_ms, then } }
fields! { TimerPage { timers, has_more, total, day_ms } }

variants!(TimerCondition { 1 => Any, 2 => Absent, 3 => Present, 4 => Version(version), 5 => Vacant, });
variants!(TimerError { 1 => Exists, 2 => NotFound, 3 => Changed, 4 => TooMany, });
variants!(AfterTick { 1 => Advance { fired_ms, next }, 2 => Delete, 3 => Postpone { due_ms }, 4 => Reschedule { next }, 5 => CatchUp { fired_ms, next, skipped }, 6 => Bury { until_ms, digest }, });
variants!(TimerQuery { 1 => Key(key), 2 => Page { prefix, after, is_enabled, max }, });

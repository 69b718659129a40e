//! The times and the format level that the next entry carries.

use hikyaku_queue::{Feature, FormatLevel, HeldTime, STEP_MS_MAX};
use hikyaku_raft::DatedTime;

use super::LeaderTask;
use crate::clock::{DAY_TOLERANCE_MS, LoggedTime};
use crate::partition::batch::EntryTime;

/// What the applied entries have set.
struct Logged {
    offset_ms: i64,
    level: FormatLevel,
    held: HeldTime,
}

impl LeaderTask {
    /// Takes over log time.
    pub(super) fn lead_clock(&self) {
        let time_ms = self.group.with_machine(|machine| machine.0.now());
        let logged = self.logged();
        let mut applied = DatedTime { time_ms, day_ms: 0 };
        if logged.level.supports(Feature::WallClockTime) {
            applied.day_ms = time_ms.saturating_add_signed(logged.offset_ms);
        }
        self.clock.lead(LoggedTime {
            applied,
            held: logged.held,
            level: logged.level.max(self.view.catalogue.formats()),
            term: self.term,
        });
    }

    /// Log time and time of day now. Messages keep the machine's difference between the two until it is too
    /// far from the wall clocks.
    pub(super) fn entry_time(&self) -> EntryTime {
        let now_ms = self.now_ms();
        let Logged {
            offset_ms: known_ms,
            level: logged,
            held,
        } = self.logged();
        let day = self.clock.day_reading();
        let wanted_ms = day.offset_ms;
        let is_far = known_ms.abs_diff(wanted_ms) > DAY_TOLERANCE_MS;
        let level = self.view.catalogue.formats().min(FormatLevel::LATEST);
        if logged > level {
            // The catalogue lags, or the metadata was recovered from a replica that missed the raise.
            self.view.catalogue.formats_raised(logged.0);
        }
        let is_dated = logged.supports(Feature::WallClockTime);
        let raises = level > logged && level.supports(Feature::PartitionLevel);
        let is_step = known_ms.abs_diff(wanted_ms) > STEP_MS_MAX && self.clock.has_stepped();
        let entry_level = level.max(logged);
        let sets_held = day.differs_from(held) && entry_level.supports(Feature::HeldOutages);
        EntryTime {
            now_ms,
            day_offset_ms: if is_far { wanted_ms } else { known_ms },
            day_margin_ms: day.margin_ms,
            sets_day: (is_far || !is_dated) && level.supports(Feature::WallClockTime),
            sets_level: raises.then_some(level),
            step_at_level: Some(entry_level)
                .filter(|level| is_step && level.supports(Feature::ClockSteps)),
            sets_held: sets_held.then_some((day.held, entry_level)),
        }
    }

    /// Whether the time of day or the wall clocks have jumped since the last entry. Timers follow only with the next one, and later it
    /// would be unknown whether an outage or a step was the cause.
    pub(super) fn has_unlogged_jump(&self) -> bool {
        let logged = self.logged();
        let next = self.entry_time();
        let has_jumped = logged.offset_ms.abs_diff(next.day_offset_ms) > STEP_MS_MAX;
        next.sets_held.is_some() || (has_jumped && logged.level.supports(Feature::ClockSteps))
    }

    /// Whether a partition that is in use has yet to log how outages are held. After a restart, its leader may serve
    /// before the catalogue knows the format level.
    pub(super) fn has_unlogged_level(&self) -> bool {
        let logged = self.logged().level;
        let is_missing =
            |feature| !logged.supports(feature) && self.view.catalogue.formats().supports(feature);
        logged.supports(Feature::WallClockTime)
            && (is_missing(Feature::HeldOutages) || is_missing(Feature::EffectiveTime))
    }

    fn logged(&self) -> Logged {
        self.group.with_machine(|machine| Logged {
            offset_ms: machine.0.day_offset_ms(u64::MAX),
            level: machine.0.format_level(),
            held: machine.0.held_time(),
        })
    }
}

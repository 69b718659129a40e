//! The times and the format level that the next entry carries.

use hikyaku_queue::{Feature, FormatLevel, STEP_MS_MAX};
use hikyaku_raft::DatedTime;

use super::LeaderTask;
use crate::clock::DAY_TOLERANCE_MS;
use crate::partition::batch::EntryTime;

impl LeaderTask {
    /// Takes over log time. The volume's note may be missing or old, so a last entry with a time of day dates an outage too.
    pub(super) fn lead_clock(&self) {
        let time_ms = self.group.with_machine(|machine| machine.0.now());
        let (offset_ms, logged) = self.logged_offset_and_level();
        if logged.supports(Feature::WallClockTime) {
            let day_ms = time_ms.saturating_add_signed(offset_ms);
            self.clock.remember(DatedTime { time_ms, day_ms });
        }
        self.clock.lead(time_ms);
    }

    /// Log time and time of day now. Messages keep the machine's difference between the two until it is too
    /// far from the wall clocks.
    pub(super) fn entry_time(&self) -> EntryTime {
        let now_ms = self.now_ms();
        let (known_ms, logged) = self.logged_offset_and_level();
        let (wanted_ms, day_margin_ms) = self.clock.day_offset_and_margin_ms();
        let is_far = known_ms.abs_diff(wanted_ms) > DAY_TOLERANCE_MS;
        let level = self.view.catalogue.formats().min(FormatLevel::LATEST);
        if logged > level {
            // The catalogue lags, or the metadata was recovered from a replica that missed the raise.
            self.view.catalogue.formats_raised(logged.0);
        }
        let is_dated = logged.supports(Feature::WallClockTime);
        let raises = level > logged && level.supports(Feature::PartitionLevel);
        let is_step = known_ms.abs_diff(wanted_ms) > STEP_MS_MAX && self.clock.has_stepped();
        EntryTime {
            now_ms,
            day_offset_ms: if is_far { wanted_ms } else { known_ms },
            day_margin_ms,
            sets_day: (is_far || !is_dated) && level.supports(Feature::WallClockTime),
            sets_level: raises.then_some(level),
            step_at_level: Some(level.max(logged))
                .filter(|level| is_step && level.supports(Feature::ClockSteps)),
        }
    }

    /// Whether the time of day has jumped since the last entry. Timers follow only with the next one, and later it
    /// would be unknown whether an outage or a step was the cause.
    pub(super) fn has_unlogged_jump(&self) -> bool {
        let (known_ms, logged) = self.logged_offset_and_level();
        logged.supports(Feature::ClockSteps)
            && known_ms.abs_diff(self.clock.day_offset_ms()) > STEP_MS_MAX
    }

    fn logged_offset_and_level(&self) -> (i64, FormatLevel) {
        self.group
            .with_machine(|machine| (machine.0.day_offset_ms(u64::MAX), machine.0.format_level()))
    }
}

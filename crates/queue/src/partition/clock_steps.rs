//! Changes the time of day. During an outage time has passed, so what is due happens. In a step of the wall clocks none
//! has, so long delays and histories keep the time that they have left.

use super::Partition;
use crate::format::Feature;
use crate::ids::QueueId;

/// A smaller change of the time of day is no step, in ms. It arises when a clock is first synchronized, or a virtual machine
/// was paused.
pub const STEP_MS_MAX: u64 = 30_000;

/// After a shorter step back, keyed timers wait for the time of their next tick, so that none fires twice. In ms.
const TICK_WAIT_MS_MAX: u64 = 15 * 60 * 1_000;

impl Partition {
    pub(super) fn set_time_of_day(&mut self, offset_ms: i64, is_step: bool) {
        let before_ms = self.time_of_day.offset_at(self.applied.now);
        let change_ms = offset_ms.saturating_sub(before_ms);
        let behind_ms = self.net_step_ms.unwrap_or(0).min(0).saturating_neg();
        // An outage neither sets the time back, nor is it what undoes the steps back so far.
        let step_ms = if is_step || change_ms < 0 {
            change_ms
        } else if change_ms.saturating_add_unsigned(STEP_MS_MAX) >= behind_ms {
            change_ms.min(behind_ms)
        } else {
            0
        };
        self.time_of_day.set(self.applied.now, offset_ms);
        if step_ms.unsigned_abs() > STEP_MS_MAX && self.format_level().supports(Feature::ClockSteps)
        {
            self.follow_step(step_ms);
        }
    }

    /// It visits every scheduled message, range of a history and keyed timer.
    fn follow_step(&mut self, step_ms: i64) {
        self.net_step_ms = Some(self.net_step_ms.unwrap_or(0).saturating_add(step_ms));
        let day_ms = self.moment().day_ms;
        let rewinds_ticks = step_ms < 0 && step_ms.unsigned_abs() > TICK_WAIT_MS_MAX;
        let queues: Vec<QueueId> = self.slices.keys().copied().collect();
        for queue in queues {
            let hosted = self
                .slices
                .get_mut(&queue)
                .filter(|hosted| hosted.slice.option_state.is_some());
            let Some(state) = hosted.and_then(|hosted| hosted.slice.option_state.as_mut()) else {
                continue;
            };
            state.scheduled.follow_step(step_ms);
            state.history.follow_step(step_ms);
            if rewinds_ticks {
                state.timers.rewind(day_ms);
            }
            self.reindex(queue);
        }
    }
}

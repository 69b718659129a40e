//! Changes the time of day. During an outage time has passed, so what is due happens. In a step of the wall clocks none
//! has, so long delays and histories keep the time that they have left.
//!
//! A leader accepts a long outage only after it has served for a while. For the messages that were sent meanwhile, the
//! change is a step.

use super::Partition;
use crate::format::Feature;
use crate::held_time::{ClockCorrection, HeldOutage, HeldTime, STEP_MS_MAX, shortest_outage_ms};
use crate::ids::QueueId;
use crate::slice::option_state::OptionState;
use crate::timer::{TICK_WAIT_MS_MAX, Tick};

/// How long after a correction a put can still carry a tick from the wrong clocks, in ms. It exceeds the deadlines of a read and a put.
const LATE_PUT_MS_MAX: u64 = 120_000;

impl Partition {
    /// What the leader held at the last entry.
    pub fn held_time(&self) -> HeldTime {
        self.held_time
    }

    /// `None` unless the effective time is ahead of the time of day.
    pub fn held_outage(&self) -> Option<HeldOutage> {
        let first_index = self.resumed_at_index?;
        let length_ms = self.held_time.outage_ms();
        let is_held = length_ms > 0 && self.format_level().supports(Feature::EffectiveTime);
        is_held.then_some(HeldOutage {
            first_index,
            length_ms,
        })
    }

    /// `previous_day_ms` is the time of day before this entry has changed it.
    pub(super) fn set_held_time(&mut self, held: HeldTime, previous_day_ms: u64) {
        if let Some(outage) = self.held_outage() {
            let effective_ms = self.moment().day_ms.saturating_add(held.outage_ms());
            let error_ms = previous_day_ms
                .saturating_add(outage.length_ms)
                .saturating_sub(effective_ms);
            let is_corrected = error_ms > STEP_MS_MAX;
            if is_corrected {
                self.last_correction = Some(ClockCorrection {
                    logged_at: self.applied.now,
                    error_ms,
                });
            }
            if is_corrected || held.outage_ms() == 0 {
                let correction = Tick::correction(effective_ms, error_ms);
                self.change_option_states(|state| {
                    state.timers.correct(outage.first_index, correction);
                });
            }
        }
        let index = self.resumed_at_index.unwrap_or(self.applied.index);
        self.resumed_at_index = held.has_outage.then_some(index);
        self.held_time = held;
    }

    /// The last correction, while a write that began with the wrong clocks can still arrive.
    fn recent_correction(&self) -> Option<ClockCorrection> {
        self.last_correction
            .filter(|last| self.applied.now.saturating_sub(last.logged_at) <= LATE_PUT_MS_MAX)
    }

    /// The real time of a date that wrong clocks have written just before their correction.
    ///
    /// `None` if no recent correction explains the date. A later step back leaves future dates of its own, so the result is then `None` too.
    pub fn date_before_correction(&self, date_ms: u64) -> Option<u64> {
        let last = self.recent_correction()?;
        let offset_ms = self.time_of_day.offset_at(last.logged_at);
        let change_ms = self
            .time_of_day
            .offset_at(self.applied.now)
            .saturating_sub(offset_ms);
        if change_ms < -STEP_MS_MAX.cast_signed() {
            return None;
        }
        let corrected_at_ms = last.logged_at.saturating_add_signed(offset_ms);
        let real_ms = date_ms.saturating_sub(last.error_ms);
        (real_ms <= corrected_at_ms.saturating_add(STEP_MS_MAX)).then_some(real_ms)
    }

    /// The correction for a timer that is put now, if its tick may have been computed before the clocks were corrected.
    pub(super) fn late_correction(&self) -> Option<Tick> {
        let last = self.recent_correction()?;
        let effective_ms = self
            .moment()
            .day_ms
            .saturating_add(self.held_time.outage_ms());
        Some(Tick::correction(effective_ms, last.error_ms))
    }

    pub(super) fn set_time_of_day(&mut self, offset_ms: i64, is_step: bool) {
        let before_ms = self.time_of_day.offset_at(self.applied.now);
        let change_ms = offset_ms.saturating_sub(before_ms);
        let outage_ms = if is_step && !self.held_time.has_outage {
            0
        } else {
            self.outage_within(change_ms)
        };
        let step_ms = change_ms.saturating_sub(outage_ms);
        self.time_of_day.set(self.applied.now, offset_ms);
        if step_ms.unsigned_abs() > STEP_MS_MAX && self.format_level().supports(Feature::ClockSteps)
        {
            self.follow_step(step_ms);
        }
        if let Some(first_index) = self.resumed_at_index.filter(|_| outage_ms > 0) {
            // Replays must learn that the stamps of a history can differ from the times in its bodies.
            self.net_step_ms.get_or_insert(0);
            self.change_option_states(|state| {
                state.scheduled.follow_step(outage_ms, first_index);
                state.history.follow_step(outage_ms, first_index);
            });
        }
    }

    /// The part of a change after a restart in which time has passed. It is never negative.
    fn outage_within(&self, change_ms: i64) -> i64 {
        let outage_ms = shortest_outage_ms(change_ms, self.held_time.step_ms).cast_signed();
        let behind_ms = self.net_step_ms.unwrap_or(0).min(0).saturating_neg();
        // What undoes the accepted steps back is their correction.
        shortest_outage_ms(outage_ms, behind_ms).cast_signed()
    }

    /// It visits every scheduled message, range of a history and keyed timer.
    fn follow_step(&mut self, step_ms: i64) {
        self.net_step_ms = Some(self.net_step_ms.unwrap_or(0).saturating_add(step_ms));
        let day_ms = self.moment().day_ms;
        let rewinds_ticks = step_ms < 0 && step_ms.unsigned_abs() > TICK_WAIT_MS_MAX;
        self.change_option_states(|state| {
            state.scheduled.follow_step(step_ms, 0);
            state.history.follow_step(step_ms, 0);
            if rewinds_ticks {
                state.timers.rewind(day_ms);
            }
        });
    }

    fn change_option_states(&mut self, change: impl Fn(&mut OptionState)) {
        let queues: Vec<QueueId> = self.slices.keys().copied().collect();
        for queue in queues {
            let hosted = self
                .slices
                .get_mut(&queue)
                .filter(|hosted| hosted.slice.option_state.is_some());
            let Some(state) = hosted.and_then(|hosted| hosted.slice.option_state.as_mut()) else {
                continue;
            };
            change(state);
            self.reindex(queue);
        }
    }
}

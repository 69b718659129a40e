//! The difference between the time of day and log time, and how a leader moves it when the wall clocks move.
//!
//! Deleting a history, ending a long delay and firing a tick cannot be undone. So a large step of the wall clocks is held
//! for a while, in which the time of day goes on with log time: a bad time source is usually corrected sooner.

use std::time::Duration;

use hikyaku_queue::STEP_MS_MAX;

/// How far the time of day may be from the wall clocks before it is set again, in milliseconds. The clocks of
/// other nodes are read over the network, and that late.
pub const DAY_TOLERANCE_MS: u64 = 250;

/// How long a step of more than [`STEP_MS_MAX`] has to last before it is accepted.
pub const STEP_HOLD: Duration = Duration::from_secs(600);

/// What the wall clocks of a group's replicas show, as differences from log time in milliseconds.
#[derive(Clone, Copy)]
pub struct WallClocks {
    pub median_ms: i64,
    /// The earliest and the latest median that the clocks of the missing voters could lead to.
    pub earliest_ms: i64,
    pub latest_ms: i64,
}

/// Why a leader's time of day may be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeDoubt {
    /// The wall clocks have moved this far ahead of the time of day, or behind it.
    HeldStep { by_ms: i64, accepted_in: Duration },
    /// No majority of the wall clocks has agreed since the whole group was stopped. They are this far apart.
    NoMajority { spread_ms: u64 },
}

#[derive(Default)]
pub struct DayOffset {
    offset_ms: Option<i64>,
    /// Whether a majority of the wall clocks has agreed with the offset. Until then it follows their median.
    is_confirmed: bool,
    /// The offset of a step that is held, and the elapsed time at which it was first seen.
    step: Option<(i64, Duration)>,
    /// Whether a step was accepted since this process started.
    has_stepped: bool,
}

impl DayOffset {
    pub fn current_ms(&self) -> Option<i64> {
        self.offset_ms
    }

    pub fn confirmed_ms(&self) -> Option<i64> {
        self.offset_ms.filter(|_| self.is_confirmed)
    }

    pub fn has_stepped(&self) -> bool {
        self.has_stepped
    }

    /// Takes an offset that a leader or an operator has confirmed.
    pub fn confirm(&mut self, offset_ms: i64) {
        self.set(offset_ms);
        (self.is_confirmed, self.step) = (true, None);
    }

    fn set(&mut self, offset_ms: i64) {
        let confirmed = self.confirmed_ms();
        self.has_stepped |=
            confirmed.is_some_and(|before_ms| before_ms.abs_diff(offset_ms) > STEP_MS_MAX);
        self.offset_ms = Some(offset_ms);
    }

    /// Returns the offset of a leader that reads these clocks at the elapsed time `now`.
    pub fn follow(&mut self, clocks: WallClocks, now: Duration) -> i64 {
        let median_ms = clocks.median_ms;
        let earlier_step = self.step.take();
        let offset_ms = match self.offset_ms {
            Some(held_ms) if held_ms.abs_diff(median_ms) <= DAY_TOLERANCE_MS => held_ms,
            Some(held_ms) if self.is_confirmed && held_ms.abs_diff(median_ms) > STEP_MS_MAX => {
                let (step_ms, since) = earlier_step
                    .filter(|(step_ms, _)| step_ms.abs_diff(median_ms) <= STEP_MS_MAX)
                    .unwrap_or((median_ms, now));
                self.step = (now < since + STEP_HOLD).then_some((step_ms, since));
                self.step.map_or(median_ms, |_| held_ms)
            }
            Some(_) | None => median_ms,
        };
        self.set(offset_ms);
        self.is_confirmed |= clocks.latest_ms.abs_diff(clocks.earliest_ms) <= STEP_MS_MAX;
        offset_ms
    }

    /// The doubt that remains after [`Self::follow`] with the same arguments.
    pub fn doubt(&self, clocks: WallClocks, now: Duration) -> Option<TimeDoubt> {
        if !self.is_confirmed {
            let spread_ms = clocks.latest_ms.abs_diff(clocks.earliest_ms);
            return Some(TimeDoubt::NoMajority { spread_ms });
        }
        let (step_ms, since) = self.step?;
        Some(TimeDoubt::HeldStep {
            by_ms: step_ms.saturating_sub(self.offset_ms?),
            accepted_in: (since + STEP_HOLD).saturating_sub(now),
        })
    }
}

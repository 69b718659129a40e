//! The difference between the time of day and log time, and how a leader moves it when the wall clocks move.
//!
//! Deleting a history, ending a long delay and firing a tick cannot be undone. So a large step of the wall clocks is held
//! for a while, in which the time of day goes on with log time: a bad time source is usually corrected sooner.
//! Wall clocks that show a long outage, or a time before the outage, are held in the same way.

use std::time::Duration;

use hikyaku_queue::{HeldTime, STEP_MS_MAX, shortest_outage_ms};

use super::outage::SHORT_OUTAGE_MS_MAX;

/// How far the time of day may be from the wall clocks before it is set again, in milliseconds. The clocks of
/// other nodes are read over the network, and that late.
pub const DAY_TOLERANCE_MS: u64 = 250;

/// How long a step of more than [`STEP_MS_MAX`] has to last before it is accepted.
pub const STEP_HOLD: Duration = Duration::from_secs(600);

/// What the wall clocks of a group's replicas show, as differences from log time in milliseconds.
#[derive(Clone, Copy)]
pub struct WallClocks {
    pub median_ms: i64,
    /// How much later the median may be, because responses were late.
    pub unseen_ms: u64,
    /// The earliest and the latest median that the clocks of the missing voters could lead to.
    pub earliest_ms: i64,
    pub latest_ms: i64,
}

/// Why a leader's time of day may be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeDoubt {
    /// The wall clocks have moved this far ahead of the time of day, or behind it.
    HeldStep { by_ms: i64, accepted_in: Duration },
    /// The wall clocks are this far ahead of the time of day after an outage of the whole group, or behind it.
    HeldOutage { by_ms: i64, accepted_in: Duration },
    /// No majority of the wall clocks has agreed since the whole group was stopped. They are this far apart.
    NoMajority { spread_ms: u64 },
}

/// A leader's time of day at one moment.
#[derive(Clone, Copy, Default)]
pub struct DayReading {
    /// The time of day minus log time.
    pub offset_ms: i64,
    /// A deadline that is set this much later does not come early.
    pub margin_ms: u64,
    /// What the wall clocks show beyond the offset.
    pub held: HeldTime,
}

impl DayReading {
    /// Whether its held time differs from a logged one by more than readings of the same clocks do.
    pub fn differs_from(self, logged: HeldTime) -> bool {
        logged.has_outage != self.held.has_outage
            || logged.ahead_ms.abs_diff(self.held.ahead_ms) > DAY_TOLERANCE_MS
            || logged.step_ms.abs_diff(self.held.step_ms) > DAY_TOLERANCE_MS
    }
}

#[derive(Default)]
pub struct DayOffset {
    offset_ms: Option<i64>,
    /// Whether a majority of the wall clocks has agreed with the offset. Until then it follows their median, unless an
    /// outage is held.
    is_confirmed: bool,
    /// Set while an outage is held: the step that was held before that outage, or 0.
    step_before_outage_ms: Option<i64>,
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

    /// Takes an offset that a leader has confirmed.
    pub fn confirm(&mut self, offset_ms: i64) {
        self.set(offset_ms);
        (self.is_confirmed, self.step) = (true, None);
        self.step_before_outage_ms = None;
    }

    /// Goes on with the offset from before an outage. `step_ms` is the step that was held at that time.
    pub fn hold_outage(&mut self, offset_ms: i64, step_ms: i64) {
        self.offset_ms = Some(offset_ms);
        self.step = None;
        self.step_before_outage_ms = Some(step_ms);
    }

    /// Moves to the median if that is held. It confirms nothing: without a majority, some of the clocks are wrong.
    pub fn accept(&mut self, clocks: WallClocks) {
        if self.step.take().is_some() {
            self.set(clocks.median_ms);
        }
    }

    fn set(&mut self, offset_ms: i64) {
        let before = self.offset_ms.replace(offset_ms);
        if before.is_some_and(|before_ms| before_ms.abs_diff(offset_ms) > STEP_MS_MAX) {
            self.has_stepped |= self.is_confirmed;
            self.step_before_outage_ms = self.step_before_outage_ms.and(Some(0));
        }
    }

    /// Whether wall clocks that are this far ahead of the time of day have to last before they are accepted.
    fn must_hold(&self, ahead_ms: i64) -> bool {
        let distance_ms = ahead_ms.unsigned_abs();
        if distance_ms <= STEP_MS_MAX {
            return false;
        }
        let Some(step_ms) = self.step_before_outage_ms else {
            return self.is_confirmed;
        };
        // Clocks that were corrected after the boot may show a short outage and nothing else.
        distance_ms > SHORT_OUTAGE_MS_MAX
            || ahead_ms < 0
            || shortest_outage_ms(ahead_ms, step_ms) < distance_ms
    }

    /// Returns the offset of a leader that reads these clocks at the elapsed time `now`.
    pub fn follow(&mut self, clocks: WallClocks, now: Duration) -> i64 {
        let median_ms = clocks.median_ms;
        let earlier_step = self.step.take();
        let offset_ms = match self.offset_ms {
            Some(held_ms) if held_ms.abs_diff(median_ms) <= DAY_TOLERANCE_MS => held_ms,
            Some(held_ms) if self.must_hold(median_ms.saturating_sub(held_ms)) => {
                let (step_ms, since) = earlier_step
                    .filter(|(step_ms, _)| step_ms.abs_diff(median_ms) <= STEP_MS_MAX)
                    .unwrap_or((median_ms, now));
                self.step = (now < since + STEP_HOLD).then_some((step_ms, since));
                self.step.map_or(median_ms, |_| held_ms)
            }
            Some(_) | None => median_ms,
        };
        self.set(offset_ms);
        let has_majority = clocks.latest_ms.abs_diff(clocks.earliest_ms) <= STEP_MS_MAX;
        let ahead_ms = median_ms.saturating_sub(offset_ms);
        let shows_outage = self.step.is_some()
            && self
                .step_before_outage_ms
                .is_some_and(|step_ms| step_ms.abs_diff(ahead_ms) > STEP_MS_MAX);
        if has_majority && !shows_outage {
            self.is_confirmed = true;
            self.step_before_outage_ms = None;
        }
        offset_ms
    }

    /// The state after [`Self::follow`] with the same clocks.
    pub fn reading(&self, clocks: WallClocks) -> Option<DayReading> {
        let offset_ms = self.offset_ms?;
        let ahead_ms = self
            .step
            .map_or(0, |_| clocks.median_ms.saturating_sub(offset_ms));
        let held = HeldTime {
            ahead_ms,
            step_ms: self.step_before_outage_ms.unwrap_or(ahead_ms),
            has_outage: self.step_before_outage_ms.is_some(),
        };
        // If what is held gets accepted, new deadlines move with it.
        let margin_ms = if self.is_confirmed || held.has_outage {
            0
        } else {
            clocks.latest_ms.max(offset_ms).abs_diff(offset_ms)
        };
        // While a step is held, the offset does not follow the late responses.
        let unseen_ms = self.step.map_or(clocks.unseen_ms, |_| 0);
        Some(DayReading {
            offset_ms,
            margin_ms: margin_ms.saturating_add(unseen_ms),
            held,
        })
    }

    /// The doubt that remains after [`Self::follow`] with the same arguments.
    pub fn doubt(&self, clocks: WallClocks, now: Duration) -> Option<TimeDoubt> {
        let Some((step_ms, since)) = self.step else {
            let spread_ms = clocks.latest_ms.abs_diff(clocks.earliest_ms);
            return (!self.is_confirmed).then_some(TimeDoubt::NoMajority { spread_ms });
        };
        let by_ms = step_ms.saturating_sub(self.offset_ms?);
        let accepted_in = (since + STEP_HOLD).saturating_sub(now);
        Some(if self.is_confirmed {
            TimeDoubt::HeldStep { by_ms, accepted_in }
        } else {
            TimeDoubt::HeldOutage { by_ms, accepted_in }
        })
    }
}

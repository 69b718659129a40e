//! When a schedule fires: its expression within its dates, delayed by its flexible window.

use sha2::{Digest, Sha256};

use crate::arn::ScheduleArn;
use crate::catch_up::CatchUp;
use crate::expression::{Expression, MINUTE_MS, Zone, whole_second};
use crate::schedule::{Schedule, UnreadableSchedule};

/// A start this recent still fires, because a client's "now" has passed when its request arrives.
const START_GRACE_MS: u64 = MINUTE_MS;

/// The ticks of a schedule.
#[derive(Clone, Debug)]
pub struct Timetable {
    arn: String,
    expression: Expression,
    zone: Zone,
    /// The first tick of a rate. No tick is earlier.
    start_ms: u64,
    /// The same for the ticks that follow another. It is earlier if only the time of writing has set the start.
    earliest_ms: u64,
    /// Every tick is due before it.
    end_ms: u64,
    window_ms: u64,
}

/// One firing, in milliseconds since the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tick {
    /// The time that the expression gives.
    pub tick_ms: u64,
    /// That time with the delay of the flexible window.
    pub due_ms: u64,
}

impl Schedule {
    /// Its ticks.
    pub fn timetable(&self, arn: &ScheduleArn) -> Result<Timetable, UnreadableSchedule> {
        let expression =
            Expression::parse(&self.expression).map_err(UnreadableSchedule::because)?;
        let start_ms = match self.start_ms {
            _ if self.is_one_time() => 0,
            Some(start_ms) => whole_second(start_ms.saturating_add(999)),
            None if expression.is_rate() => {
                whole_second(self.origin_ms.unwrap_or(self.modified_ms))
            }
            None => 0,
        };
        Ok(Timetable {
            arn: arn.to_string(),
            earliest_ms: self
                .start_ms
                .map_or_else(|| expression.earliest_origin(start_ms), |_| start_ms),
            expression,
            zone: Zone::parse(&self.timezone).map_err(UnreadableSchedule::because)?,
            start_ms,
            end_ms: self
                .end_ms
                .filter(|_| !self.is_one_time())
                .unwrap_or(u64::MAX),
            window_ms: self.window_ms(),
        })
    }
}

impl Timetable {
    /// The first tick of a schedule that is written now. It is later than the last one that fired under its name.
    #[must_use]
    pub fn first(&self, now_ms: u64, last_fired_ms: Option<u64>) -> Option<Tick> {
        if self.has_future_origin(now_ms) {
            return self.after(now_ms.max(last_fired_ms.unwrap_or(0)));
        }
        let is_starting = now_ms.saturating_sub(self.start_ms) < START_GRACE_MS;
        let after_ms = match is_starting || self.expression.is_one_time() {
            true => 0,
            false => now_ms,
        };
        self.next_after(after_ms.max(last_fired_ms.unwrap_or(0)), self.start_ms)
    }

    /// The tick after this time. `None` if the schedule is complete.
    #[must_use]
    pub fn after(&self, after_ms: u64) -> Option<Tick> {
        self.next_after(after_ms, self.earliest_ms)
    }

    /// The tick that fires now in the place of a due one.
    #[must_use]
    pub fn catch_up(&self, tick_ms: u64, now_ms: u64) -> CatchUp {
        CatchUp::of(tick_ms, now_ms, self.window_ms, |after_ms| {
            self.time_after(after_ms, self.earliest_ms)
        })
    }

    /// The tick at exactly this time, if there is one.
    #[must_use]
    pub fn at(&self, tick_ms: u64, now_ms: u64) -> Option<Tick> {
        let start_ms = match self.has_future_origin(now_ms) {
            true => self.earliest_ms,
            false => self.start_ms,
        };
        self.next_after(tick_ms.saturating_sub(1), start_ms)
            .filter(|tick| tick.tick_ms == tick_ms)
    }

    /// A local time in the next years at which it does not fire, because a clock change omits that time.
    #[must_use]
    pub fn first_omitted(&self, now_ms: u64) -> Option<String> {
        self.expression
            .first_omitted(now_ms.max(self.start_ms), self.end_ms, &self.zone)
    }

    /// Whether this is a rate without a start date, and clocks that were ahead have set its origin.
    fn has_future_origin(&self, now_ms: u64) -> bool {
        self.earliest_ms < self.start_ms && now_ms < self.start_ms
    }

    fn time_after(&self, after_ms: u64, start_ms: u64) -> Option<u64> {
        let after_ms = after_ms.max(start_ms.saturating_sub(1));
        self.expression
            .next_after(after_ms, start_ms, &self.zone)
            .filter(|tick_ms| *tick_ms < self.end_ms)
    }

    fn next_after(&self, after_ms: u64, start_ms: u64) -> Option<Tick> {
        let tick_ms = self.time_after(after_ms, start_ms)?;
        let delay_ms = match self.window_ms.min(self.end_ms - tick_ms) {
            0 => 0,
            window_ms => u128::from_be_bytes(hash_of_tick(&self.arn, tick_ms)) as u64 % window_ms,
        };
        let due_ms = tick_ms + delay_ms;
        Some(Tick { tick_ms, due_ms })
    }
}

/// Identifies a tick of a schedule, whichever node fires it.
pub(crate) fn hash_of_tick(schedule: &str, tick_ms: u64) -> [u8; 16] {
    let hash = Sha256::new()
        .chain_update(schedule)
        .chain_update(tick_ms.to_be_bytes())
        .finalize();
    std::array::from_fn(|position| hash[position])
}

//! A factor by which a limit exceeds its minimum. It has no clock and does no I/O.
//!
//! The factor grows while the limit holds work back. After a reduction it grows slowly at first, so that it stays for a
//! while below the value at which another tenant was delayed.

use std::time::Duration;

use tokio::time::Instant;

/// The most relative growth in one step, so that idle time does not count as growth.
const STEP_MAX: f64 = 0.25;

/// How a [`Scale`] grows.
#[derive(Clone, Copy)]
pub struct Growth {
    /// What each second since the last reduction adds to the relative growth per second.
    pub acceleration: f64,
    /// The most relative growth per second.
    pub rate_max: f64,
    pub factor_max: f64,
}

/// A factor of at least 1.
pub struct Scale {
    factor: f64,
    changed_at: Instant,
    reduced_at: Option<Instant>,
}

impl Scale {
    pub fn new(now: Instant) -> Self {
        Self {
            factor: 1.0,
            changed_at: now,
            reduced_at: None,
        }
    }

    pub fn factor(&self) -> f64 {
        self.factor
    }

    pub fn was_reduced(&self) -> bool {
        self.reduced_at.is_some()
    }

    /// Records that the limit holds work back.
    pub fn grow(&mut self, growth: Growth, now: Instant) {
        let rate = self.reduced_at.map_or(growth.rate_max, |reduced_at| {
            growth.acceleration * (now - reduced_at).as_secs_f64()
        });
        let step = rate.min(growth.rate_max) * (now - self.changed_at).as_secs_f64();
        self.factor = (self.factor * (1.0 + step.min(STEP_MAX))).min(growth.factor_max);
        self.changed_at = now;
    }

    /// Lowers the factor, unless the last reduction is less than `reaction_time` ago and so cannot have shown its effect.
    pub fn reduce_to(&mut self, factor: f64, reaction_time: Duration, now: Instant) {
        if self
            .reduced_at
            .is_none_or(|reduced_at| now >= reduced_at + reaction_time)
        {
            self.factor = factor.clamp(1.0, self.factor);
            self.changed_at = now;
            self.reduced_at = Some(now);
        }
    }
}

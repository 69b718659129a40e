//! Sizes the window of requests in progress by the latency of writes. It has no clock and does no I/O.
//!
//! A write that is faster than its target widens the window, and a slower write narrows it. The window thus settles where
//! a short queue keeps the slowest resource busy, whether that is a processor, a disk or a link.

#[cfg(test)]
mod tests;

use std::time::Duration;

use tokio::time::Instant;

/// The target on fast disks. With a lower one, the processors would be idle at times.
const TARGET_MIN: Duration = Duration::from_millis(6);

/// How often unused slots are removed.
const PERIOD: Duration = Duration::from_secs(1);

/// What the report of a delay leaves of the target, and what several reports leave: about the baseline.
const TARGET_REDUCTION: f64 = 2.0 / 3.0;
const TARGET_FRACTION_MIN: f64 = 1.0 / 3.0;

/// Reports that are closer together may stem from one delay.
const REDUCTION_INTERVAL: Duration = Duration::from_millis(750);

/// The fraction of the target that returns in each second.
const RECOVERY_PER_SECOND: f64 = 0.05;

/// The most slots that the window has above its minimum.
const EXTRA_SLOTS_MAX: f64 = 8_192.0;

/// The moving average of the target covers about so many writes.
const AVERAGED_WRITES: u32 = 16;

/// A write that has committed.
#[derive(Clone, Copy)]
pub struct Write {
    pub latency: Duration,
    /// The most latency that its partition's disks and network explain.
    pub unqueued_latency: Duration,
    pub slots: f64,
}

/// The use of the window at one moment.
#[derive(Clone, Copy)]
pub struct Usage {
    pub slots: u64,
    /// Whether a request waits for slots.
    pub is_full: bool,
}

/// The size of the window, and the measurements that decide it.
pub struct Window {
    extra_slots: f64,
    mean_target: Duration,
    period_began_at: Instant,
    /// The most slots that were in use in this period.
    peak_slots: u64,
    /// When a delay of another tenant last counted.
    delayed_at: Option<Instant>,
    /// When the target was last lowered, and to what fraction.
    reduction: Option<(Instant, f64)>,
}

impl Window {
    pub fn new(now: Instant) -> Self {
        Self {
            extra_slots: 0.0,
            mean_target: Duration::ZERO,
            period_began_at: now,
            peak_slots: 0,
            delayed_at: None,
            reduction: None,
        }
    }

    /// The slots that the window has above its minimum.
    pub fn extra_slots(&self) -> u64 {
        self.extra_slots as u64
    }

    /// The latency that the window aims at.
    pub fn mean_target(&self) -> Duration {
        self.mean_target
    }

    /// Resizes the window by at most the slots of a write.
    pub fn adapt(&mut self, write: Write, usage: Usage) {
        let target = write.unqueued_latency.max(TARGET_MIN);
        self.mean_target = (self.mean_target * (AVERAGED_WRITES - 1) + target) / AVERAGED_WRITES;
        self.peak_slots = self.peak_slots.max(usage.slots);
        let is_late = write.latency > target;
        if is_late || usage.is_full {
            let margin = 1.0 - write.latency.div_duration_f64(target);
            let change = write.slots * margin.max(-1.0);
            self.extra_slots = (self.extra_slots + change).clamp(0.0, EXTRA_SLOTS_MAX);
        }
    }

    /// Aims at a shorter queue while another tenant stays delayed. A process whose writes have all met a queue has too
    /// high a baseline, which only such delays reveal.
    pub fn note_delay(&mut self, now: Instant) {
        let gap = self
            .delayed_at
            .map_or(Duration::MAX, |delayed_at| now - delayed_at);
        if gap < REDUCTION_INTERVAL {
            return;
        }
        self.delayed_at = Some(now);
        // An isolated delay, such as one slow flush, shows no standing queue.
        if gap <= 2 * REDUCTION_INTERVAL {
            let fraction = self.target_fraction(now) * TARGET_REDUCTION;
            self.reduction = Some((now, fraction.max(TARGET_FRACTION_MIN)));
            // The next writes then meet almost no queue and correct the baseline, which outlasts the lowered target.
            self.extra_slots = 0.0;
        }
    }

    /// The fraction of the usual target that applies now.
    pub fn target_fraction(&self, now: Instant) -> f64 {
        self.reduction.map_or(1.0, |(lowered_at, fraction)| {
            let recovered = RECOVERY_PER_SECOND * (now - lowered_at).as_secs_f64();
            (fraction + recovered).min(1.0)
        })
    }

    /// Removes the slots that were not used in the last period.
    pub fn remove_unused_slots(&mut self, now: Instant) {
        let elapsed = now - self.period_began_at;
        if elapsed < PERIOD {
            return;
        }
        // No write has shown that unused slots are harmless, so a later flood must not find them.
        let recent_slots = if elapsed < 2 * PERIOD {
            self.peak_slots
        } else {
            0
        };
        self.extra_slots = self.extra_slots.min(recent_slots as f64);
        self.peak_slots = 0;
        self.period_began_at = now;
    }
}

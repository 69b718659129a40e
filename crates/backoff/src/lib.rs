//! Exponential backoff. The caller sleeps and draws random numbers, so that a simulation stays deterministic.

use std::time::Duration;

/// The pauses between the attempts of one series of failures. Declare a constant, and copy it for each series.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    next: Duration,
    max: Duration,
}

impl Backoff {
    /// Pauses that start at `first` and double up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { next: first, max }
    }

    /// Counts a failure and returns the pause before the next attempt.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.next.min(self.max);
        self.next = pause.saturating_mul(2);
        pause
    }

    /// The pause after this many failures in a row, for a caller that counts them itself. Zero counts as one.
    pub fn pause_after(&self, failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(failures.saturating_sub(1));
        self.next.saturating_mul(factor).min(self.max)
    }
}

/// Shortens a pause by up to half, so that clients do not retry in step. `random` is between 0 and 1.
pub fn with_jitter(pause: Duration, random: f64) -> Duration {
    pause.mul_f64(0.5 + random / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));

    #[test]
    fn pauses_double_up_to_the_maximum_and_stay_there() {
        let mut backoff = BACKOFF;
        for seconds in [1, 2, 4].into_iter().chain([5; 100]) {
            assert_eq!(backoff.next_pause().as_secs(), seconds);
        }
        let pauses = [0, 1, 2, 3, 4, u32::MAX].map(|failures| BACKOFF.pause_after(failures));
        assert_eq!(pauses, [1, 1, 2, 4, 5, 5].map(Duration::from_secs));
    }

    #[test]
    fn jitter_keeps_at_least_half_of_a_pause() {
        let pauses = [0.0, 0.5, 1.0].map(|random| with_jitter(Duration::from_secs(4), random));
        assert_eq!(pauses, [2, 3, 4].map(Duration::from_secs));
    }
}

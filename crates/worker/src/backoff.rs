//! Exponential backoff with jitter.

use std::time::Duration;

/// The longest first pause.
const FIRST_PAUSE: Duration = Duration::from_millis(200);

/// The longest pause, and so the longest time until a recovery is noticed.
const PAUSE_MAX: Duration = Duration::from_secs(15);

/// The pauses between the attempts of one series of failures.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Counts a failure and returns the pause before the next attempt.
    pub(crate) fn next_pause(&mut self) -> Duration {
        let pause = FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(self.failures));
        self.failures = self.failures.saturating_add(1);
        pause.min(PAUSE_MAX).mul_f64(0.5 + fastrand::f64() / 2.0)
    }
}

#[cfg(test)]
mod tests {
    use super::{Backoff, FIRST_PAUSE, PAUSE_MAX};

    #[test]
    fn pauses_grow_to_the_maximum_and_stay_there() {
        let mut backoff = Backoff::default();
        let pauses: Vec<_> = (0..100).map(|_| backoff.next_pause()).collect();
        assert!((FIRST_PAUSE / 2..=FIRST_PAUSE).contains(&pauses[0]));
        for pause in &pauses[7..] {
            assert!((PAUSE_MAX / 2..=PAUSE_MAX).contains(pause));
        }
    }
}

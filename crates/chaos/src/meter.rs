//! Measures how long producers wait for acknowledgements, while the load runs.
//!
//! A *wait* lasts from a producer's first attempt to send a batch until all of it is acknowledged, retries included. The
//! failover gap of a fault is the longest wait during it.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Distinct error codes that are counted; an endpoint could send any number of them.
const ERROR_CODES_MAX: usize = 32;

/// A shorter wait does not show that clients noticed a fault.
const NOTICEABLE: Duration = Duration::from_millis(100);

/// The measurements of all producers.
#[derive(Default)]
pub struct Meter(Mutex<State>);

#[derive(Default)]
struct State {
    /// The start of each wait in progress, by a number that ascends with it.
    waits: BTreeMap<u64, Instant>,
    next_wait: u64,
    window: Window,
    acknowledged: u64,
    errors: BTreeMap<String, u64>,
    last_error: Option<String>,
}

/// What producers noticed during some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Window {
    /// Includes the waits that have not ended.
    pub longest_wait: Duration,
    /// Errors that blame the client, such as throttling.
    pub rejections: u64,
    /// All other errors.
    pub failures: u64,
}

impl Window {
    /// Whether producers fared clearly worse than with the `usual` longest wait, other than by being throttled.
    pub fn shows_fault(self, usual: Duration) -> bool {
        self.failures > 0
            || (self.rejections == 0 && self.longest_wait >= NOTICEABLE.max(4 * usual))
    }
}

/// A wait, which ends when this is dropped.
pub struct Wait<'a> {
    meter: &'a Meter,
    number: u64,
}

impl Meter {
    pub fn begin_wait(&self) -> Wait<'_> {
        let mut state = self.lock();
        let number = state.next_wait;
        state.next_wait += 1;
        state.waits.insert(number, Instant::now());
        Wait {
            meter: self,
            number,
        }
    }

    pub fn count_acknowledged(&self, messages: usize) {
        self.lock().acknowledged += messages as u64;
    }

    pub fn count_error(&self, code: &str, message: String, is_rejection: bool) {
        let mut state = self.lock();
        state.window.rejections += u64::from(is_rejection);
        state.window.failures += u64::from(!is_rejection);
        state.last_error = Some(message);
        let fits = state.errors.len() < ERROR_CODES_MAX || state.errors.contains_key(code);
        let code = if fits { code } else { "(other)" };
        *state.errors.entry(code.to_owned()).or_default() += 1;
    }

    /// Returns the window since the last call, and starts another.
    pub fn take_window(&self) -> Window {
        let stall = self.stall();
        let mut window = std::mem::take(&mut self.lock().window);
        window.longest_wait = window.longest_wait.max(stall);
        window
    }

    /// The longest wait in progress.
    pub fn stall(&self) -> Duration {
        let state = self.lock();
        let oldest = state.waits.values().next();
        oldest.map_or(Duration::ZERO, Instant::elapsed)
    }

    /// A position between the waits that have begun and those to come.
    pub fn position(&self) -> u64 {
        self.lock().next_wait
    }

    /// Whether every wait before `position` has ended.
    pub fn has_passed(&self, position: u64) -> bool {
        self.lock().waits.range(..position).next().is_none()
    }

    /// The number of acknowledged messages.
    pub fn acknowledged(&self) -> u64 {
        self.lock().acknowledged
    }

    /// The failed sends by error code.
    pub fn errors(&self) -> BTreeMap<String, u64> {
        self.lock().errors.clone()
    }

    /// Why sends are not acknowledged.
    pub fn last_error(&self) -> String {
        let error = self.lock().last_error.clone();
        error.unwrap_or_else(|| "no response".to_owned())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Counters stay meaningful after a panic.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        let mut state = self.meter.lock();
        if let Some(began) = state.waits.remove(&self.number) {
            state.window.longest_wait = state.window.longest_wait.max(began.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn one_stalled_producer_sets_the_gap_while_others_continue() {
        let (meter, second) = (Meter::default(), Duration::from_secs(1));
        let stalled = meter.begin_wait();
        let position = meter.position();
        advance(second).await;
        drop(meter.begin_wait());
        assert_eq!(meter.take_window().longest_wait, second);
        assert!(!meter.has_passed(position));
        advance(second).await;
        drop(stalled);
        assert!(meter.has_passed(position));
        assert_eq!(meter.take_window().longest_wait, 2 * second);
        assert_eq!(meter.take_window(), Window::default());
    }

    #[test]
    fn a_wait_that_throttling_explains_shows_no_fault() {
        let window = |rejections, failures| Window {
            longest_wait: Duration::from_secs(1),
            rejections,
            failures,
        };
        assert!(window(0, 0).shows_fault(Duration::from_millis(250)));
        assert!(!window(0, 0).shows_fault(Duration::from_millis(251)));
        assert!(!window(1, 0).shows_fault(Duration::ZERO));
        assert!(window(1, 1).shows_fault(Duration::from_secs(1)));
    }

    #[test]
    fn error_codes_are_bounded() {
        let meter = Meter::default();
        for code in 0..1_000 {
            meter.count_error(&code.to_string(), String::new(), false);
        }
        assert_eq!(meter.errors().len(), ERROR_CODES_MAX + 1);
        assert_eq!(meter.errors().values().sum::<u64>(), 1_000);
    }
}

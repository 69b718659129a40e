//! The clock of a test's server, with which it depends neither on the date nor on the machine's speed.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Clock;
use tokio::time::Instant;

/// The wall clock at the start of a server, in milliseconds since 1970.
const START_MS: u64 = 1_760_000_000_000;

/// A wall clock that follows the clock of the runtime.
pub struct PausedClock(Instant);

impl PausedClock {
    pub fn start() -> Arc<Self> {
        Arc::new(Self(Instant::now()))
    }
}

impl Clock for PausedClock {
    fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }

    fn wall_ms(&self) -> u64 {
        START_MS + u64::try_from(self.0.elapsed().as_millis()).unwrap()
    }
}

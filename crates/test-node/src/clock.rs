//! The clocks of a test's nodes.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Clock;
use tokio::time::Instant;

/// The wall clock when a test starts its first node, in milliseconds since the epoch.
const START_MS: u64 = 1_760_000_000_000;

thread_local! {
    /// When that was. All nodes of a test run on its thread.
    static TEST_START: Instant = Instant::now();
    /// How far their wall clocks were set back.
    static SET_BACK: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    /// How far their wall clocks were set ahead.
    static SET_AHEAD: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Follows the runtime's paused time, so that a test depends neither on the date nor on the machine's speed.
pub struct PausedClock {
    node_start: Instant,
}

impl PausedClock {
    /// The clock of a node that starts now. The wall clocks of all nodes agree.
    pub fn start() -> Arc<Self> {
        let node_start = TEST_START.with(|_| Instant::now());
        Arc::new(Self { node_start })
    }

    /// Sets the wall clocks of all nodes of this test back.
    pub fn set_back(by: Duration) {
        SET_BACK.set(SET_BACK.get() + by);
    }

    /// Sets the wall clocks of all nodes of this test ahead.
    pub fn set_ahead(by: Duration) {
        SET_AHEAD.set(SET_AHEAD.get() + by);
    }
}

impl Clock for PausedClock {
    fn elapsed(&self) -> Duration {
        self.node_start.elapsed()
    }

    fn wall_ms(&self) -> u64 {
        START_MS + (TEST_START.with(Instant::elapsed) + SET_AHEAD.get()).as_millis() as u64
            - SET_BACK.get().as_millis() as u64
    }
}

//! The clock of tests in which time does not matter.

use std::time::Duration;

use crate::machine::{BelievedTime, DatedTime, FollowerClock, GroupClock};
use crate::transport::clocks::WallClock;

/// Clocks that stand still.
pub struct Still;

impl WallClock for Still {
    fn wall_clock_ms(&self) -> u64 {
        5
    }
}

impl GroupClock for Still {
    fn leader_time(&self) -> DatedTime {
        DatedTime::default()
    }
    fn heard_leader(&self, _term: u64, _time: DatedTime) {}
    fn believed_time(&self) -> BelievedTime {
        BelievedTime::default()
    }
    fn noted_time(&self) -> DatedTime {
        DatedTime::default()
    }
    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }
    fn heard_follower(&self, _node: u64, _clock: FollowerClock) {}
}

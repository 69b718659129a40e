//! The faults of a local cluster with their random parameters.

use std::ops::RangeInclusive;
use std::time::Duration;

use rustix::process::Signal;

use super::damage::Damage;
use crate::plan::Fault;
use crate::upgrade::Step;

/// The latency of a slow link in each direction, in ms.
const LINK_DELAY_MS: RangeInclusive<u64> = 50..=400;

/// The latency of a slow disk's flush, in ms.
const FLUSH_DELAY_MS: RangeInclusive<u64> = 50..=1_000;

/// The first only raises the alarm for clock skew; the others also make a node ineligible for leadership.
const CLOCK_JUMPS_MS: [i64; 3] = [3_000, 60_000, 3_600_000];

#[derive(Clone, Copy)]
pub enum Action {
    Kill,
    Wipe,
    Damage(Damage),
    PowerCut,
    Pause,
    Starve,
    Restart,
    Router(Signal),
    Partition(Direction),
    SlowLink(Duration),
    SlowDisk { delay_ms: u64 },
    FullDisk,
    ClockJump { offset_ms: i64 },
    Step(Step),
}

/// Which traffic of its victims a partition drops.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Both,
    Outgoing,
    Incoming,
}

impl Action {
    pub fn draw(fault: Fault, rng: &mut fastrand::Rng) -> anyhow::Result<Self> {
        use Direction::{Both, Incoming, Outgoing};
        Ok(match fault {
            Fault::Kill | Fault::KillAll => Self::Kill,
            Fault::Wipe => Self::Wipe,
            Fault::Damage => Self::Damage(pick(&Damage::ALL, rng)),
            Fault::PowerCut => Self::PowerCut,
            Fault::Pause => Self::Pause,
            Fault::Starve => Self::Starve,
            Fault::Restart => Self::Restart,
            Fault::Router => Self::Router(pick(&[Signal::KILL, Signal::TERM], rng)),
            Fault::Partition => Self::Partition(pick(&[Outgoing, Incoming, Both, Both], rng)),
            Fault::OneWay => Self::Partition(pick(&[Outgoing, Incoming], rng)),
            Fault::SlowLink => Self::SlowLink(Duration::from_millis(rng.u64(LINK_DELAY_MS))),
            Fault::SlowDisk => Self::SlowDisk {
                delay_ms: rng.u64(FLUSH_DELAY_MS),
            },
            Fault::FullDisk => Self::FullDisk,
            Fault::ClockJump => Self::ClockJump {
                offset_ms: pick(&CLOCK_JUMPS_MS, rng) * pick(&[1, -1], rng),
            },
            Fault::Combined
            | Fault::Delete
            | Fault::Command
            | Fault::External
            | Fault::All
            | Fault::None
            | Fault::Step(_) => {
                anyhow::bail!("a local cluster does not support it")
            }
        })
    }

    /// The victims, followed by the parameters.
    pub fn describe(self, victims: &str) -> String {
        let parameters = match self {
            Self::Router(Signal::KILL) => "SIGKILL",
            Self::Router(_) => "SIGTERM",
            Self::Partition(Direction::Outgoing) => "outgoing traffic only",
            Self::Partition(Direction::Incoming) => "incoming traffic only",
            Self::Damage(damage) => damage.describe(),
            Self::SlowLink(delay) => &format!("{} ms each way", delay.as_millis()),
            Self::SlowDisk { delay_ms } => &format!("{delay_ms} ms per flush"),
            Self::ClockJump { offset_ms } => &format!("{:+} s", offset_ms / 1_000),
            _ => return victims.to_owned(),
        };
        format!("{victims} ({parameters})")
    }
}

pub fn pick<T: Copy>(choices: &[T], rng: &mut fastrand::Rng) -> T {
    choices[rng.usize(..choices.len())]
}

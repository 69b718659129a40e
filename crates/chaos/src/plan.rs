//! What a run does.

use std::time::Duration;

use clap::ValueEnum;
use serde::Serialize;

use crate::upgrade::{StepKind, Upgrade};

/// The settings of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// How long faults are injected at least; `None` until the run is interrupted.
    pub duration: Option<Duration>,
    /// Determines the order and length of the faults.
    pub seed: u64,
    /// Messages per second, over all queues.
    pub rate: u32,
    /// The guarantees that are checked.
    pub rules: Rules,
    /// A longer failover gap fails the run.
    pub max_gap: Option<Duration>,
    /// The faults; empty for none.
    pub faults: Vec<Fault>,
    /// The upgrade that a local cluster undergoes between the faults.
    pub upgrade: Option<Upgrade>,
}

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// End a leader's process abruptly.
    Kill,
    /// Freeze a leader's process.
    Pause,
    /// Cut a leader off from the other nodes.
    Partition,
    /// Kill a leader and restart it with an empty volume.
    Wipe,
    /// Restart all nodes gracefully, one at a time.
    Restart,
    /// Kill all nodes at once.
    KillAll,
    /// Restart the router, abruptly or gracefully.
    Router,
    /// Delay a leader's network traffic.
    SlowLink,
    /// Drop either a leader's incoming or its outgoing peer traffic.
    OneWay,
    /// Starve a leader or all nodes of CPU time.
    Starve,
    /// Delay the flushes of a leader or of all nodes.
    SlowDisk,
    /// Leave a leader or all nodes without free disk space.
    FullDisk,
    /// Move a leader's wall clock forward or back.
    ClockJump,
    /// Kill a leader, and truncate, zero, delete or roll back the newest file of its log.
    Damage,
    /// Kill all nodes at once and drop their unflushed writes. Needs root.
    PowerCut,
    /// Fail a leader while another node is impaired or the router restarts.
    Combined,
    /// Delete a leader's pod.
    Delete,
    /// Run the command of `--inject`.
    Command,
    /// Observe faults that another tool or a person injects.
    External,
    /// Every fault that the target supports.
    All,
    /// Run the load without faults.
    None,
    /// A step of an upgrade, which is run and recorded like a fault.
    #[value(skip)]
    #[serde(untagged)]
    Step(StepKind),
}

impl Fault {
    /// Its name in flags and reports.
    pub fn name(self) -> String {
        if let Self::Step(kind) = self {
            return kind.name().to_owned();
        }
        let value = self.to_possible_value().expect("only steps are skipped");
        value.get_name().to_owned()
    }

    /// Whether it is a step of an upgrade.
    pub fn is_step(self) -> bool {
        matches!(self, Self::Step(_))
    }

    /// Whether the server's own disk and clock must take part in it.
    pub(crate) fn needs_fault_layer(self) -> bool {
        matches!(
            self,
            Self::SlowDisk | Self::FullDisk | Self::ClockJump | Self::Combined
        )
    }
}

/// Whose guarantees are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Rules {
    /// Hikyaku's guarantees.
    Hikyaku,
    /// The weaker guarantees of Amazon SQS, whose standard queues may deliver a message again at any time.
    Sqs,
}

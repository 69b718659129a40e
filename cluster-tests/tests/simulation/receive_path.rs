//! Decides whether a process on the path of a receive has crashed or was cut off.
//!
//! The path consists of the router and of the nodes that lead the receive's partition. A fault of a follower matters only
//! if the partition loses its quorum. A fault of any other node never matters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a fault may affect later messages. A cancelled receive lives for its wait and the request budget.
const AFTERMATH: Duration = Duration::from_secs(6);

/// The faults of all machines, and the leaders of one partition. Times count from the start of the simulation.
#[derive(Debug, Default)]
pub struct ReceivePath {
    machines: BTreeMap<u64, MachineFaults>,
    /// The machines on whose disks a bit has flipped.
    corrupted: BTreeSet<u64>,
    leader: Option<u64>,
    /// When each earlier leader was last replaced.
    led_until: BTreeMap<u64, Duration>,
    /// The end of the aftermath of the last loss of the quorum.
    without_quorum_until: Duration,
}

#[derive(Debug, Default)]
struct MachineFaults {
    /// The faults that have begun and not ended.
    lasting: u32,
    /// The end of the aftermath of the other faults.
    affected_until: Duration,
}

impl ReceivePath {
    /// Records a crash, or another fault without a duration.
    pub fn note_fault(&mut self, machine: u64, now: Duration) {
        self.machines.entry(machine).or_default().affected_until = now + AFTERMATH;
    }

    /// Records a flipped bit. The node may find it at any later time, and its replica fails only then.
    pub fn note_corruption(&mut self, machine: u64, now: Duration) {
        self.corrupted.insert(machine);
        self.note_fault(machine, now);
    }

    pub fn begin_fault(&mut self, machine: u64) {
        self.machines.entry(machine).or_default().lasting += 1;
    }

    pub fn end_fault(&mut self, machine: u64, now: Duration) {
        self.machines.entry(machine).or_default().lasting -= 1;
        self.note_fault(machine, now);
    }

    /// Records the node to which the router sends its calls from now on.
    pub fn note_leader(&mut self, leader: Option<u64>, now: Duration) {
        if let Some(previous) = std::mem::replace(&mut self.leader, leader) {
            self.led_until.insert(previous, now);
        }
    }

    /// Records that the partition has not committed a write in time. That is a loss of its quorum if a node with a replica
    /// has a fault, or if the partition is still recovering from an earlier loss.
    pub fn note_stall(&mut self, replica_nodes: &[u64], now: Duration) {
        let has_fault = replica_nodes
            .iter()
            .any(|node| self.has_fault_since(*node, now) || self.corrupted.contains(node));
        if has_fault || now < self.without_quorum_until {
            self.without_quorum_until = now + AFTERMATH;
        }
    }

    /// Whether the path from `router` was broken at any time from `since` until now.
    pub fn was_broken_since(&self, router: u64, since: Duration) -> bool {
        let earlier_leaders = self
            .led_until
            .iter()
            .filter(|(_, until)| **until >= since)
            .map(|(node, _)| *node);
        let mut path = earlier_leaders.chain(self.leader).chain([router]);
        since < self.without_quorum_until
            || path.any(|machine| self.has_fault_since(machine, since))
    }

    fn has_fault_since(&self, machine: u64, since: Duration) -> bool {
        self.machines
            .get(&machine)
            .is_some_and(|faults| faults.lasting > 0 || since < faults.affected_until)
    }
}

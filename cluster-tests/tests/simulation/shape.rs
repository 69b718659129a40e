//! The shape of a cluster in a run with random faults: its zones, routers, tenants, idle consumers and disks.

use std::time::Duration;

/// What a seed adds to the [topology](super::site::Topology) of its case. The default adds nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct Shape {
    /// The nodes take turns in joining the zones.
    pub zones: u64,
    /// Whether the first zone is the leader zone.
    pub has_leader_zone: bool,
    pub zone_distance: Duration,
    pub routers: u64,
    /// The tenants whose queues are probed.
    pub tenants: usize,
    /// In each process.
    pub idle_polls: usize,
    pub flush_time: Duration,
}

impl Shape {
    /// The zone of a machine, counted from 0; `None` in a cluster without zones.
    pub fn zone_of(self, machine: u64) -> Option<u64> {
        (machine - 1).checked_rem(self.zones)
    }
}

/// The name that a node's configuration has for a zone.
pub fn zone_name(zone: u64) -> String {
    format!("zone-{zone}")
}

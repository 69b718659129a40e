//! The shortage of memory on nodes, as they report it to the leaders of their groups.

use std::collections::BTreeSet;

/// Whose new messages one or several nodes have no memory for. Unlike on a full disk, they would kill the process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryPressure {
    /// The budget is exceeded, so all tenants are throttled.
    pub is_exceeded: bool,
    /// The tenants that exceed their share. Nodes before 0.4.0 report none.
    pub throttled_tenants: BTreeSet<u64>,
}

impl MemoryPressure {
    pub(crate) fn throttles_any(&self) -> bool {
        self.is_exceeded || !self.throttled_tenants.is_empty()
    }

    pub(crate) fn throttles(&self, tenant: u64) -> bool {
        self.is_exceeded || self.throttled_tenants.contains(&tenant)
    }

    /// Adds the pressure of another node.
    pub(crate) fn merge(mut self, other: &Self) -> Self {
        self.is_exceeded |= other.is_exceeded;
        self.throttled_tenants.extend(&other.throttled_tenants);
        self
    }
}

//! What the model stores for exact limits.

use std::collections::BTreeMap;

use hikyaku_queue::Name;

/// A slot that no message here occupies.
#[derive(Debug, Clone)]
pub(super) struct Lease {
    pub name: Name,
    pub number: u32,
    pub deadline: u64,
    pub group: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Exact {
    pub leases: Vec<Lease>,
    /// By group; `None` for the queue.
    pub elsewhere: BTreeMap<Option<String>, usize>,
    pub fence: u64,
    pub is_holder: bool,
    pub number: u64,
    /// Since when each ready group has waited; `None` for the messages without a group.
    pub waiting: BTreeMap<Option<String>, u64>,
}

//! How the leaders of partitions wake background work, which therefore needs no timer while it is idle.

use hikyaku_queue::PartitionId;
use tokio::sync::Notify;

/// The signals of one node. Each has a single waiter, and is kept until that one looks.
pub struct Wakeups {
    outboxes: Vec<Notify>,
    /// Notified every second while a partition that this node leads has a replay that needs steps.
    pub replays: Notify,
    /// The same for a due tick.
    pub ticks: Notify,
    /// Notified when this node begins to lead a partition.
    pub elected: Notify,
}

impl Wakeups {
    pub(crate) fn new(partitions: u32) -> Self {
        Self {
            outboxes: (0..partitions).map(|_| Notify::new()).collect(),
            replays: Notify::new(),
            ticks: Notify::new(),
            elected: Notify::new(),
        }
    }

    /// Notified when the outboxes of a partition may have new items.
    pub fn outboxes(&self, partition: PartitionId) -> &Notify {
        &self.outboxes[partition.0 as usize]
    }
}

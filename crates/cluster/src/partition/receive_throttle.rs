//! Lets tenants that are throttled for memory consume, but not collect messages that they do not delete.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::QueueId;
use tokio::time::Instant;

/// How often a tenant's receive is admitted regardless. A consumer cannot delete what it cannot receive again.
const TRICKLE_INTERVAL: Duration = Duration::from_secs(1);

/// The receives of one partition, since its memory became short.
#[derive(Default)]
pub(super) struct ReceiveThrottle {
    /// The records of each queue at its first receive.
    baselines: BTreeMap<QueueId, usize>,
    trickled_at: BTreeMap<TenantId, Instant>,
}

impl ReceiveThrottle {
    /// Whether a queue that has so many records may receive. They may grow by `headroom`.
    pub fn admits(
        &mut self,
        (owner, queue): (TenantId, QueueId),
        records: usize,
        headroom: usize,
    ) -> bool {
        if records < *self.baselines.entry(queue).or_insert(records) + headroom {
            return true;
        }
        let is_due = self
            .trickled_at
            .get(&owner)
            .is_none_or(|at| at.elapsed() >= TRICKLE_INTERVAL);
        if is_due {
            self.trickled_at.insert(owner, Instant::now());
        }
        is_due
    }
}

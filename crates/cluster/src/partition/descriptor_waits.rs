//! The leader's fetches of descriptors, and the calls that wait for them: for their own queue, or for its dead-letter queue.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::QueueId;
use tokio::time::Instant;

use super::call::Call;

/// The pause between two fetches of a dead-letter queue. The metadata updates such a queue in steps, so a fetch may come too early.
const REFETCH_PAUSE: Duration = Duration::from_millis(100);

/// See the module.
#[derive(Default)]
pub struct DescriptorWaits {
    /// The calls and their tenants, by the queue whose descriptor is being fetched. A fetch may have no calls.
    by_queue: BTreeMap<QueueId, Vec<(TenantId, Call)>>,
    /// How many calls each tenant has in `by_queue`.
    by_tenant: BTreeMap<TenantId, usize>,
    len: usize,
    /// When the pause of a queue ends.
    pause_ends: BTreeMap<QueueId, Instant>,
}

impl DescriptorWaits {
    /// How many calls wait.
    pub fn len(&self) -> usize {
        self.len
    }

    /// How many calls of a tenant wait.
    pub fn len_of(&self, tenant: TenantId) -> usize {
        self.by_tenant.get(&tenant).copied().unwrap_or(0)
    }

    /// Notes that the descriptor of `queue` is being fetched. Returns false if a fetch is under way already.
    pub fn begin_fetch(&mut self, queue: QueueId) -> bool {
        let is_new = !self.by_queue.contains_key(&queue);
        self.by_queue.entry(queue).or_default();
        is_new
    }

    /// Adds a call of `tenant` that needs the descriptor of `queue`.
    pub fn push(&mut self, queue: QueueId, tenant: TenantId, call: Call) {
        self.by_queue.entry(queue).or_default().push((tenant, call));
        *self.by_tenant.entry(tenant).or_default() += 1;
        self.len += 1;
    }

    /// Starts the pause of `queue`, and returns the calls that need its descriptor, in the order of their arrival.
    pub fn end_fetch(&mut self, queue: QueueId, now: Instant) -> Vec<Call> {
        self.pause_ends.insert(queue, now + REFETCH_PAUSE);
        let waiting = self.by_queue.remove(&queue).unwrap_or_default();
        self.len -= waiting.len();
        for (tenant, _) in &waiting {
            match self.len_of(*tenant) {
                1 => self.by_tenant.remove(tenant),
                count => self.by_tenant.insert(*tenant, count - 1),
            };
        }
        waiting.into_iter().map(|(_, call)| call).collect()
    }

    /// Removes all calls.
    pub fn drain(&mut self) -> impl Iterator<Item = Call> + use<> {
        let waiting = std::mem::take(self).by_queue.into_values().flatten();
        waiting.map(|(_, call)| call)
    }

    /// When the latest pause of a queue ends.
    pub fn pause_end(&self, queue: QueueId) -> Option<Instant> {
        self.pause_ends.get(&queue).copied()
    }

    /// Forgets the pauses that have ended.
    pub fn forget_pauses(&mut self, now: Instant) {
        self.pause_ends.retain(|_, end| *end > now);
    }
}

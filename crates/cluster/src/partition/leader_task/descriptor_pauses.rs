//! Spaces out a tenant's changes to queues with many message groups.
//!
//! Such a change may visit every group, while all queues of the partition wait. With the pauses, repeated changes take at most
//! about a fiftieth of the partition's time.

use std::time::Duration;

use hikyaku_queue::QueueId;
use tokio::time::Instant;

use super::LeaderTask;

/// Visiting fewer groups and token buckets takes at most a millisecond.
const MANY_GROUPS: u32 = 2_000;
const PAUSE_PER_GROUP: Duration = Duration::from_micros(25);
/// Well below the time for which `SetQueueAttributes` waits.
const PAUSE_MAX: Duration = Duration::from_secs(3);

impl LeaderTask {
    /// The message groups and token buckets of a queue, if there are many.
    fn many_groups(&self, queue: QueueId) -> Option<u32> {
        let groups = self
            .group
            .with_machine(|machine| machine.0.message_groups(queue));
        Some(u32::try_from(groups).unwrap_or(u32::MAX)).filter(|groups| *groups >= MANY_GROUPS)
    }

    /// Starts or prolongs the pause of a queue's owner, after a descriptor was applied.
    pub(super) fn pause_descriptors(&mut self, queue: QueueId) {
        let Some(groups) = self.many_groups(queue) else {
            return;
        };
        let (now, owner) = (Instant::now(), self.owner_of(queue));
        self.descriptor_pauses.retain(|_, until| *until > now);
        let until = self.descriptor_pauses.entry(owner).or_insert(now);
        *until = (*until + PAUSE_PER_GROUP * groups).min(now + PAUSE_MAX);
    }

    /// Until when a new descriptor of the queue has to wait.
    pub(super) fn descriptor_pause(&self, queue: QueueId) -> Option<Instant> {
        let until = *self.descriptor_pauses.get(&self.owner_of(queue))?;
        (until > Instant::now() && self.many_groups(queue).is_some()).then_some(until)
    }
}

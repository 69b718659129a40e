//! Bounds the copies that wait for a queue at its length limit. They count towards the storage of the queue's tenant, which
//! the limit is meant to protect.

use hikyaku_queue::{Failure, Operation, Overflow, SubscriptionId, Target};

use super::LeaderTask;
use crate::partition::call::Call;

impl LeaderTask {
    /// Marks the copies for a queue that is full, if as much again already waits for that queue.
    ///
    /// A long backlog alone is not enough, because it includes the delivered items until the next trim.
    pub(super) fn mark_full_queues(&self, call: &mut Call) {
        let source = call.command.queue;
        let mark =
            |id: SubscriptionId, target: &Result<Target, Failure>, overflow: &mut Overflow| {
                let Ok(target) = target else {
                    return;
                };
                let queue = target.destination.queue;
                if !self.view.full_queues.contains(self.partition, queue) {
                    return;
                }
                let Some(record) = self.view.catalogue.get(queue) else {
                    return;
                };
                // A limit must not let a subscriber stop the source of another tenant.
                if !overflow.may_skip && record.tenant != self.owner_of(source) {
                    return;
                }
                let limit = record.options().length;
                overflow.is_at_length_limit = self.group.with_machine(|machine| {
                    machine
                        .0
                        .outboxes()
                        .backlog_reaches((source, id), queue, limit)
                        && !machine.0.has_running_replay(source, id)
                });
            };
        match &mut call.command.operation {
            Operation::Publish(publish) if !self.view.full_queues.is_empty() => {
                for subscriber in &mut publish.subscribers {
                    for route in &mut subscriber.routes {
                        mark(subscriber.id, &route.target, &mut route.overflow);
                    }
                }
            }
            Operation::Emit(emit) if !self.view.full_queues.is_empty() => {
                for route in emit.events.iter_mut().flat_map(|event| &mut event.routes) {
                    mark(route.source, &route.target, &mut route.overflow);
                }
            }
            _ => {}
        }
    }
}

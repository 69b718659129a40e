//! Bounds the copies that wait for a queue at its length limit. They count towards the storage of the queue's tenant, which
//! the limit is meant to protect.

use hikyaku_queue::{Failure, Operation, Overflow, QueueId, SubscriptionId, Target, WaitingCopies};

use super::LeaderTask;
use crate::partition::call::Call;

/// The parts of a route that depend on length limits.
struct LimitedRoute<'a> {
    source: (QueueId, SubscriptionId),
    target: &'a Result<Target, Failure>,
    dead_letter: Option<Target>,
    overflow: &'a mut Overflow,
}

impl LeaderTask {
    /// Marks the copies for a queue that is full, if as much again already waits for that queue.
    pub(super) fn mark_full_queues(&self, call: &mut Call) {
        let source = call.command.queue;
        let mut waiting = WaitingCopies::default();
        match &mut call.command.operation {
            Operation::Publish(publish) if !self.view.full_queues.is_empty() => {
                for subscriber in &mut publish.subscribers {
                    for route in &mut subscriber.routes {
                        self.mark_route(
                            &mut waiting,
                            LimitedRoute {
                                source: (source, subscriber.id),
                                target: &route.target,
                                dead_letter: route.dead_letter,
                                overflow: &mut route.overflow,
                            },
                        );
                    }
                }
            }
            Operation::Emit(emit) if !self.view.full_queues.is_empty() => {
                for route in emit.events.iter_mut().flat_map(|event| &mut event.routes) {
                    self.mark_route(
                        &mut waiting,
                        LimitedRoute {
                            source: (source, route.source),
                            target: &route.target,
                            dead_letter: route.dead_letter,
                            overflow: &mut route.overflow,
                        },
                    );
                }
            }
            _ => {}
        }
    }

    fn mark_route(&self, waiting: &mut WaitingCopies, route: LimitedRoute<'_>) {
        let may_skip = route.overflow.may_skip;
        let mut is_full = |target: &Target| {
            let queue = target.destination.queue;
            let flows = self
                .view
                .full_queues
                .waiting_flows(self.partition, route.source, queue);
            if flows.is_empty() {
                return false;
            }
            let catalogue = &self.view.catalogue;
            let Some((source, record)) = catalogue.get(route.source.0).zip(catalogue.get(queue))
            else {
                return false;
            };
            // A limit must not let a subscriber stop the source of another tenant. Such copies pass the limit.
            let is_skippable = may_skip && source.skips_full_subscribers(catalogue.formats());
            if source.tenant != record.tenant && !is_skippable {
                return false;
            }
            let limit = record.options().length;
            self.group
                .with_machine(|machine| waiting.reach(&machine.0, &flows, limit))
        };
        route.overflow.is_at_length_limit |= route.target.as_ref().is_ok_and(&mut is_full);
        route.overflow.is_dead_letter_queue_full |= route.dead_letter.as_ref().is_some_and(is_full);
    }
}

//! Decides which items wait while their queue is at its length limit.
//!
//! Items that wait fill the backlog of their subscription, and a full backlog stops a source that skips no subscriber.
//! The owner of a queue chooses its limit, and must not be able to stop another tenant's source with that choice.

use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{Destination, Flow, Purpose};

use super::Lane;
use super::rendered::Rendered;
use crate::topics::records::skips_full_subscribers;

impl Lane<'_> {
    /// Marks the messages of a batch that the queue takes even beyond its limit.
    ///
    /// An outbox keeps its order. If one of its flows must not wait, then no item before that flow may wait either.
    pub(super) fn exempt_from_length_limit(
        self,
        queue: &QueueRecord,
        to: Destination,
        batch: &mut [Rendered],
    ) {
        if !queue.options().length.is_any() {
            return;
        }
        let flows: Vec<Flow> = self
            .source
            .with_outboxes(|outboxes| outboxes.flows_to(to).collect());
        let exempts_all = flows.iter().any(|flow| self.must_not_wait(flow, queue));
        for rendered in batch {
            rendered.message.options.ignores_length_limit =
                exempts_all || rendered.item.purpose == Purpose::DeadLetter;
        }
    }

    fn must_not_wait(self, flow: &Flow, queue: &QueueRecord) -> bool {
        // A FIFO queue can be full of messages whose groups wait for a forwarded message.
        if flow.is_forwarded() {
            return true;
        }
        let source = self.node.catalogue().get(flow.source);
        source.is_some_and(|source| {
            source.tenant != queue.tenant && !skips_full_subscribers(self.node, &source)
        })
    }
}

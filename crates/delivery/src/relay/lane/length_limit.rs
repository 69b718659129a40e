//! Decides which items wait while their queue is at its length limit.
//!
//! Items that wait fill the backlog of their subscription, and a full backlog stops a source that skips no subscriber.
//! The owner of a queue chooses its limit, and must not be able to stop another tenant's source with that choice.

use std::collections::BTreeSet;

use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{Destination, Flow};

use super::Lane;
use super::rendered::Rendered;
use crate::topics::records::skips_full_subscribers;

impl Lane<'_> {
    /// Marks the messages of a batch that the queue takes even beyond its limit.
    ///
    /// An outbox keeps its order. If an item must not wait, then no earlier item may wait either.
    pub(super) fn exempt_from_length_limit(
        self,
        queue: &QueueRecord,
        to: Destination,
        batch: &mut [Rendered],
    ) {
        if !queue.options().length.is_any() {
            return;
        }
        let Some(last) = batch.last().map(|rendered| rendered.item.number) else {
            return;
        };
        let exempt_through = self.last_exempt(queue, to, last);
        for rendered in batch {
            rendered.message.options.ignores_length_limit = rendered.item.number <= exempt_through;
        }
    }

    /// The number of the last item that must not wait, or 0. It reads the outbox only up to `through`, and returns
    /// `through` if such an item follows.
    fn last_exempt(self, queue: &QueueRecord, to: Destination, through: u64) -> u64 {
        let mut exempt: BTreeSet<Flow> = self
            .source
            .with_outboxes(|outboxes| outboxes.flows_to(to).map(|(flow, _)| flow).collect());
        exempt.retain(|flow| self.must_not_wait(flow, queue));
        if exempt.is_empty() {
            return 0;
        }
        self.source.with_outboxes(|outboxes| {
            let flows = outboxes.flows_to(to);
            let mut remaining: u64 = flows
                .filter(|(flow, _)| exempt.contains(flow))
                .map(|(_, items)| items)
                .sum();
            let mut last = 0;
            for item in outboxes
                .items_after(to, 0)
                .take_while(|item| item.number <= through)
            {
                if exempt.contains(&item.flow(to)) {
                    remaining -= 1;
                    last = item.number;
                }
            }
            if remaining > 0 { through } else { last }
        })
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

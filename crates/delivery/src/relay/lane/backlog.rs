//! Enlarges the batches of an outbox that has a backlog.
//!
//! A lane moves one batch per commit, so the size of a batch limits its throughput while commits are slow. The lanes with
//! a backlog for the same partition share the enlargement. A wide fan-out therefore keeps ordinary batches, and other
//! lanes wait no longer behind it.

use std::sync::Arc;

use hikyaku_cluster::extension::DELIVERED_MAX;
use hikyaku_queue::{BATCH_SIZE_MAX, Destination, Feature, Item};

use super::Lane;

/// The largest batch, in ordinary batches. It leaves a quarter of the destination's window to other lanes.
const BATCH_FACTOR_MAX: usize = 6;

// A leader rejects a larger command.
const _: () = assert!(BATCH_FACTOR_MAX * DELIVERED_MAX <= BATCH_SIZE_MAX as usize);

impl Lane<'_> {
    /// Enlarges an ordinary batch if more items wait behind it. Returns a lane with the limits of the new batch, and a guard
    /// that counts the lane as backlogged.
    pub(super) fn enlarge(
        self,
        destination: Destination,
        batch: &mut Vec<(Item, u64)>,
    ) -> (Self, Option<Arc<()>>) {
        if !self.has_backlog(destination, batch)
            || !self
                .node
                .catalogue()
                .formats()
                .supports(Feature::LargeDeliveries)
        {
            return (self, None);
        }
        let share = Arc::clone(&self.relays.of(destination.partition).backlogged_lanes);
        let lanes = Arc::strong_count(&share) - 1;
        let lane = Self {
            batch_factor: self.cap_by_share(destination, (BATCH_FACTOR_MAX / lanes).max(1)),
            ..self
        };
        let larger = lane.next_batch(destination);
        if larger.len() > batch.len() {
            *batch = larger;
        }
        (lane, Some(share))
    }

    /// Whether more items wait behind a batch.
    pub(super) fn has_backlog(self, destination: Destination, batch: &[(Item, u64)]) -> bool {
        let last = batch.last().map_or(u64::MAX, |(item, _)| item.number);
        self.source
            .with_outboxes(|outboxes| outboxes.items_after(destination, last).next().is_some())
    }

    /// Limits a batch factor to the share of background work that the queue's owner has.
    fn cap_by_share(self, destination: Destination, factor: usize) -> usize {
        let Some(queue) = self.node.catalogue().get(destination.queue) else {
            return 1;
        };
        let background = self.node.background();
        match background.share(queue.tenant) {
            Some(share) if (share as usize) < factor => {
                background.note_limited(queue.tenant);
                share as usize
            }
            Some(_) | None => factor,
        }
    }
}

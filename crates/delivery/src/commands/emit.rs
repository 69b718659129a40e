//! Stores events and ticks for their targets.

use bytes::Bytes;
use hikyaku_cluster::CallError;
use hikyaku_cluster::extension::{DELIVERED_MAX, Request, unexpected};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::is_skipped;
use hikyaku_queue::{Emission, Emit, EmitError, Failure, Operation, PartitionId, Reply};

use super::pairing::pair_targets;
use super::topics::PublishError;
use crate::Delivery;
use crate::relay::shared::TopicCounts;

/// The most bodies of one [`Delivery::emit`].
pub const EMIT_BODIES_MAX: usize = DELIVERED_MAX;

/// The most bytes of these bodies: what a leader accepts from another node, less room for their encryption.
pub const EMIT_BYTES_MAX: usize = (4 << 20) - (64 << 10);

impl Delivery {
    /// Stores each event for all of its targets or for none, and returns their results in order. `awaits_delivery` is as
    /// in [`Delivery::publish`].
    pub async fn emit(
        &self,
        source: &QueueRecord,
        partition: PartitionId,
        (mut emit, mut bodies): (Emit, Vec<Bytes>),
        awaits_delivery: bool,
    ) -> Result<Vec<Result<(), EmitError>>, PublishError> {
        if source.is_restoring() {
            return Err(CallError::Restoring.into());
        }
        let sealed = self
            .node
            .keys()
            .seal_messages(source, &mut [], &mut bodies)
            .await;
        sealed.map_err(CallError::from)?;
        let routes = emit.events.iter_mut().flat_map(|event| &mut event.routes);
        let targets = routes.flat_map(|route| &mut route.target);
        pair_targets(&self.node, source, partition, targets);
        let request = Request {
            bodies,
            ..self.node.request(source, partition, Operation::Emit(emit))
        };
        let (emit, results) = match (
            &request.operation,
            self.node.router().call(&request).await?.reply,
        ) {
            (Operation::Emit(emit), Reply::Emitted(results))
                if results.len() == emit.events.len() =>
            {
                (emit, results)
            }
            (_, Reply::Outdated) => return Err(PublishError::Outdated),
            (_, reply) => return Err(unexpected(&reply).into()),
        };
        for (event, result) in emit.events.iter().zip(&results) {
            let dropped = count(&mut self.relays.counts(), event, result);
            self.note_dropped(source, dropped);
            if let Some(guard) = &event.guard {
                self.firing.count(guard, result);
            }
        }
        if awaits_delivery {
            let routes = emit.events.iter().flat_map(|event| &event.routes);
            let targets = routes
                .filter_map(|route| route.target.as_ref().ok().or(route.dead_letter.as_ref()));
            let targets = targets.copied().collect();
            Box::pin(self.wait_for_delivery(partition, targets)).await;
        }
        Ok(results)
    }
}

/// Counts the failures that are decided when an event is stored, and returns the number of dropped copies. The relay
/// counts the deliveries.
fn count(counts: &mut TopicCounts, event: &Emission, result: &Result<(), EmitError>) -> u64 {
    if result.is_err() {
        counts.throttled += u64::from(event.guard.is_none());
        return 0;
    }
    let mut dropped = 0;
    for route in &event.routes {
        match route.target {
            Ok(_) => continue,
            _ if is_skipped(&route.target, route.dead_letter) => continue,
            Err(Failure::Denied) => counts.deliveries.denied += 1,
            Err(_) => counts.deliveries.failed += 1,
        }
        dropped += u64::from(route.dead_letter.is_none());
    }
    dropped
}

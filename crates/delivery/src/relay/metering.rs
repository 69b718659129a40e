//! Counts deliveries in the usage of their source.

use hikyaku_metadata::{Feature, QueueRecord};
use hikyaku_queue::{Item, Operation, Purpose};

use crate::Delivery;

/// Meters the last `inserted` messages of a batch: the queue had the others already, so none counts twice. The queue's
/// owner pays for those whose source is deleted.
pub(super) fn meter(
    delivery: &Delivery,
    queue: &QueueRecord,
    batch: &[Item],
    delivered: &Operation,
    inserted: usize,
) {
    let Operation::Deliver(deliver) = delivered else {
        return;
    };
    // An older metadata leader would store the hour without them.
    if !delivery
        .node
        .catalogue()
        .formats()
        .supports(Feature::DeliveryUsage)
    {
        return;
    }
    let skipped = batch.len().saturating_sub(inserted);
    let messages = deliver.messages[skipped..].iter();
    let mut sizes = messages.map(|(_, message)| u64::from(message.size_bytes));
    let key = |item: &Item| (item.topic, item.purpose == Purpose::Forward);
    for items in batch[skipped..].chunk_by(|one, next| key(one) == key(next)) {
        let source = delivery.node.catalogue().get(items[0].topic);
        let payer = source.as_deref().unwrap_or(queue);
        let bytes = sizes.by_ref().take(items.len()).sum();
        // A move between queues is no delivery.
        if items[0].purpose == Purpose::Forward {
            continue;
        }
        delivery
            .records
            .meter()
            .record_deliveries(payer, items.len() as u64, bytes);
    }
}

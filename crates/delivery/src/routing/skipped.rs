//! Counts the copies that were skipped for a receiver.
//!
//! A subscription's count is in the statistics of the topics, buses and schedule groups that would have stored its copies. A
//! queue's count, which covers all senders, is in its own. The node that skips a copy reports it there, so a crash can miss some.
//! The same report marks a queue that has taken dead letters of deliveries.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use hikyaku_cluster::{CallError, Node};
use hikyaku_metadata::{QueueRecord, QueueRole};
use hikyaku_queue::{Feature, Operation, QueueId, Report, SKIPPED_COPIES, SubscriptionId};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

use super::statistics::{CONCURRENT_READS, sources_of};
use crate::Delivery;
use crate::records::skips_full_subscribers;

/// How often reports are sent.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Adds the copies that this node skips or dead-letters to the counts of their queues. Runs until it is dropped.
///
/// A queue has one report in progress, and a partition its own limit of calls, so an unavailable one delays no other.
pub(crate) async fn report(delivery: Arc<Delivery>) {
    let node = &*delivery.node;
    let new_slots = |_| Semaphore::new(CONCURRENT_READS);
    let slots: Vec<_> = node.router().routes().iter().map(new_slots).collect();
    let (mut running, mut busy) = (FuturesUnordered::new(), BTreeSet::new());
    let mut next_at = Instant::now();
    loop {
        let due = async {
            sleep_until(next_at).await;
            node.queue_reports().take().await
        };
        let reports = tokio::select! {
            biased;
            Some(queue) = running.next() => {
                busy.remove(&queue);
                continue;
            }
            reports = due => reports,
        };
        next_at = Instant::now() + REPORT_INTERVAL;
        if !node.catalogue().formats().supports(Feature::SkippedCopies) {
            continue;
        }
        for (queue, report) in reports {
            match busy.insert(queue) {
                true => {
                    warn_of_skips(&delivery, queue, &report);
                    running.push(send(node, &slots, queue, report).map(move |()| queue));
                }
                false => node.queue_reports().put_back(queue, &report, false),
            }
        }
    }
}

/// Names the receiver's storage limit, because a burst can exhaust a small one although the consumers keep up.
fn warn_of_skips(delivery: &Delivery, id: QueueId, report: &Report) {
    if report.failed > 0
        && let Some(queue) = delivery.node.catalogue().get(id)
        && delivery.copies_log_limit.allows(queue.tenant)
    {
        // The name of a buffer is the id that unsubscribes its endpoint.
        let name = (queue.role() == QueueRole::Queue).then_some(queue.own_name());
        let stored_bytes_limit = delivery.storage_limit(queue.tenant);
        tracing::warn!(tenant = %queue.tenant, queue = name, skipped = report.failed, stored_bytes_limit, "skipped messages for a full subscriber; consume its backlog or raise its tenant's stored_bytes");
    }
}

/// Sends a report in a slot of its queue's first partition, and puts it back if that fails.
async fn send(node: &Node, slots: &[Semaphore], id: QueueId, report: Report) {
    let queue = node.catalogue().get(id);
    let Some(queue) = queue.filter(|queue| queue.role() == QueueRole::Queue) else {
        return;
    };
    let partition = queue.descriptor.spread[0];
    let _slot = slots[partition.0 as usize].acquire().await;
    let request = node.request(&queue, partition, Operation::Report(report.clone()));
    // Boxed, so that a report takes little memory while it waits.
    if let Err(error) = Box::pin(node.router().call(&request)).await {
        let may_have_counted = matches!(error, CallError::Unavailable { no_effect: false });
        node.queue_reports().put_back(id, &report, may_have_counted);
    }
}

/// Those of a queue; `None` while one of its partitions does not respond.
pub async fn for_queue(delivery: &Delivery, queue: &QueueRecord) -> Option<u64> {
    let statistics = delivery.statistics_of(queue, Some(SKIPPED_COPIES)).await;
    let status = statistics.subscriptions.get(&SKIPPED_COPIES);
    statistics
        .is_complete
        .then(|| status.map_or(0, |status| status.counts.failed))
}

/// Those of a subscription that its topic's tenant has sent; `None` if neither the topic nor a bus of that tenant skips any.
pub async fn for_subscription(
    delivery: &Delivery,
    topic: &Arc<QueueRecord>,
    id: SubscriptionId,
) -> Option<u64> {
    let node = &*delivery.node;
    let sources = [vec![Arc::clone(topic)], sources_of(node, topic.tenant)].concat();
    sources
        .iter()
        .find(|source| skips_full_subscribers(node, source))?;
    let mut skipped = 0;
    for chunk in sources.chunks(CONCURRENT_READS) {
        let reads = chunk
            .iter()
            .map(|source| delivery.statistics_of(source, Some(id)));
        for statistics in join_all(reads).await {
            skipped += statistics
                .subscriptions
                .get(&id)
                .map_or(0, |status| status.counts.skipped);
        }
    }
    Some(skipped)
}

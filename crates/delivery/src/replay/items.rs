//! Decides which messages of a history are copied, and where to.

use crate::HistoryPage;
use hikyaku_cluster::Node;
use hikyaku_queue::{Destination, QueueId, ReplayItem, ReplayOrder, ReplayStep, Target};
use hikyaku_sns::publication::Publication;
use hikyaku_sqs::message::stored::StoredMessage;

use super::parties::Parties;
use crate::Delivery;
use crate::topics::fan_out::FanOut;
use crate::topics::render::{QUEUE_MESSAGE, size_bytes};

/// How far a `Timestamp` may be from the cluster's time when its message was stored, in ms.
const TIMESTAMP_TOLERANCE_MS: u64 = 1_000;

/// The step for a page. It fails the replay if the destination is missing even in the current metadata; `None` if that
/// cannot be read now.
pub(super) async fn step(
    delivery: &Delivery,
    parties: &Parties,
    page: HistoryPage,
) -> Option<ReplayStep> {
    let mut items = find(delivery, parties, &page, false).await;
    if items.is_none() {
        delivery.node.control().barrier().await.ok()?;
        items = find(delivery, parties, &page, true).await;
    }
    Some(ReplayStep {
        has_failed: items.is_none(),
        items: items.unwrap_or_default(),
        ..page.step
    })
}

async fn find(
    delivery: &Delivery,
    parties: &Parties,
    page: &HistoryPage,
    is_current: bool,
) -> Option<Vec<ReplayItem>> {
    match page.order.target {
        Some(target) => for_queue(&delivery.node, target, page),
        None => for_subscription(delivery, parties, page, is_current).await,
    }
}

/// Without an end, a subscription gets everything since the order, even if the period starts later.
fn is_in_period(order: &ReplayOrder, at_ms: u64) -> bool {
    match (order.until_ms, order.target) {
        (Some(until_ms), _) => (order.from_ms..=until_ms).contains(&at_ms),
        (None, Some(_)) => at_ms >= order.from_ms,
        (None, None) => at_ms >= order.from_ms.min(order.started_ms),
    }
}

/// A `Timestamp` is from the clock of one node. If that was wrong, the cluster's time decides, so that no replay skips the
/// message.
fn published_ms(publication: &Publication<'_>, stored_ms: u64) -> u64 {
    let timestamp_ms = publication.timestamp_ms();
    match timestamp_ms.abs_diff(stored_ms) <= TIMESTAMP_TOLERANCE_MS {
        true => timestamp_ms,
        false => stored_ms,
    }
}

fn for_queue(node: &Node, queue: QueueId, page: &HistoryPage) -> Option<Vec<ReplayItem>> {
    let record = node.catalogue().get(queue)?;
    // As with a batch, a page goes to one partition of a standard queue.
    let any = node.partition_for(&record, None);
    let messages = page
        .messages
        .iter()
        .filter(|(_, at_ms, _)| is_in_period(&page.order, *at_ms));
    let items = messages.map(|(name, _, body)| {
        let message = StoredMessage::decode(body).ok()?;
        let partition = match record.is_fifo() {
            true => node.partition_for(&record, message.message_group.as_deref()),
            false => any,
        };
        Some(ReplayItem {
            name: *name,
            size_bytes: size_bytes(&message),
            target: Ok(Target {
                destination: Destination { queue, partition },
                format: QUEUE_MESSAGE,
                is_buffer: false,
            }),
            dead_letter: None,
        })
    });
    items.collect()
}

/// Matches each message as a publish does. `is_current`: whether the catalogue was just read behind a barrier.
async fn for_subscription(
    delivery: &Delivery,
    parties: &Parties,
    page: &HistoryPage,
    is_current: bool,
) -> Option<Vec<ReplayItem>> {
    let node = &*delivery.node;
    let (slots, tenant) = (&delivery.filter_slots, parties.requester);
    let parse = || {
        delivery
            .plans
            .of(node.catalogue(), parties.source.descriptor.id)
    };
    let plan = slots.run_once(node, tenant, parse).await?;
    let mut subscriptions = plan.subscriptions.iter();
    // Another order in a stale catalogue may come with an older filter. In a current one it must not fail the replay,
    // because the partition would forget which messages it has withheld.
    let subscription = subscriptions.find(|planned| {
        let is_recent = is_current || planned.record.replay() == Some(page.order);
        planned.record.key.id == page.order.id && planned.is_confirmed && is_recent
    })?;
    let subscriptions = std::slice::from_ref(subscription);
    // `None` fails the replay; `Some(None)` passes the message over.
    let item_of = |index: usize| {
        let (name, stored_ms, body) = &page.messages[index];
        let publication = Publication::decode(body)?;
        let is_withheld = *name > page.last_before_order;
        if !is_withheld && !is_in_period(&page.order, published_ms(&publication, *stored_ms)) {
            return Some(None);
        }
        let (arn, message) = (publication.topic_arn(), publication.message());
        let mut fan_out = FanOut::new(node, &delivery.queues, subscriptions, arn, &[&message]);
        let Some(route) = fan_out.subscribers.pop()?.routes.pop() else {
            return Some(None);
        };
        if fan_out.has_unresolved_queue && (!is_current || route.dead_letter.is_none()) {
            return None;
        }
        Some(Some(ReplayItem {
            name: *name,
            size_bytes: u32::try_from(message.size_bytes).unwrap_or(u32::MAX),
            target: route.target,
            dead_letter: route.dead_letter,
        }))
    };
    let items = slots.run(node, tenant, page.messages.len(), item_of).await;
    let items: Option<Vec<_>> = items.into_iter().collect();
    Some(items?.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use hikyaku_queue::SubscriptionId;

    use super::*;

    #[test]
    fn new_messages_follow_a_replay_whose_starting_point_is_ahead_of_its_order() {
        let open_ended = ReplayOrder {
            id: SubscriptionId([1; 16]),
            started_ms: 1_000,
            from_ms: 5_000,
            until_ms: None,
            target: None,
            rate: None,
            is_cancelled: false,
        };
        let bounded = ReplayOrder {
            until_ms: Some(6_000),
            ..open_ended
        };
        let included = |order| [999, 1_000, 5_000, 6_001].map(|at_ms| is_in_period(&order, at_ms));
        assert_eq!(included(open_ended), [false, true, true, true]);
        assert_eq!(included(bounded), [false, false, true, false]);
    }
}

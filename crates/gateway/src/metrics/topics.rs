//! The metrics of topics. `DescribeTopic` has the same counts by subscription.

use std::sync::atomic::Ordering;

use hikyaku_cluster::Node;
use hikyaku_delivery::{Delivery, WebhookUsage};
use hikyaku_metadata::QueueRole;
use hikyaku_prometheus::write_metrics;

pub(super) fn write(page: &mut String, delivery: &Delivery) {
    let node = delivery.node();
    let (topics, subscriptions) = node.catalogue().topic_totals();
    let (backlog, oldest_ms) = backlog(node, subscriptions > 0);
    let counts = delivery.topic_counts();
    let deliveries = [
        ("delivered", counts.deliveries.delivered),
        ("filtered", counts.deliveries.filtered),
        ("denied", counts.deliveries.denied),
        ("failed", counts.deliveries.failed),
        ("dead_lettered", counts.deliveries.dead_lettered),
    ];
    let background = node.background_load();
    write_metrics! { page;
        gauge hikyaku_topics "Topics in the cluster." => topics;
        gauge hikyaku_subscriptions "Subscriptions in the cluster." => subscriptions;
        gauge hikyaku_topic_backlog_messages "Deliveries that wait in the partitions that this node leads." => backlog;
        gauge hikyaku_topic_backlog_oldest_seconds "Age of the oldest delivery that waits in the partitions that this node leads." =>
            oldest_ms as f64 / 1e3;
        counter hikyaku_topic_published_total "Messages published, without duplicates." => counts.published;
        counter hikyaku_topic_throttled_total "Publishes rejected because the backlog of a subscription is full." => counts.throttled;
        counter hikyaku_topic_deliveries_total[outcome] "Published messages by their outcome for each subscription." => deliveries;
        counter hikyaku_topic_dropped_total "Denied and failed deliveries that had no dead-letter queue." => counts.dropped;
        counter hikyaku_topic_skipped_total "Copies that partitions skipped for full subscribers while this node led them." => node.skipped_copies();
        gauge hikyaku_background_jobs "Batches of deliveries and steps of replays that wait for their tenant's turn." => background.waiting;
        counter hikyaku_background_wait_seconds_total "Time that deliveries and replays have waited for their tenant's turn." =>
            background.waited.as_secs_f64();
    }
}

pub(crate) fn write_webhooks(page: &mut String, delivery: &Delivery) {
    let by_tenant = delivery.webhook_usage();
    let total = |field: fn(&WebhookUsage) -> usize| by_tenant.values().map(field).sum::<usize>();
    write_metrics! { page;
        gauge hikyaku_webhook_requests "Requests to HTTP subscriptions in progress." => total(|usage| usage.requests);
        gauge hikyaku_webhook_requests_max "Limit for requests to HTTP subscriptions, derived from the open file limit." =>
            delivery.config.webhooks.requests();
        gauge hikyaku_webhook_body_bytes "Body memory held by requests to HTTP subscriptions." => total(|usage| usage.body_bytes);
        gauge hikyaku_webhook_waiting_subscriptions "HTTP subscriptions that wait for their tenant's share of requests or memory." =>
            total(|usage| usage.waiting);
    }
}

pub(crate) fn write_events(page: &mut String, delivery: &Delivery) {
    write_metrics! { page;
        counter hikyaku_events_without_bus_total "Events that were accepted and dropped because their bus does not exist." =>
            delivery.events_without_bus.load(Ordering::Relaxed);
    }
}

/// The deliveries in outboxes and in the buffers of HTTP subscriptions, and the age of the oldest in ms.
fn backlog(node: &Node, may_have_buffers: bool) -> (u64, u64) {
    let (mut messages, mut oldest_ms) = (0, 0);
    for partition in node
        .partitions()
        .iter()
        .filter(|it| it.leadership().serving)
    {
        let wall_ms = node.clock().wall_ms();
        partition.with_outboxes(|outboxes| {
            messages += outboxes.item_count() as u64;
            let ages = outboxes
                .ends()
                .map(|(_, first, _)| wall_ms.saturating_sub(first.appended_at_ms()));
            oldest_ms = ages.fold(oldest_ms, u64::max);
        });
        let Some(now_ms) = partition.now_ms().filter(|_| may_have_buffers) else {
            continue;
        };
        for (queue, (count, oldest_at)) in partition.buffered() {
            if node
                .catalogue()
                .get(queue)
                .is_some_and(|it| it.role() == QueueRole::Buffer)
            {
                messages += count;
                oldest_ms = oldest_ms.max(now_ms.saturating_sub(oldest_at));
            }
        }
    }
    (messages, oldest_ms)
}

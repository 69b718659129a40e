//! Runs a pusher for each HTTP subscription whose buffer this node leads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::pusher::Pusher;
use crate::Delivery;

/// How soon a change of leadership is noticed. Without HTTP subscriptions there is no timer.
const LEADERSHIP_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is dropped, which stops the pushers. What they had received becomes visible again.
pub(crate) async fn supervise(delivery: Arc<Delivery>) {
    let node = &delivery.node;
    let (catalogue, router) = (node.catalogue(), node.router());
    let mut synced = catalogue.watch_synced();
    let mut running = BTreeMap::new();
    let (mut seen, mut subscriptions, mut led) = (0, Vec::new(), Vec::new());
    loop {
        synced.borrow_and_update();
        let changed = catalogue.changed_url_subscriptions(&mut seen);
        let partitions = node.partitions().into_iter().map(|it| it.partition());
        let led_now: Vec<_> = partitions.filter(|it| router.leads(*it)).collect();
        if changed.is_some() || led_now != led {
            (subscriptions, led) = (changed.unwrap_or(subscriptions), led_now);
            let mut before = std::mem::take(&mut running);
            for subscription in &subscriptions {
                let buffer = catalogue.buffer_of(subscription);
                let Some(buffer) = buffer.filter(|it| led.contains(&it.descriptor.spread[0]))
                else {
                    continue;
                };
                let id = subscription.key.id;
                let task = before.remove(&id).unwrap_or_else(|| {
                    let state = (Arc::clone(&delivery), Arc::clone(subscription), buffer);
                    node.supervisor().spawn_restarting(
                        "webhook",
                        state,
                        |(delivery, subscription, buffer)| {
                            Pusher::new(delivery, &subscription, buffer).run()
                        },
                    )
                });
                running.insert(id, task);
            }
        }
        tokio::select! {
            // The sender belongs to the catalogue, so it is never gone.
            _ = synced.changed() => {}
            () = tokio::time::sleep(LEADERSHIP_INTERVAL), if !subscriptions.is_empty() => {}
        }
    }
}

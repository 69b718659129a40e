//! Bounds what a full tenant inherits from deleted topics and ended subscriptions. Their publishers no longer pay for it,
//! so they could otherwise leave any amount behind.
//!
//! Each stalled lane gives up the same fraction of its inherited bytes, oldest first, so lanes need no coordination.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use hikyaku_cluster::extension::{Request, is_inherited};
use hikyaku_queue::{Destination, Feature, Flow, Operation, QueueId, Reply};

use super::Lane;

/// The most items in one command, which then has 20 KB.
const DISCARDED_MAX: usize = 2_000;

/// How long the totals of stored bytes take to show a discard. Acting on older ones would repeat it.
const TOTALS_DELAY: Duration = Duration::from_secs(2);

impl Lane<'_> {
    /// Gives up this outbox's part of the inherited bytes above its owner's limit. The next stall retries a failure.
    pub(super) async fn discard_excess(self, destination: Destination) {
        if self.excess(destination).await.is_none() {
            return;
        }
        let mut flows = self.inherited_flows(destination);
        // A stale catalogue takes a new subscription for one that has ended.
        if flows.is_empty() || self.node.control().barrier().await.is_err() {
            return;
        }
        let Some(fraction) = self.excess(destination).await else {
            return;
        };
        flows.retain(|flow, _| is_inherited(*flow, self.node.catalogue()));
        let mut bytes_left = (flows.values().sum::<u64>() as f64 * fraction).round() as u64;
        let source = self.source.partition();
        let mut after = self.relays.of(source).taken_by(destination);
        let now_ms = self.source.now_ms();
        loop {
            let items: Vec<u64> = self.source.with_outboxes(|outboxes| {
                let waiting = outboxes.items_after(destination, after);
                let inherited = waiting.filter(|item| flows.contains_key(&item.flow(destination)));
                let chosen = inherited.take(DISCARDED_MAX).map_while(|item| {
                    // Rounds at random: always rounding up would empty every outbox that has one item.
                    let random =
                        BuildHasherDefault::<DefaultHasher>::new().hash_one((item.number, now_ms));
                    let is_excess = bytes_left > random % u64::from(item.size_bytes.max(1));
                    bytes_left = bytes_left.saturating_sub(item.size_bytes.into());
                    is_excess.then_some(item.number)
                });
                chosen.collect()
            });
            let Some(last) = items.last() else {
                break;
            };
            after = *last;
            let request = Request::new(
                source,
                QueueId(0),
                Operation::Discard { destination, items },
            );
            let response = self.node.router().call(&request).await;
            if !response.is_ok_and(|response| response.reply == Reply::Recorded) {
                break;
            }
        }
        tokio::time::sleep(TOTALS_DELAY).await;
    }

    async fn excess(self, destination: Destination) -> Option<f64> {
        let catalogue = self.node.catalogue();
        if !catalogue.formats().supports(Feature::DiscardBacklog) {
            return None;
        }
        let queue = catalogue.get(destination.queue)?;
        self.quota(&queue, destination).await?.inherited_excess(
            &self.relays.grace_periods,
            Duration::from_millis(self.delivery.config.inherited_grace_ms),
        )
    }

    /// The inherited flows of an outbox, with their bytes.
    fn inherited_flows(self, destination: Destination) -> BTreeMap<Flow, u64> {
        let mut flows: BTreeMap<Flow, u64> = self.source.group().with_machine(|machine| {
            let all = machine.0.waiting_bytes();
            all.filter(|(flow, _)| flow.destination == destination)
                .collect()
        });
        flows.retain(|flow, bytes| *bytes > 0 && is_inherited(*flow, self.node.catalogue()));
        flows
    }
}

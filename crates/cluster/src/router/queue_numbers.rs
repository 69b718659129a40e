//! The statistics of a tenant's queues, or of queues by id, requested from the leaders of their partitions at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use hikyaku_metadata::TenantId;
use hikyaku_proto::node as wire;
use hikyaku_queue::{Counts, Descriptor, PartitionId, QueueId};

use super::Router;
use super::counts::{counts_from_wire, counts_to_wire};
use super::pages::{all_pages, page};
use crate::metadata::catalogue::Catalogue;
use crate::partition::MessageRates;

/// How long a leader may take to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// By what factor arrivals must exceed departures in a growing queue. Consumers that keep up are a little behind at times.
const GROWTH_FACTOR_MIN: f64 = 1.05;

/// What a queue has, over all its partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct QueueNumbers {
    /// How many messages there are, by what they wait for.
    pub counts: Counts,
    /// The bytes of their bodies and attributes.
    pub stored_bytes: u64,
    /// The age of the oldest message.
    pub oldest_ms: u64,
    /// How many arrive and leave in a second.
    pub rates: MessageRates,
}

impl QueueNumbers {
    /// Whether messages wait, and sends outpace deletes. Dead letters count for both of their queues; redrives, moves and
    /// expiry do not count.
    pub fn is_growing(&self) -> bool {
        let waiting = self.counts.visible + self.counts.delayed;
        let arrivals = self.rates.sent + self.rates.dead_letters_received;
        let departures = self.rates.deleted + self.rates.dead_lettered;
        waiting > 0 && arrivals > GROWTH_FACTOR_MIN * departures
    }

    fn add(&mut self, more: Self) {
        self.counts.add(more.counts);
        self.stored_bytes += more.stored_bytes;
        self.oldest_ms = self.oldest_ms.max(more.oldest_ms);
        self.rates.add(more.rates);
    }
}

/// The queues whose numbers are requested.
#[derive(Clone, Copy, Debug)]
pub enum QueueSet<'a> {
    /// All queues of a tenant.
    Tenant(TenantId),
    /// These queues. A leader of a release before 0.4.0 counts as not responding.
    Ids(&'a [QueueId]),
}

/// The numbers of a set of queues.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AllQueueNumbers {
    /// By queue. One without messages may be missing.
    pub queues: BTreeMap<QueueId, QueueNumbers>,
    /// The partitions of these queues whose leader did not respond.
    missing: BTreeSet<PartitionId>,
}

impl AllQueueNumbers {
    /// Whether the numbers of all queues are complete.
    pub fn is_complete(&self) -> bool {
        self.missing.is_empty()
    }

    /// Whether those of one queue are.
    pub fn covers(&self, queue: &Descriptor) -> bool {
        queue
            .visited()
            .all(|partition| !self.missing.contains(&partition))
    }
}

impl Router {
    /// The numbers of queues in the partitions that are led here.
    pub fn queue_numbers_here(
        &self,
        set: QueueSet<'_>,
        catalogue: &Catalogue,
    ) -> BTreeMap<QueueId, QueueNumbers> {
        let mut queues = BTreeMap::<QueueId, QueueNumbers>::new();
        let wanted: Vec<QueueId> = match set {
            QueueSet::Tenant(tenant) => {
                let records = catalogue.list(tenant, "", None, usize::MAX);
                records.iter().map(|it| it.descriptor.id).collect()
            }
            QueueSet::Ids(ids) => ids.to_vec(),
        };
        let handles = self.routes().iter().filter_map(|route| route.replica());
        for handle in handles.filter(|handle| handle.leadership().serving) {
            let now_ms = handle.now_ms().unwrap_or(0);
            let mut rates = handle.message_rates();
            for (queue, counts, stored_bytes) in handle.numbers_of(&wanted, now_ms) {
                let oldest = counts.oldest_sent_at;
                queues.entry(queue).or_default().add(QueueNumbers {
                    counts,
                    stored_bytes,
                    oldest_ms: oldest.map_or(0, |at| now_ms.saturating_sub(at)),
                    rates: rates.remove(&queue).unwrap_or_default(),
                });
            }
        }
        queues
    }

    /// The numbers of queues in all partitions.
    pub fn queue_numbers<'a>(
        &'a self,
        set: QueueSet<'a>,
        catalogue: &'a Catalogue,
    ) -> BoxFuture<'a, AllQueueNumbers> {
        Box::pin(async move {
            tokio::select! {
                biased;
                numbers = self.ask_leaders(set, catalogue) => numbers,
                // All are asked again, because the responses so far lack the partitions that have moved.
                () = self.leader_node_replaced() => self.ask_leaders(set, catalogue).await,
            }
        })
    }

    /// Completes once all partitions of one of the present leaders are served by other nodes.
    async fn leader_node_replaced(&self) {
        let mut successions = BTreeMap::<u64, Vec<_>>::new();
        for (route, partition) in self.routes().iter().zip((0..).map(PartitionId)) {
            if let Some(leader) = route.leader().node {
                successions.entry(leader).or_default().push(async move {
                    route.replaced(leader).await;
                    // A new leader omits its partition until it serves. It counts a queue, even a missing one, only then.
                    self.counts(partition, QueueId(0)).await.ok();
                });
            }
        }
        let mut nodes: FuturesUnordered<_> = successions.into_values().map(join_all).collect();
        if nodes.next().await.is_none() {
            std::future::pending().await
        }
    }

    /// The partitions that may have messages of the queues: all, if one of them is unknown here.
    fn partitions_of(&self, set: QueueSet<'_>, catalogue: &Catalogue) -> BTreeSet<PartitionId> {
        let records: Option<Vec<_>> = match set {
            QueueSet::Tenant(tenant) => Some(catalogue.list(tenant, "", None, usize::MAX)),
            QueueSet::Ids(ids) => ids.iter().map(|id| catalogue.get(*id)).collect(),
        };
        match records {
            Some(records) => records
                .iter()
                .flat_map(|record| record.descriptor.visited())
                .collect(),
            None => (0..).map(PartitionId).take(self.routes().len()).collect(),
        }
    }

    async fn ask_leaders(&self, set: QueueSet<'_>, catalogue: &Catalogue) -> AllQueueNumbers {
        let mut all = AllQueueNumbers::default();
        let mut by_leader = BTreeMap::<u64, Vec<PartitionId>>::new();
        for partition in self.partitions_of(set, catalogue) {
            match self.route(partition).and_then(|route| route.leader().node) {
                Some(leader) => by_leader.entry(leader).or_default().push(partition),
                None => all.missing.extend([partition]),
            }
        }
        let answers = by_leader.keys().map(|&node| async move {
            if node == self.node {
                return Some(self.queue_numbers_here(set, catalogue));
            }
            let queues = all_pages(|from| async move {
                let (tenant, queues) = match set {
                    QueueSet::Tenant(tenant) => (tenant.to_string(), Vec::new()),
                    QueueSet::Ids(ids) => (String::new(), ids.iter().map(|it| it.0).collect()),
                };
                let by_id = !queues.is_empty();
                let request = wire::QueueNumbersRequest {
                    tenant,
                    from,
                    queues,
                };
                let page = self
                    .peers
                    .queue_numbers(node, request, ANSWER_LIMIT)
                    .await
                    .ok()?;
                (page.by_id == by_id).then_some((page.queues, page.next))
            });
            Some(numbers_from_wire(queues.await?))
        });
        for (answer, partitions) in join_all(answers).await.into_iter().zip(by_leader.values()) {
            if answer.is_none() {
                all.missing.extend(partitions);
            }
            for (queue, numbers) in answer.into_iter().flatten() {
                all.queues.entry(queue).or_default().add(numbers);
            }
        }
        for (queue, numbers) in &mut all.queues {
            if let Some(record) = catalogue.get(*queue) {
                numbers.counts.share_limits(&record.descriptor);
            }
        }
        all
    }
}

/// A page of the response to another node.
pub fn numbers_to_wire(
    queues: BTreeMap<QueueId, QueueNumbers>,
    request: &wire::QueueNumbersRequest,
    message_bytes_max: usize,
) -> wire::QueueNumbersResponse {
    let queues = queues
        .into_iter()
        .map(|(queue, numbers)| wire::QueueNumbers {
            queue: queue.0,
            counts: Some(counts_to_wire(numbers.counts)),
            stored_bytes: numbers.stored_bytes,
            oldest_ms: numbers.oldest_ms,
            sent_per_second: numbers.rates.sent,
            deleted_per_second: numbers.rates.deleted,
            dead_lettered_per_second: numbers.rates.dead_lettered,
            dead_letters_received_per_second: numbers.rates.dead_letters_received,
        });
    let (queues, next) = page(queues, |it| it.queue, request.from, message_bytes_max);
    wire::QueueNumbersResponse {
        queues,
        next,
        by_id: !request.queues.is_empty(),
    }
}

fn numbers_from_wire(queues: Vec<wire::QueueNumbers>) -> BTreeMap<QueueId, QueueNumbers> {
    let queues = queues.into_iter().map(|queue| {
        let numbers = QueueNumbers {
            counts: counts_from_wire(queue.counts.unwrap_or_default()),
            stored_bytes: queue.stored_bytes,
            oldest_ms: queue.oldest_ms,
            rates: MessageRates {
                sent: queue.sent_per_second,
                deleted: queue.deleted_per_second,
                dead_lettered: queue.dead_lettered_per_second,
                dead_letters_received: queue.dead_letters_received_per_second,
            },
        };
        (QueueId(queue.queue), numbers)
    });
    queues.collect()
}

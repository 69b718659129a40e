//! The recent consumption of queues across the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_metadata::{GroupKey, TenantId};
use hikyaku_proto::node as wire;
use hikyaku_queue::{Descriptor, PartitionId, QueueId};

use super::outcomes::Outcomes;
use super::recent::QueueConsumption;
use super::table::{CONSUMER_LIFE, OutcomeTotals};
use super::traffic::Traffic;
use crate::metadata::cluster_view::ClusterView;
use crate::node::Node;

/// How long a node may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The most queues in one request. Each takes up to 2 KiB in the response.
const QUEUES_PER_REQUEST: usize = 500;

/// The recent past of some queues.
#[derive(Debug, Default)]
pub struct ConsumptionReport {
    /// An idle queue is missing.
    pub queues: BTreeMap<QueueId, QueueConsumption>,
    /// The partitions whose leader responded.
    covered: BTreeSet<PartitionId>,
    /// The storage members that did not respond, each with the groups of which it has a replica.
    silent_members: BTreeMap<u64, BTreeSet<GroupKey>>,
}

impl ConsumptionReport {
    /// Whether the leaders of all partitions of a queue responded.
    pub fn covers(&self, queue: &Descriptor) -> bool {
        queue
            .visited()
            .all(|partition| self.covered.contains(&partition))
    }

    /// Whether the nodes with a replica of a queue's partitions responded too. A former leader keeps what it has observed.
    pub fn covers_replicas(&self, queue: &Descriptor) -> bool {
        let has_replica = |groups: &BTreeSet<GroupKey>| {
            queue
                .visited()
                .any(|partition| groups.contains(&GroupKey::Partition(partition)))
        };
        self.covers(queue) && !self.silent_members.values().any(has_replica)
    }

    /// Whether every storage member responded. Even one without a replica may have led a partition before.
    pub fn covers_members(&self) -> bool {
        self.silent_members.is_empty()
    }
}

impl Node {
    /// Asks every storage member and running process, because it may have led the partitions of these queues before.
    pub async fn consumption(&self, queues: &[QueueId], with_consumers: bool) -> ConsumptionReport {
        let members = self.storage_members();
        let mut nodes = self.running_processes();
        nodes.extend(&members);
        nodes.insert(self.id());
        let mut by_leader: BTreeMap<u64, Vec<PartitionId>> =
            nodes.into_iter().map(|node| (node, Vec::new())).collect();
        for (route, partition) in self.router().routes().iter().zip((0..).map(PartitionId)) {
            if let Some(leader) = route.leader().node {
                by_leader.entry(leader).or_default().push(partition);
            }
        }
        let requests = by_leader
            .keys()
            .map(|node| self.consumption_on(*node, queues, with_consumers));
        let mut report = ConsumptionReport::default();
        for (response, (node, partitions)) in join_all(requests).await.into_iter().zip(&by_leader) {
            let Some(queues) = response else {
                if members.contains(node) {
                    let groups = self.catalogue().replicas_on(*node).into_keys();
                    report.silent_members.insert(*node, groups.collect());
                }
                continue;
            };
            report.covered.extend(partitions);
            for queue in queues {
                report
                    .queues
                    .entry(QueueId(queue.queue))
                    .or_default()
                    .add(queue);
            }
        }
        report
    }

    /// The outcomes that this node has counted as a leader; see `ConsumptionTable::totals`.
    pub fn outcome_totals(
        &self,
        max: usize,
        owner_if_wanted: impl Fn(QueueId) -> Option<TenantId>,
    ) -> Vec<OutcomeTotals> {
        self.view().consumption.totals(max, owner_if_wanted)
    }

    /// The messages that this node has counted as a leader; see `TrafficTable::busiest`.
    pub fn busiest_queues(
        &self,
        max: usize,
        owner_if_wanted: impl Fn(QueueId) -> Option<TenantId>,
    ) -> Vec<(QueueId, Traffic)> {
        let traffic = &self.view().consumption.traffic;
        traffic.busiest(max, owner_if_wanted)
    }

    /// Counts dead letters of subscriptions, rules or schedules that a queue has taken from this node.
    pub fn note_dead_letters(&self, queue: QueueId, count: u32) {
        let outcomes = Outcomes {
            dead_letters_received: count.into(),
            ..Outcomes::default()
        };
        self.view().consumption.add(&[(queue, outcomes)].into());
        self.queue_reports().add_dead_letters(queue, count);
    }

    fn storage_members(&self) -> BTreeSet<u64> {
        let cluster = self.catalogue().cluster();
        let records = cluster.iter().flat_map(|cluster| &cluster.nodes);
        records
            .filter(|record| record.is_member() && record.storage)
            .map(|record| record.node)
            .collect()
    }

    async fn consumption_on(
        &self,
        node: u64,
        queues: &[QueueId],
        with_consumers: bool,
    ) -> Option<Vec<wire::QueueConsumption>> {
        let (view, mut found) = (self.view(), Vec::new());
        for chunk in queues.chunks(QUEUES_PER_REQUEST) {
            let queues = chunk.iter().map(|queue| queue.0).collect();
            let request = wire::ConsumptionRequest {
                queues,
                with_consumers,
                ..Default::default()
            };
            let response = if node == view.node {
                tokio::task::yield_now().await;
                view.consumption_here(&request)
            } else {
                view.peers
                    .consumption(node, request, RESPONSE_TIMEOUT)
                    .await
                    .ok()?
            };
            found.extend(response.queues);
        }
        Some(found)
    }
}

impl ClusterView {
    /// The response to a reader, or to a process that reports its waiting polls.
    pub fn consumption_here(
        &self,
        request: &wire::ConsumptionRequest,
    ) -> wire::ConsumptionResponse {
        if let Some(process) = request.reporter {
            self.consumption
                .set_waiting_polls(process, &request.waiting);
            return wire::ConsumptionResponse::default();
        }
        let recent = request.queues.iter().map(|queue| {
            let found = self
                .consumption
                .recent(QueueId(*queue), request.with_consumers);
            (QueueId(*queue), found.unwrap_or_default())
        });
        let mut queues: Vec<_> = recent.collect();
        let handles = self
            .router
            .routes()
            .iter()
            .filter_map(|route| route.replica());
        for handle in handles.filter(|handle| handle.leadership().serving) {
            let now_ms = handle.now_ms().unwrap_or(0);
            let led_ms = now_ms.saturating_sub(handle.leading_since_ms());
            handle.group().with_machine(|machine| {
                for (queue, found) in &mut queues {
                    let oldest = machine.0.oldest_lifetime(*queue);
                    let oldest_ms = oldest.map_or(0, |(sent_at, _)| now_ms.saturating_sub(sent_at));
                    found.oldest_ms = found.oldest_ms.max(oldest_ms);
                    found.may_have_consumers |=
                        led_ms < oldest_ms.min(CONSUMER_LIFE.as_millis() as u64);
                    found.takes_dead_letters |= machine.0.takes_dead_letters(*queue);
                }
            });
        }
        queues.retain(|(_, found)| *found != QueueConsumption::default());
        let queues = queues
            .into_iter()
            .map(|(queue, found)| found.into_wire(queue.0));
        wire::ConsumptionResponse {
            queues: queues.collect(),
        }
    }
}

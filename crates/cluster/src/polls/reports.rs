//! Reports the polls that wait in this process to the leader of each queue's first partition, for operators.
//!
//! A router accepts no requests from other processes, so a reader could not collect these numbers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_proto::node as wire;

use super::wait_list::WaitList;
use crate::consumer::Consumer;
use crate::consumption::CONSUMERS_REPORTED;
use crate::metadata::cluster_view::ClusterView;

/// The time between two reports, and the time limit of one.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// The most consumers in the report to one node: under 3 MiB.
const CONSUMERS_MAX: usize = 8_192;

/// Sends the reports of this process.
#[derive(Default)]
pub struct Reporter {
    /// The nodes whose latest report had polls. They get the next report even if it is empty.
    recipients: Vec<u64>,
}

impl Reporter {
    /// Sends at most one request to each node.
    pub async fn report(&mut self, view: &ClusterView, lists: &[Arc<WaitList>]) {
        let mut reports = polls_by_leader(view, lists);
        let recipients = reports.keys().copied().collect();
        for node in std::mem::replace(&mut self.recipients, recipients) {
            reports.entry(node).or_default();
        }
        let mut requests = Vec::new();
        for (node, mut waiting) in reports {
            waiting.truncate(CONSUMERS_MAX);
            if node == view.node {
                view.consumption.set_waiting_polls(node, &waiting);
                continue;
            }
            let request = wire::ConsumptionRequest {
                reporter: Some(view.node),
                waiting,
                ..Default::default()
            };
            requests.push(view.peers.consumption(node, request, REPORT_INTERVAL));
        }
        // The next report replaces a lost one.
        join_all(requests).await;
    }
}

fn polls_by_leader(
    view: &ClusterView,
    lists: &[Arc<WaitList>],
) -> BTreeMap<u64, Vec<wire::WaitingPolls>> {
    let mut reports: BTreeMap<u64, Vec<wire::WaitingPolls>> = BTreeMap::new();
    for list in lists {
        let partition = list.partitions[0];
        let Some(leader) = view
            .router
            .route(partition)
            .and_then(|route| route.leader().node)
        else {
            continue;
        };
        let consumers = list.consumers();
        let mut counts: BTreeMap<_, (&Consumer, u32)> = BTreeMap::new();
        for (consumer, polls) in &consumers {
            counts.entry(consumer.identity()).or_insert((consumer, 0)).1 += polls;
        }
        for (consumer, polls) in counts.into_values().take(CONSUMERS_REPORTED) {
            reports.entry(leader).or_default().push(wire::WaitingPolls {
                queue: list.queue.0,
                partition: partition.0,
                consumer: consumer.to_wire(),
                polls,
            });
        }
    }
    reports
}

//! Sends the probes of one queue to several partitions of a node, in one request.
//!
//! A batch has one attempt, and ends with its first probe. The caller decides what to send again.

use std::time::Duration;

use futures_util::future::{OptionFuture, select_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use hikyaku_proto::node as wire;
use hikyaku_queue::{Command, PartitionId, QueueId, RequestId};
use tokio::time::Instant;

use super::{Request, Router};
use crate::clock::millis;
use crate::partition::PartitionHandle;

/// How long a batch may wait. Its caller replaces it sooner.
const BATCH_WAIT: Duration = Duration::from_mins(2);

impl Router {
    /// Probes at least one partition that `node` leads, and returns the probes that end first.
    ///
    /// Returns no probe if the request fails.
    pub(crate) async fn probe_batch(
        &self,
        node: u64,
        request: wire::ProbeBatchRequest,
    ) -> Vec<wire::EndedProbe> {
        let mut replacements = Vec::with_capacity(request.partitions.len());
        for &partition in &request.partitions {
            replacements.push(Box::pin(async move {
                if let Some(route) = self.route(PartitionId(partition)) {
                    route.replaced(node).await;
                }
                partition
            }));
        }
        let response = async move {
            if node == self.node {
                return self.probe_batch_here(request).await;
            }
            let response = self.peers.probe_batch(node, request, BATCH_WAIT).await;
            response.unwrap_or_default()
        };
        tokio::select! {
            biased;
            response = response => response.ended,
            // A frozen or unreachable node does not report that it has lost a partition.
            (partition, _, _) = select_all(replacements) => {
                vec![wire::EndedProbe { partition, receivable: None }]
            }
        }
    }

    /// Runs a batch of probes at the replicas of this node.
    pub(crate) async fn probe_batch_here(
        &self,
        request: wire::ProbeBatchRequest,
    ) -> wire::ProbeBatchResponse {
        let queue = QueueId(request.queue);
        let until = Instant::now() + BATCH_WAIT;
        let mut probes = FuturesUnordered::new();
        for partition in request.partitions.into_iter().take(self.routes.len()) {
            let handle = self.partition(PartitionId(partition));
            let probe =
                handle.map(|handle| handle.probe(self.probe_command(&handle, queue), until));
            probes.push(async move {
                wire::EndedProbe {
                    partition,
                    receivable: OptionFuture::from(probe).await.flatten(),
                }
            });
        }
        let mut ended = Vec::new();
        ended.extend(probes.next().await);
        // The other partitions of a backlog respond meanwhile, so that one response reports them all.
        tokio::task::yield_now().await;
        while let Some(Some(probe)) = probes.next().now_or_never() {
            ended.push(probe);
        }
        wire::ProbeBatchResponse { ended }
    }

    fn probe_command(&self, handle: &PartitionHandle, queue: QueueId) -> Command {
        let now_ms = handle.now_ms().unwrap_or(0);
        Command {
            request_id: RequestId::at(now_ms, self.entropy.draw_u128()),
            not_after: now_ms + millis(self.budget),
            queue,
            descriptor_version: 0,
            operation: Request::probe(handle.partition(), queue, BATCH_WAIT).operation,
        }
    }
}

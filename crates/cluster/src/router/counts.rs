//! Counts of messages, asked of partition leaders. They cost no log entry, and hand nothing out.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use hikyaku_proto::node as wire;
use hikyaku_queue::{Counts, Descriptor, PartitionId, QueueId, QueueOptions, QuietCounts};
use hikyaku_raft::PeerError;
use tokio::time::{Instant, timeout};

use super::{ATTEMPT_LIMIT, CallError, Router};

/// How long a leader may take to answer [`Router::peek_counts`].
const PEEK_LIMIT: Duration = Duration::from_millis(500);

/// How long a count may take on the forward stream before it is also requested by gRPC.
const FALLBACK_AFTER: Duration = Duration::from_millis(250);

impl Router {
    /// Counts a queue's messages at the partition's leader. Retries until the router's time is over.
    pub fn counts(
        &self,
        partition: PartitionId,
        queue: QueueId,
    ) -> BoxFuture<'_, Result<Counts, CallError>> {
        Box::pin(async move {
            let attempt = || self.counts_attempt(partition, queue, ATTEMPT_LIMIT);
            self.retry_read(partition, attempt).await
        })
    }

    /// Counts a queue's messages at the partition's leader, if it answers at once.
    pub async fn peek_counts(&self, partition: PartitionId, queue: QueueId) -> Option<Counts> {
        self.counts_attempt(partition, queue, PEEK_LIMIT).await
    }

    /// Counts a queue's messages in several partitions, with one request per node. A partition is missing if its leader
    /// does not respond at once. The counts may lack ages, noisy groups and quiet counts.
    pub(crate) async fn peek_each(
        &self,
        partitions: &[PartitionId],
        queue: QueueId,
    ) -> BTreeMap<PartitionId, Counts> {
        let mut by_leader: BTreeMap<u64, Vec<PartitionId>> = BTreeMap::new();
        for &partition in partitions {
            if let Some(leader) = self.route(partition).and_then(|route| route.leader().node) {
                by_leader.entry(leader).or_default().push(partition);
            }
        }
        let mut requests = Vec::new();
        for (leader, led) in &by_leader {
            requests.push(self.peek_node(*leader, led, queue));
        }
        let responses = join_all(requests).await;
        let mut found = BTreeMap::new();
        for (led, response) in by_leader.values().zip(responses) {
            for (partition, counts) in led.iter().zip(response) {
                found.extend(counts.map(|counts| (*partition, counts)));
            }
        }
        found
    }

    /// The counts of partitions that one node leads, in the same order. Empty if the node does not respond.
    async fn peek_node(
        &self,
        node: u64,
        partitions: &[PartitionId],
        queue: QueueId,
    ) -> Vec<Option<Counts>> {
        if node == self.node {
            return partitions
                .iter()
                .map(|partition| self.counts_here(*partition, queue))
                .collect();
        }
        let request = || wire::CountsRequest {
            partition: partitions[0].0,
            queue: queue.0,
            by_group: false,
            partitions: partitions.iter().map(|partition| partition.0).collect(),
        };
        // Concurrent gRPC requests would permanently enlarge the buffers of their connection.
        let on_stream = pin!(self.peers.forward_counts(node, request(), PEEK_LIMIT));
        let by_grpc = |limit: Duration| self.peers.queue_counts(node, request(), limit);
        let Some(response) = with_fallback(on_stream, by_grpc).await else {
            return Vec::new();
        };
        if response.partitions.is_empty() {
            // A node before 0.23.0 counts one partition per request.
            let peeks = partitions
                .iter()
                .map(|partition| self.peek_counts(*partition, queue));
            return join_all(peeks).await;
        }
        response
            .partitions
            .into_iter()
            .map(|partition| partition.counts.map(counts_from_wire))
            .collect()
    }

    /// The counts of a partition, if this node leads it and reaches a majority.
    fn counts_here(&self, partition: PartitionId, queue: QueueId) -> Option<Counts> {
        let handle = self.partition(partition)?;
        (handle.leadership().serving && !handle.is_cut_off())
            .then(|| handle.counts_for_polls(queue))
    }

    /// The response to another node's [`Self::peek_each`].
    pub(crate) fn counts_for_peer(
        &self,
        partitions: &[u32],
        queue: QueueId,
    ) -> Vec<wire::PartitionCounts> {
        let counts = partitions.iter().map(|partition| wire::PartitionCounts {
            counts: self
                .counts_here(PartitionId(*partition), queue)
                .map(counts_to_wire),
        });
        counts.collect()
    }

    async fn counts_attempt(
        &self,
        partition: PartitionId,
        queue: QueueId,
        limit: Duration,
    ) -> Option<Counts> {
        use wire::counts_response::Result as Answer;
        let route = self.route(partition)?;
        let leader = route.leader().node?;
        if leader == self.node {
            let handle = route.replica()?;
            return handle.leadership().serving.then(|| handle.counts(queue));
        }
        let request = wire::CountsRequest {
            partition: partition.0,
            queue: queue.0,
            by_group: false,
            partitions: Vec::new(),
        };
        let answer = self.peers.queue_counts(leader, request, limit).await;
        match answer.ok()?.result? {
            Answer::Counts(counts) => Some(counts_from_wire(counts)),
            Answer::Retry(_) | Answer::Groups(_) => None,
        }
    }

    /// Whether the queue has as many messages in flight as it may, over all its partitions. Their counts are
    /// up to a second old. Never with a cap of its own, at which receives wait instead of failing.
    pub async fn is_over_in_flight_limit(&self, queue: &Descriptor) -> bool {
        if queue.extensions.get(QueueOptions::MAX_IN_FLIGHT).is_some() {
            return false;
        }
        let limit = u64::from(queue.in_flight_limit);
        if let Some(known) = self.in_flight.known(queue.id, Instant::now()) {
            return known >= limit;
        }
        let partitions: Vec<PartitionId> = queue.visited().collect();
        let counts = self.peek_each(&partitions, queue.id).await;
        let sum = counts.values().map(|counts| counts.in_flight).sum();
        self.in_flight.update(queue.id, sum);
        sum >= limit
    }
}

/// Returns the first response. If the request on the stream fails or is slow, `fallback` is called with its time limit.
async fn with_fallback<T, F: Future<Output = Result<T, PeerError>>>(
    mut on_stream: impl Future<Output = Result<T, PeerError>> + Unpin,
    fallback: impl FnOnce(Duration) -> F,
) -> Option<T> {
    match timeout(FALLBACK_AFTER, &mut on_stream).await {
        Ok(Ok(response)) => return Some(response),
        // The node runs a release before 0.24.0, or the stream has yet to reconnect.
        Ok(Err(_)) => return fallback(PEEK_LIMIT).await.ok(),
        Err(_) => {}
    }
    // The request may be queued behind the message bodies of other tenants.
    tokio::select! {
        biased;
        Ok(response) = on_stream => Some(response),
        Ok(response) = fallback(PEEK_LIMIT.saturating_sub(FALLBACK_AFTER)) => Some(response),
        else => None,
    }
}

/// The counts in a leader's answer.
pub fn counts_to_wire(counts: Counts) -> wire::Counts {
    wire::Counts {
        visible: counts.visible,
        held: counts.held,
        in_flight: counts.in_flight,
        delayed: counts.delayed,
        oldest_sent_at_ms: counts.oldest_sent_at,
        noisy_groups: counts.noisy_groups,
        limit_used_percent: counts.limit_used_percent,
        quiet: Some(wire::QuietCounts {
            visible: counts.quiet.visible,
            in_flight: counts.quiet.in_flight,
            delayed: counts.quiet.delayed,
            oldest_sent_at_ms: counts.quiet.oldest_sent_at,
        }),
    }
}

/// The counts of a leader's answer. A leader of an earlier release knows no noisy groups, so all its groups
/// are quiet.
pub fn counts_from_wire(counts: wire::Counts) -> Counts {
    let quiet = counts.quiet.unwrap_or(wire::QuietCounts {
        visible: counts.visible,
        in_flight: counts.in_flight,
        delayed: counts.delayed,
        oldest_sent_at_ms: counts.oldest_sent_at_ms,
    });
    Counts {
        visible: counts.visible,
        held: counts.held,
        in_flight: counts.in_flight,
        delayed: counts.delayed,
        oldest_sent_at: counts.oldest_sent_at_ms,
        noisy_groups: counts.noisy_groups,
        limit_used_percent: counts.limit_used_percent,
        quiet: QuietCounts {
            visible: quiet.visible,
            in_flight: quiet.in_flight,
            delayed: quiet.delayed,
            oldest_sent_at: quiet.oldest_sent_at_ms,
        },
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const COUNTS: Counts = Counts {
        visible: 11,
        held: 10,
        in_flight: 2,
        delayed: 3,
        oldest_sent_at: Some(4),
        noisy_groups: 5,
        limit_used_percent: 12,
        quiet: QuietCounts {
            visible: 6,
            in_flight: 7,
            delayed: 8,
            oldest_sent_at: Some(9),
        },
    };

    /// Responds with its own delay. Without a delay, the request fails at once.
    async fn respond(delay_ms: Option<u64>, limit: Duration) -> Result<u64, PeerError> {
        let delay_ms = delay_ms.ok_or(PeerError::Unknown(1))?;
        let result = timeout(limit, sleep(Duration::from_millis(delay_ms))).await;
        result
            .map(|()| delay_ms)
            .map_err(|_| PeerError::TimedOut(1))
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_slow_or_failed_stream_hides_no_counts() {
        for (stream_ms, grpc_ms, expected) in [
            (Some(100), Some(1), Some(100)),
            (Some(900), Some(1), Some(1)),
            (None, Some(400), Some(400)),
            (Some(400), None, Some(400)),
            (Some(900), Some(900), None),
        ] {
            let started = Instant::now();
            let on_stream = pin!(respond(stream_ms, PEEK_LIMIT));
            let response = with_fallback(on_stream, |limit| respond(grpc_ms, limit)).await;
            assert_eq!(response, expected, "{stream_ms:?}, {grpc_ms:?}");
            assert!(started.elapsed() < PEEK_LIMIT + Duration::from_millis(10));
        }
    }

    #[test]
    fn counts_come_back() {
        assert_eq!(counts_from_wire(counts_to_wire(COUNTS)), COUNTS);
    }

    #[test]
    fn an_older_leader_has_quiet_groups_only() {
        let mut wire = counts_to_wire(COUNTS);
        (wire.noisy_groups, wire.quiet) = (0, None);
        let counts = counts_from_wire(wire);
        let quiet = counts.quiet;
        let all = (counts.visible, counts.in_flight, counts.delayed);
        assert_eq!((quiet.visible, quiet.in_flight, quiet.delayed), all);
        assert_eq!((counts.noisy_groups, quiet.oldest_sent_at), (0, Some(4)));
    }
}

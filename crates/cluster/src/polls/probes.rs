//! Keeps one probe at each partition of a queue, and offers the reported messages to the queue's polls.
//!
//! A probe takes no message, so it can be lost or repeated without harm.
//!
//! A round begins with one batch of probes for each node, so that an idle partition costs no request. A probe that reports
//! messages or fails leaves its batch. Until the round ends, that probe has its own request, which the router retries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hikyaku_metadata::TenantId;
use hikyaku_proto::node::{EndedProbe, ProbeBatchRequest, Receivable};
use hikyaku_queue::{Counts, PartitionId};
use hikyaku_raft::until_tick;
use tokio::time::{Instant, sleep, timeout};

use super::probe_budget::{ProbeBudget, Reservation};
use super::wait_list::WaitList;
use crate::limits::log_limit::LogLimit;
use crate::router::{CallError, Request, Router};

/// The time after which all probes of a queue return to their batches. It is below the time that a batch may wait.
const ROUND: Duration = Duration::from_secs(100);

/// How long a probe with its own request waits at the leader.
const PROBE_WAIT: Duration = Duration::from_secs(20);

/// The pause after a probe has failed.
const FAILURE_PAUSE: Duration = Duration::from_millis(200);

/// The pause after consecutive offers that delivered nothing.
const EMPTY_PAUSE: Duration = Duration::from_millis(20);

/// How long the requests that follow a probe may delay the next probe.
const FOLLOW_UP_TIMEOUT: Duration = Duration::from_millis(500);

/// The least time between two counts of a queue that has no probes.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);

/// How often a queue checks that its probes are still within the tenant's share.
const SHARE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// What the probes of all queues share.
#[derive(Clone, Copy)]
pub struct ProbeContext<'a> {
    pub router: &'a Router,
    pub budget: &'a ProbeBudget,
    pub log_limit: &'a LogLimit,
}

/// The probes of one queue that share a request to one node.
struct Batch {
    node: u64,
    /// The positions of the partitions in the wait list.
    indexes: Vec<usize>,
}

/// The probe of one queue at one partition, with its own request.
struct Probe<'a> {
    router: &'a Router,
    log_limit: &'a LogLimit,
    list: &'a WaitList,
    index: usize,
}

/// Offers the messages of a list's partitions until the list is closed.
pub async fn watch_partitions(context: ProbeContext<'_>, list: Arc<WaitList>) {
    tokio::select! {
        biased;
        () = list.closed.notified() => {}
        () = probe_or_count(context, &list) => {}
    }
}

async fn probe_or_count(context: ProbeContext<'_>, list: &WaitList) {
    loop {
        if let Some(reservation) = context.budget.reserve(list.tenant, list.partitions.len()) {
            tokio::select! {
                biased;
                () = share_exceeded(&reservation) => {}
                () = probe_in_rounds(context, list) => {}
            }
            list.note_ended_probe();
        } else {
            // Boxed, because it would enlarge the future of every list.
            Box::pin(offer_counts(context.router, list)).await;
            sleep(COUNT_INTERVAL).await;
        }
        context.budget.pace_count(list.tenant).await;
        list.polled().await;
    }
}

/// Offers the messages that the leaders have now, with one request per node.
async fn offer_counts(router: &Router, list: &WaitList) {
    let counts = router.peek_each(&list.partitions, list.queue).await;
    for (index, partition) in list.partitions.iter().enumerate() {
        let messages = counts.get(partition).map_or(0, Counts::receivable);
        let messages = u32::try_from(messages).unwrap_or(u32::MAX);
        list.offer(index, messages, messages);
    }
}

async fn share_exceeded(reservation: &Reservation<'_>) {
    while reservation.is_within_share() {
        // The checks of all queues share one wake-up.
        sleep(until_tick(SHARE_CHECK_INTERVAL)).await;
    }
}

async fn probe_in_rounds(context: ProbeContext<'_>, list: &WaitList) {
    loop {
        timeout(ROUND, probe_partitions(context, list)).await.ok();
    }
}

/// Runs until it is dropped. Each partition is either in one batch, or has its own probe.
async fn probe_partitions(context: ProbeContext<'_>, list: &WaitList) {
    let router = context.router;
    // The futures are boxed, because even an empty set allocates the size of one future.
    let mut batches = FuturesUnordered::new();
    let mut probes = FuturesUnordered::new();
    let own_probe = move |index: usize, reported: Option<Receivable>| {
        list.note_ended_probe();
        let probe = Probe {
            router,
            log_limit: context.log_limit,
            list,
            index,
        };
        Box::pin(probe.run(reported))
    };
    let mut by_leader: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (index, partition) in list.partitions.iter().enumerate() {
        match router
            .route(*partition)
            .and_then(|route| route.leader().node)
        {
            Some(node) => by_leader.entry(node).or_default().push(index),
            None => probes.push(own_probe(index, None)),
        }
    }
    if probes.is_empty() {
        list.note_idle_probes();
    }
    for (node, indexes) in by_leader {
        batches.push(Box::pin(Batch { node, indexes }.send(router, list)));
    }
    loop {
        let (mut batch, ended): (Batch, Vec<EndedProbe>) = tokio::select! {
            biased;
            Some(response) = batches.next() => response,
            Some(()) = probes.next() => unreachable!("a probe runs until it is dropped"),
        };
        for (index, reported) in batch.remove_ended(&list.partitions, &ended) {
            probes.push(own_probe(index, reported));
        }
        if !batch.indexes.is_empty() {
            batches.push(Box::pin(batch.send(router, list)));
        }
    }
}

impl Batch {
    async fn send(self, router: &Router, list: &WaitList) -> (Self, Vec<EndedProbe>) {
        let request = ProbeBatchRequest {
            queue: list.queue.0,
            partitions: self
                .indexes
                .iter()
                .map(|index| list.partitions[*index].0)
                .collect(),
        };
        let ended = router.probe_batch(self.node, request).await;
        (self, ended)
    }

    /// Removes the probes that have ended, and returns their indexes and reports.
    ///
    /// If no probe has ended, the request has failed, and all probes are removed.
    fn remove_ended(
        &mut self,
        partitions: &[PartitionId],
        ended: &[EndedProbe],
    ) -> Vec<(usize, Option<Receivable>)> {
        let mut removed = Vec::new();
        self.indexes.retain(|&index| {
            let probe = ended
                .iter()
                .find(|probe| probe.partition == partitions[index].0);
            removed.extend(probe.map(|probe| (index, probe.receivable)));
            probe.is_none()
        });
        if removed.is_empty() {
            removed.extend(self.indexes.drain(..).map(|index| (index, None)));
        }
        removed
    }
}

impl Probe<'_> {
    /// `reported` is what the probe has found in its batch.
    async fn run(self, mut reported: Option<Receivable>) {
        let mut had_delivered = true;
        loop {
            let result = match reported.take() {
                Some(receivable) => Ok(receivable),
                None => self.wait_for_messages().await,
            };
            match result {
                Ok(receivable) if receivable.messages == 0 => {}
                Ok(receivable) => {
                    self.offer(receivable).await;
                    let has_delivered = self.list.offer_of(self.index).has_delivered;
                    if !has_delivered && !had_delivered {
                        sleep(EMPTY_PAUSE).await;
                    }
                    had_delivered = has_delivered;
                }
                Err(error) => {
                    if error == CallError::QueueGone {
                        // Each poll gets the error from its own receive.
                        self.list.offer(self.index, u32::MAX, u32::MAX);
                    } else {
                        self.log_failure(error);
                    }
                    sleep(FAILURE_PAUSE).await;
                }
            }
            self.list.polled().await;
        }
    }

    fn log_failure(&self, error: CallError) {
        // All tenants share one limit, because an unavailable partition fails the probes of them all.
        if self.log_limit.allows(TenantId::SYSTEM) {
            tracing::warn!(
                tenant = %self.list.tenant,
                queue = self.list.queue.0,
                partition = self.list.partitions[self.index].0,
                %error,
                "failed to probe a partition; long polls may get its messages late"
            );
        }
    }

    async fn wait_for_messages(&self) -> Result<Receivable, CallError> {
        let started = Instant::now();
        let request = self.request(PROBE_WAIT);
        let reported = self.router.call(&request).await?.receivable;
        if let Some(receivable) = reported {
            return Ok(receivable);
        }
        // The probe has probably expired. If it has not, the next probe returns at once.
        if started.elapsed() > PROBE_WAIT / 2 {
            return Ok(Receivable::default());
        }
        // A leader before 0.23.0 reports no number. The call is boxed, because it would enlarge every probe.
        let counts = Box::pin(self.router.peek_counts(request.partition, request.queue)).await;
        let messages = counts.map_or(0, |counts| counts.receivable()).max(1);
        let messages = u32::try_from(messages).unwrap_or(u32::MAX);
        Ok(Receivable {
            messages,
            receives: messages,
            has_other_polls: false,
        })
    }

    /// Offers messages, and waits until polls have taken them. An earlier probe would report the same messages again.
    async fn offer(&self, receivable: Receivable) {
        let has_polls = self
            .list
            .offer(self.index, receivable.messages, receivable.receives);
        if !has_polls && receivable.has_other_polls {
            // A probe without a wait makes the leader notify the next process.
            let request = self.request(Duration::ZERO);
            timeout(FOLLOW_UP_TIMEOUT, Box::pin(self.router.call(&request)))
                .await
                .ok();
        }
        self.list.exhausted(self.index, usize::MAX).await;
        timeout(FOLLOW_UP_TIMEOUT, self.list.exhausted(self.index, 0))
            .await
            .ok();
    }

    fn request(&self, wait: Duration) -> Request {
        Request {
            descriptor_version: self.list.descriptor_version,
            ..Request::probe(self.list.partitions[self.index], self.list.queue, wait)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ended_probe_leaves_its_batch_and_all_leave_a_failed_batch() {
        let partitions = [7, 5, 3, 1].map(PartitionId);
        let mut batch = Batch {
            node: 1,
            indexes: vec![0, 2, 3],
        };
        let receivable = Some(Receivable::default());
        let ended = EndedProbe {
            partition: 3,
            receivable,
        };
        assert_eq!(batch.remove_ended(&partitions, &[ended]), [(2, receivable)]);
        assert_eq!(batch.remove_ended(&partitions, &[]), [(0, None), (3, None)]);
        assert!(batch.indexes.is_empty());
    }
}

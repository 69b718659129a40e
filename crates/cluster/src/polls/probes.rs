//! Keeps one probe at each partition of a queue, and offers the reported messages to the queue's polls.
//!
//! A probe takes no message, so it can be lost or repeated without harm.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hikyaku_proto::node::Receivable;
use hikyaku_queue::Counts;
use tokio::time::{Instant, sleep, timeout};

use super::probe_budget::{ProbeBudget, Reservation};
use super::wait_list::WaitList;
use crate::router::{CallError, Request, Router};

/// How long a probe waits at the leader.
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

/// The probe of one queue at one partition.
struct Probe<'a> {
    router: &'a Router,
    list: &'a WaitList,
    index: usize,
}

/// Offers the messages of a list's partitions until the list is closed.
pub async fn watch_partitions(router: &Router, budget: &ProbeBudget, list: Arc<WaitList>) {
    tokio::select! {
        biased;
        () = list.closed.notified() => {}
        () = probe_or_count(router, budget, &list) => {}
    }
}

async fn probe_or_count(router: &Router, budget: &ProbeBudget, list: &WaitList) {
    loop {
        if let Some(reservation) = budget.reserve(list.tenant, list.partitions.len()) {
            probe_partitions(router, list, &reservation).await;
        } else {
            // Boxed, because it would enlarge the future of every list.
            Box::pin(offer_counts(router, list)).await;
            sleep(COUNT_INTERVAL).await;
        }
        budget.pace_count(list.tenant).await;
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

/// Probes the partitions of a list until the tenant exceeds its share.
async fn probe_partitions(router: &Router, list: &WaitList, reservation: &Reservation<'_>) {
    let mut probes = FuturesUnordered::new();
    for index in 0..list.partitions.len() {
        probes.push(
            Probe {
                router,
                list,
                index,
            }
            .run(),
        );
    }
    while reservation.is_within_share() {
        timeout(SHARE_CHECK_INTERVAL, probes.next()).await.ok();
    }
}

impl Probe<'_> {
    async fn run(self) {
        let mut had_delivered = true;
        loop {
            match self.wait_for_messages().await {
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
                    }
                    sleep(FAILURE_PAUSE).await;
                }
            }
            self.list.polled().await;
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

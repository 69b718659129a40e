//! A receive that waits in this process until it has a permit for a partition; see `polls`.
//!
//! A poll returns empty only if the queue was empty at some time during the poll, as its leaders or idle probes have shown.
//! Calls to partitions are boxed, so that the future of a waiting poll is small.

use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use hikyaku_queue::{PartitionId, QueueKind};
use tokio::time::{Instant, timeout};

use super::pending_receive::{PartitionAnswer, PendingReceive};
use super::receive::{FILL_TIMEOUT, Receive, gather};
use crate::polls::{Outcome, Permit, WaitList, Waiting};
use crate::router::CallError;

/// How long an expired poll waits for the result of another poll's check, before it starts its own check.
const SHARED_CHECK_TIMEOUT: Duration = Duration::from_millis(500);

/// A poll on several partitions ends after so many rejected receives. The probes keep offering the same messages, and only a
/// client's retry counts towards its tenant's limits. Until then, the poll can use the offers of other partitions.
const REJECTIONS_MAX: usize = 3;

impl Receive<'_> {
    /// Waits for the messages of a queue with one partition.
    pub(super) async fn wait_at_one(&self, pending: &mut PendingReceive, partition: PartitionId) {
        let list = self.node.wait_lists().of(self.tenant, self.queue);
        let attempt = self.attempt_id();
        let permit = match self.join(&list) {
            Ok(permit) => Some(permit),
            Err(waiting) => {
                // The retry of an attempt needs no new message, so it must not wait for one.
                if attempt.is_some() && self.queue.kind != QueueKind::Standard {
                    let answer =
                        Box::pin(self.receive_with_memory(partition, 0, Duration::ZERO, attempt))
                            .await;
                    if outcome_of(&answer) != Outcome::Empty {
                        return pending.add(answer);
                    }
                }
                waiting.permit().await
            }
        };
        let Some(permit) = permit else {
            return self.expire(pending, &list, attempt).await;
        };
        let answer =
            Box::pin(self.receive_with_memory(partition, self.request.max, self.left(), attempt))
                .await;
        permit.finish(outcome_of(&answer));
        pending.add(answer);
    }

    /// Waits until one of several partitions offers messages, and receives there.
    pub(super) async fn wait_at_several(
        &self,
        pending: &mut PendingReceive,
        attempt: Option<&str>,
    ) {
        let list = self.node.wait_lists().of(self.tenant, self.queue);
        let mut rejections = 0;
        while !self.left().is_zero() {
            let permit = match self.join(&list) {
                Ok(permit) => Some(permit),
                Err(waiting) => waiting.permit().await,
            };
            let Some(permit) = permit else { break };
            let partition = permit.partition();
            if !self.node.router().has_leader(partition) {
                continue;
            }
            let answer = self.use_permit(permit, self.request.max, attempt).await;
            rejections += usize::from(self.is_rejection(&answer));
            pending.add(answer);
            if pending.cannot_continue() || rejections == REJECTIONS_MAX {
                return;
            }
            if !pending.is_empty() {
                // One partition has all messages of an attempt, and one has the delivery turn.
                if attempt.is_none() && !self.queue.takes_turns() {
                    self.fill_from_offers(pending, &list, partition).await;
                }
                return;
            }
        }
        // A short poll has been to the leaders before it waited for the delivery turn.
        if !self.request.wait.is_zero() {
            self.expire(pending, &list, attempt).await;
        }
    }

    /// Whether a receive has failed without waiting for a leader or for memory.
    fn is_rejection(&self, answer: &Result<PartitionAnswer, CallError>) -> bool {
        match answer {
            Err(CallError::Unavailable { .. }) => false,
            Err(CallError::NoRoom { bytes }) => *bytes > self.memory.response_bytes_max(),
            Ok(_) | Err(_) => outcome_of(answer) == Outcome::Failed,
        }
    }

    fn join<'l>(&self, list: &'l WaitList) -> Result<Permit<'l>, Waiting<'l>> {
        list.join(self.request.max, self.until, self.request.consumer.as_ref())
    }

    async fn use_permit(
        &self,
        permit: Permit<'_>,
        max: u16,
        attempt: Option<&str>,
    ) -> Result<PartitionAnswer, CallError> {
        let answer = Box::pin(self.receive_now(permit.partition(), max, attempt)).await;
        permit.finish(outcome_of(&answer));
        answer
    }

    /// Adds offered messages that no other poll waits for to those of the partition `first`.
    ///
    /// No partition gets a second receive, which would repeat the messages whose visibility timeout is zero.
    async fn fill_from_offers(
        &self,
        pending: &mut PendingReceive,
        list: &WaitList,
        first: PartitionId,
    ) {
        let mut visited = vec![first];
        let mut ends = Some(Instant::now() + FILL_TIMEOUT);
        loop {
            let at_once = self.partitions_at_once(self.missing(pending));
            let mut missing =
                u16::try_from(self.missing(pending)).expect("at most a batch is missing");
            let requests = FuturesUnordered::new();
            while missing > 0
                && requests.len() < at_once
                && let Some(permit) = list.spare_permit(missing, &visited)
            {
                let messages = permit.messages();
                missing -= messages;
                visited.push(permit.partition());
                requests.push(self.use_permit(permit, messages, None));
            }
            if requests.is_empty() || !gather(pending, requests, &mut ends).await {
                return;
            }
        }
    }

    /// Ends a poll whose wait is over. One check of the leaders serves all polls that began before the check.
    async fn expire(&self, pending: &mut PendingReceive, list: &WaitList, attempt: Option<&str>) {
        let began = self.until - self.request.wait;
        if !list.was_empty_after(began) {
            let _guard = timeout(SHARED_CHECK_TIMEOUT, list.empty_check.lock()).await;
            if !list.was_empty_after(began) {
                let checked_at = Instant::now();
                if Box::pin(self.check_leaders(pending, attempt)).await {
                    list.note_empty(checked_at);
                }
                return;
            }
        }
        pending.add(Ok(PartitionAnswer::Empty));
    }

    /// Receives without waiting. Returns whether the queue is empty, as far as its leaders respond.
    async fn check_leaders(&self, pending: &mut PendingReceive, attempt: Option<&str>) -> bool {
        let max = self.request.max;
        let mut partitions = self.in_random_order(self.queue.visited().collect());
        if let [only] = partitions[..] {
            let answer = self
                .receive_with_memory(only, max, Duration::ZERO, attempt)
                .await;
            return add_checked(pending, answer);
        }
        let counts = self
            .node
            .router()
            .peek_each(&partitions, self.queue.id)
            .await;
        if counts.is_empty() {
            // Unlike a count, a receive waits for a leader.
            partitions.truncate(1);
        } else {
            pending.add(Ok(PartitionAnswer::Empty));
            partitions.retain(|partition| {
                counts
                    .get(partition)
                    .is_some_and(|counts| counts.receivable() > 0)
            });
        }
        for partition in partitions {
            let answer = self.receive_now(partition, max, attempt).await;
            if !add_checked(pending, answer) {
                return false;
            }
        }
        true
    }
}

/// Adds the response to a check, and returns whether it is empty. A long poll does not fail at the in-flight limit.
fn add_checked(pending: &mut PendingReceive, answer: Result<PartitionAnswer, CallError>) -> bool {
    let is_empty = outcome_of(&answer) == Outcome::Empty;
    pending.add(if is_empty {
        Ok(PartitionAnswer::Empty)
    } else {
        answer
    });
    is_empty
}

fn outcome_of(answer: &Result<PartitionAnswer, CallError>) -> Outcome {
    match answer {
        Ok(PartitionAnswer::Messages(_)) => Outcome::Delivered,
        Ok(PartitionAnswer::Empty | PartitionAnswer::OverInFlightLimit) => Outcome::Empty,
        Ok(PartitionAnswer::AttemptSpent) | Err(_) => Outcome::Failed,
    }
}

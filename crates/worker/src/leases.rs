//! Keeps received messages invisible until the worker deletes or returns them.
//!
//! A lease that has run out is lost permanently: another consumer may have the message, so its visibility is not changed
//! again.
//!
//! A Lambda handler may change a message's visibility itself. SQS does not reveal that, and an extension would overwrite
//! it, so the first extension during an invocation is deferred.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use hikyaku_client::CallError;
use hikyaku_client::retry::is_rejection;
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::warn;

use crate::error::WorkerError;
use crate::message::Message;
use crate::options::VISIBILITY_SECONDS_MAX;
use crate::queue::Queue;
use crate::sqs::RESPONSE_TIMEOUT;

/// The pause between checks for leases that are due, and so between retries of an extension.
const TICK: Duration = Duration::from_millis(250);

/// Concurrent requests for the messages of one operation.
const REQUESTS_MAX: usize = 16;

/// Extensions end this long before the limit of SQS, whose clock started earlier.
const LIMIT_MARGIN_SECONDS: u64 = 30;

/// The shortest time for the response to an extension.
const EXTENSION_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// A lease that was renewed within this time is not renewed for an invocation.
const FRESH: Duration = Duration::from_secs(1);

/// How long a return is retried. Afterwards the message returns when its lease runs out.
const RETURN_LIMIT: Duration = Duration::from_secs(5);

/// The messages that this worker has in flight.
pub(crate) struct Leases<'a> {
    queue: &'a Queue,
    by_handle: RefCell<HashMap<String, Lease>>,
    round_ended: Notify,
}

#[derive(Debug)]
struct Lease {
    received_at: Instant,
    extend_at: Instant,
    expires_at: Instant,
    /// Set during an invocation.
    deferred_until: Option<Instant>,
    /// Whether it is in the current round of extensions.
    is_extending: bool,
}

impl Lease {
    fn new(received_at: Instant, seconds: u64) -> Self {
        let mut lease = Self {
            received_at,
            extend_at: received_at,
            expires_at: received_at,
            deferred_until: None,
            is_extending: false,
        };
        lease.renew(received_at, seconds);
        lease
    }

    /// Two thirds of the time remain for retries of the next extension.
    fn renew(&mut self, from: Instant, seconds: u64) {
        let duration = Duration::from_secs(seconds);
        (self.extend_at, self.expires_at) = (from + duration / 3, from + duration);
    }

    /// Skips the next extension if the lease outlasts `deadline`, and otherwise leaves a third of the time for it.
    fn defer(&mut self, lease_seconds: u64, deadline: Instant) {
        let margin = (Duration::from_secs(lease_seconds) / 3).max(EXTENSION_TIMEOUT_MIN);
        self.deferred_until = if deadline < self.expires_at {
            Some(self.expires_at)
        } else {
            self.expires_at.checked_sub(margin)
        };
    }

    /// The longest visibility timeout that SQS still accepts.
    fn seconds_max(&self, now: Instant) -> u64 {
        let used = now.duration_since(self.received_at).as_secs() + LIMIT_MARGIN_SECONDS;
        VISIBILITY_SECONDS_MAX.saturating_sub(used)
    }

    /// The visibility timeout to request now, if an extension is due.
    fn extension(&self, lease_seconds: u64, now: Instant) -> Option<u64> {
        let seconds = lease_seconds.min(self.seconds_max(now));
        let is_due = (self.extend_at..self.expires_at).contains(&now)
            && self.deferred_until.is_none_or(|until| until <= now);
        (is_due && now + Duration::from_secs(seconds) > self.expires_at).then_some(seconds)
    }
}

impl<'a> Leases<'a> {
    pub(crate) fn new(queue: &'a Queue) -> Self {
        Self {
            queue,
            by_handle: RefCell::default(),
            round_ended: Notify::new(),
        }
    }

    /// Receives up to `count` messages. Each must later be deleted or returned.
    pub(crate) async fn receive(
        &self,
        count: usize,
        wait_seconds: u64,
    ) -> Result<Vec<Message>, WorkerError> {
        let seconds = self.queue.settings().lease_seconds();
        let messages = self.queue.receive(count, wait_seconds, seconds).await?;
        let leases = messages.iter().map(|it| {
            (
                it.receipt_handle.clone(),
                Lease::new(it.received_at, seconds),
            )
        });
        self.by_handle.borrow_mut().extend(leases);
        Ok(messages)
    }

    pub(crate) fn is_lost(&self, message: &Message) -> bool {
        let leases = self.by_handle.borrow();
        let lease = leases.get(&message.receipt_handle);
        lease.is_none_or(|it| it.expires_at <= Instant::now())
    }

    /// Prepares leases to last as long as possible without an extension, for an invocation of at most `timeout`.
    pub(crate) async fn defer(&self, messages: &[Message], timeout: Duration) {
        let (lease_seconds, now) = (self.queue.settings().lease_seconds(), Instant::now());
        let mut changes = Vec::new();
        self.update(messages, |handle, lease| {
            let seconds = lease_seconds.min(lease.seconds_max(now));
            let wanted = Duration::from_secs(seconds)
                .saturating_sub(FRESH)
                .min(timeout + FRESH);
            if (now..now + wanted).contains(&lease.expires_at) {
                changes.push((handle.to_owned(), seconds));
            }
        });
        self.extend_all(&changes, lease_seconds).await;
        let (deadline, mut is_extending) = (Instant::now() + timeout, false);
        self.update(messages, |_, lease| {
            lease.defer(lease_seconds, deadline);
            is_extending |= lease.is_extending;
        });
        if is_extending {
            self.round_ended.notified().await;
        }
    }

    /// Ends the effect of [`Self::defer`].
    pub(crate) fn resume(&self, messages: &[Message]) {
        self.update(messages, |_, lease| lease.deferred_until = None);
    }

    fn update(&self, messages: &[Message], mut change: impl FnMut(&str, &mut Lease)) {
        let mut leases = self.by_handle.borrow_mut();
        for message in messages {
            if let Some(lease) = leases.get_mut(&message.receipt_handle) {
                change(&message.receipt_handle, lease);
            }
        }
    }

    /// Stops extending leases. The messages return when their current visibility timeout ends.
    pub(crate) fn forget(&self, messages: &[Message]) {
        let mut leases = self.by_handle.borrow_mut();
        for message in messages {
            leases.remove(&message.receipt_handle);
        }
    }

    /// Deletes messages, and keeps them invisible until that has succeeded.
    pub(crate) async fn delete(&self, messages: &[Message]) -> Result<(), WorkerError> {
        let requests = stream::iter(messages.chunks(self.queue.settings().batch_size)).map(Ok);
        let result = requests
            .try_for_each_concurrent(REQUESTS_MAX, |it| self.queue.delete(it))
            .await;
        self.forget(messages);
        result
    }

    /// Returns messages to the queue, where each stays invisible for a further `seconds`.
    pub(crate) async fn give_back(&self, messages: &[Message], seconds: impl Fn(&Message) -> u64) {
        let (now, mut changes, mut is_extending) = (Instant::now(), Vec::new(), false);
        for message in messages {
            let lease = self.by_handle.borrow_mut().remove(&message.receipt_handle);
            if let Some(lease) = lease.filter(|it| it.expires_at > now) {
                changes.push((
                    message.receipt_handle.clone(),
                    seconds(message).min(lease.seconds_max(now)),
                ));
                is_extending |= lease.is_extending;
            }
        }
        if is_extending {
            // An extension that arrives later would overwrite the change.
            self.round_ended.notified().await;
        }
        let should_retry = |error: &CallError| !is_rejection(error) && now.elapsed() < RETURN_LIMIT;
        let requests = stream::iter(changes.chunks(self.queue.settings().batch_size)).map(Ok);
        let result = requests.try_for_each_concurrent(REQUESTS_MAX, |changes| async move {
            let request = self.queue.change_visibility(changes);
            self.queue
                .retry_batch(&request, should_retry)
                .await
                .map(drop)
        });
        if let Err(error) = result.await {
            warn!(
                error = error.to_string(),
                "failed to return messages; they return after their visibility timeout"
            );
        }
    }

    /// Extends the leases that are due, until it is cancelled.
    pub(crate) async fn keep(&self) -> ! {
        loop {
            sleep(TICK).await;
            let lease_seconds = self.queue.settings().lease_seconds();
            let changes = self.begin_round(lease_seconds);
            self.extend_all(&changes, lease_seconds).await;
            for lease in self.by_handle.borrow_mut().values_mut() {
                lease.is_extending = false;
            }
            self.round_ended.notify_waiters();
        }
    }

    fn begin_round(&self, lease_seconds: u64) -> Vec<(String, u64)> {
        let now = Instant::now();
        let mut leases = self.by_handle.borrow_mut();
        let changes = leases.iter_mut().filter_map(|(handle, lease)| {
            let seconds = lease.extension(lease_seconds, now)?;
            lease.is_extending = true;
            Some((handle.clone(), seconds))
        });
        changes.collect()
    }

    async fn extend_all(&self, changes: &[(String, u64)], lease_seconds: u64) {
        let requests = stream::iter(changes.chunks(self.queue.settings().batch_size)).map(Ok);
        let result =
            requests.try_for_each_concurrent(REQUESTS_MAX, |it| self.extend(it, lease_seconds));
        if let Err(error) = result.await {
            self.queue.sqs.warn("ChangeMessageVisibilityBatch", &error);
        }
    }

    async fn extend(&self, changes: &[(String, u64)], lease_seconds: u64) -> Result<(), CallError> {
        let mut request = self.queue.change_visibility(changes);
        // A node that hangs must leave time for another attempt.
        request.timeout =
            (Duration::from_secs(lease_seconds) / 4).clamp(EXTENSION_TIMEOUT_MIN, RESPONSE_TIMEOUT);
        let sent_at = Instant::now();
        let result = self.queue.retry_batch(&request, |_| false).await?;
        let mut leases = self.by_handle.borrow_mut();
        for (index, (handle, seconds)) in changes.iter().enumerate() {
            match (leases.get_mut(handle), result.failure(&index.to_string())) {
                (Some(lease), None) => lease.renew(sent_at, *seconds),
                (Some(lease), Some(failure)) if failure.sender_fault => lease.expires_at = sent_at,
                (Some(_), Some(_)) | (None, _) => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::proptest;

    use super::{LIMIT_MARGIN_SECONDS, Lease, VISIBILITY_SECONDS_MAX};
    use crate::message::Message;

    #[test]
    fn a_lease_is_extended_from_a_third_of_its_time_until_it_runs_out() {
        let start = Message::sample("a", None).received_at;
        let lease = Lease::new(start, 30);
        let extensions =
            [9, 10, 29, 30].map(|it| lease.extension(30, start + Duration::from_secs(it)));
        assert_eq!(extensions, [None, Some(30), Some(30), None]);
    }

    #[test]
    fn an_invocation_defers_the_extension_or_needs_none() {
        let start = Message::sample("a", None).received_at;
        let at = |seconds| start + Duration::from_secs(seconds);
        for (timeout, expected) in [(900, Some(20)), (29, None)] {
            let mut lease = Lease::new(start, 30);
            lease.defer(30, at(timeout));
            let first = (0..60).find(|&seconds| lease.extension(30, at(seconds)).is_some());
            assert_eq!(first, expected);
        }
    }

    proptest! {
        #[test]
        fn extensions_last_until_the_limit_of_sqs_and_never_exceed_it(seconds in 300..=VISIBILITY_SECONDS_MAX) {
            let start = Message::sample("a", None).received_at;
            let mut lease = Lease::new(start, seconds);
            for elapsed in (0..VISIBILITY_SECONDS_MAX - LIMIT_MARGIN_SECONDS).step_by(60) {
                let now = start + Duration::from_secs(elapsed);
                assert!(lease.expires_at > now);
                if let Some(extension) = lease.extension(seconds, now) {
                    assert!(elapsed + extension < VISIBILITY_SECONDS_MAX);
                    lease.renew(now, extension);
                }
            }
        }
    }
}

//! Posts the buffered messages of one HTTP subscription to its endpoint, under its delivery policy.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use hikyaku_cluster::{Node, ReceiveRequest, Received, draw_uuid};
use hikyaku_metadata::{QueueRecord, SubscriptionKey, SubscriptionRecord, SubscriptionState};
use hikyaku_queue::Report;
use hikyaku_sns::delivery_policy::DeliveryPolicy;
use hikyaku_sns::webhook::WebhookRequest;
use hikyaku_sqs::message::body::first_forbidden;
use hikyaku_sqs::message::stored::MessageId;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::client::PostError;
use super::endpoint::Endpoint;
use crate::topics::Topics;
use crate::topics::queue_access::NamedQueue;
use crate::topics::records::delivery_policy_of;
use crate::topics::render::outgoing;

/// The requests to one endpoint at a time, beyond the first. They count towards those that all subscriptions share.
const EXTRA_REQUESTS: usize = 31;

/// The most messages of one receive.
const BATCH: usize = 10;

/// How long a receive waits while it holds the subscription's own slot, and while it holds a shared one.
const LONG_WAIT: Duration = Duration::from_secs(20);
const SHORT_WAIT: Duration = Duration::from_millis(200);

/// Longer than a request with authentication, and its dead letter, can take; in ms.
const VISIBILITY_TIMEOUT_MS: u64 = 60_000;

/// The pause after the cluster failed to respond.
const PAUSE: Duration = Duration::from_secs(1);

/// How far a throttled pusher may catch up, so that the time of its receives does not lower the rate.
const THROTTLE_SLACK: Duration = Duration::from_millis(50);

/// The delay after a dead-letter queue did not take a message. It is long, since the endpoint gets another attempt first.
const DEAD_LETTER_DELAY: Duration = Duration::from_secs(30);

/// How long outcomes are collected for one report.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);

/// The age at which a message fails without another attempt, in ms: 23 days, as at AWS.
const AGE_MAX_MS: u64 = 23 * 86_400_000;

/// The right to have one request in progress.
type Slot = (OwnedSemaphorePermit, Option<OwnedSemaphorePermit>);

/// The pusher of one subscription.
pub(super) struct Pusher {
    node: Arc<Node>,
    topics: Arc<Topics>,
    key: SubscriptionKey,
    buffer: Arc<QueueRecord>,
    own: Arc<Semaphore>,
    extra: Arc<Semaphore>,
    shared: Arc<Semaphore>,
    unreported: Mutex<Report>,
    has_outcome: Notify,
}

/// The current records of the subscription.
struct Settings {
    topic: Arc<QueueRecord>,
    subscription: Arc<SubscriptionRecord>,
    policy: DeliveryPolicy,
}

impl Pusher {
    pub(super) fn new(
        node: Arc<Node>,
        topics: Arc<Topics>,
        key: SubscriptionKey,
        buffer: Arc<QueueRecord>,
        shared: Arc<Semaphore>,
    ) -> Arc<Self> {
        Arc::new(Self {
            node,
            topics,
            key,
            buffer,
            own: Arc::new(Semaphore::new(1)),
            extra: Arc::new(Semaphore::new(EXTRA_REQUESTS)),
            shared,
            unreported: Mutex::new(Report::new(key.id)),
            has_outcome: Notify::new(),
        })
    }

    /// Runs until it is aborted.
    pub(super) async fn run(self: Arc<Self>) {
        futures_util::future::join(Arc::clone(&self).receive_all(), self.report_all()).await;
    }

    async fn receive_all(self: Arc<Self>) {
        let mut deliveries = JoinSet::new();
        let (mut has_backlog, mut next_at) = (false, Instant::now());
        loop {
            while deliveries.try_join_next().is_some() {}
            sleep_until(next_at).await;
            let mut slots = vec![self.slot().await];
            if has_backlog {
                let batch = self.rate().map_or(BATCH, batch_at);
                slots.extend(std::iter::from_fn(|| self.extra_slot()).take(batch - 1));
            }
            // Shared slots are scarce, so a batch of them is never held while waiting.
            let wait = match slots[..] {
                [(_, None)] => LONG_WAIT,
                [(_, Some(_))] => SHORT_WAIT,
                _ => Duration::ZERO,
            };
            let request = ReceiveRequest {
                max: slots.len() as u8,
                visibility_timeout_ms: Some(VISIBILITY_TIMEOUT_MS),
                attempt_id: None,
                wait,
                consumer: None,
            };
            let Ok(received) = self.node.receive(&self.buffer, request).await else {
                next_at = Instant::now() + PAUSE;
                continue;
            };
            has_backlog = received.len() == slots.len();
            if let Some(rate) = self.rate() {
                let due_at = next_at.max(Instant::now() - THROTTLE_SLACK);
                next_at = due_at + Duration::from_secs(received.len() as u64) / rate;
            }
            for (message, slot) in received.into_iter().zip(slots) {
                deliveries.spawn(Arc::clone(&self).deliver(message, slot));
            }
        }
    }

    /// The subscription's own slot, which no other can take, or a shared one.
    async fn slot(&self) -> Slot {
        let acquire = |from: &Arc<Semaphore>| {
            let permit = Arc::clone(from).acquire_owned();
            async { permit.await.expect("the semaphores are never closed") }
        };
        tokio::select! {
            biased;
            own = acquire(&self.own) => (own, None),
            extra = async { (acquire(&self.extra).await, Some(acquire(&self.shared).await)) } => extra,
        }
    }

    fn extra_slot(&self) -> Option<Slot> {
        let extra = Arc::clone(&self.extra).try_acquire_owned().ok()?;
        Some((
            extra,
            Some(Arc::clone(&self.shared).try_acquire_owned().ok()?),
        ))
    }

    /// The throttle policy's limit, in requests per second.
    fn rate(&self) -> Option<u32> {
        self.settings()?.policy.max_receives_per_second()
    }

    /// `None` once the subscription has ended.
    fn settings(&self) -> Option<Settings> {
        let catalogue = self.node.catalogue();
        let (topic, subscription) = (
            catalogue.get(self.key.topic)?,
            catalogue.subscription(self.key.id)?,
        );
        Some(Settings {
            policy: delivery_policy_of(&topic, &subscription),
            topic,
            subscription,
        })
    }

    async fn deliver(self: Arc<Self>, message: Received, slot: Slot) {
        let retry_after = self.attempt(&message).await;
        let handle = message.receipt_handle.clone();
        drop((message, slot));
        // After a failure of either call, the message returns with its visibility timeout.
        match retry_after {
            Some(delay) => drop(
                self.node
                    .change_visibility(&self.buffer, &[(&handle, delay.as_millis() as u64)])
                    .await,
            ),
            None => drop(self.node.delete(&self.buffer, &[&handle]).await),
        }
    }

    /// Returns when to try again; `None` if the message is done with.
    async fn attempt(&self, message: &Received) -> Option<Duration> {
        let mut settings = self.settings()?;
        let Some(request) = WebhookRequest::decode(&message.body) else {
            self.note(
                |it| it.failed += 1,
                Some("a buffered message cannot be decoded"),
            );
            return None;
        };
        if let Some(policy) = &request.delivery_policy {
            settings.policy = DeliveryPolicy::effective(None, Some(policy));
        }
        let is_notification = request.is_notification();
        if is_notification && settings.subscription.state != SubscriptionState::Confirmed {
            // This node's catalogue may not have the confirmation yet.
            if self.node.control().barrier().await.is_err() {
                return Some(PAUSE);
            }
            if self.settings()?.subscription.state != SubscriptionState::Confirmed {
                self.note(|it| it.failed += 1, Some("the endpoint has unsubscribed"));
                return None;
            }
        }
        let Err(error) = self.post(&settings, &request, message).await else {
            self.note(|it| it.delivered += u32::from(is_notification), None);
            return None;
        };
        let delay = settings
            .policy
            .retry_delay(message.receive_count)
            .filter(|_| error.is_retryable);
        if delay.is_some() || !is_notification {
            self.note(|_| {}, Some(&error.reason));
            return delay;
        }
        let Some(is_kept) = self.dead_letter(&settings, request).await else {
            let reason = format!("{}; the dead-letter queue is unavailable", error.reason);
            self.note(|_| {}, Some(&reason));
            return Some(DEAD_LETTER_DELAY);
        };
        let count = |it: &mut Report| {
            it.failed += 1;
            it.dead_lettered += u32::from(is_kept);
        };
        self.note(count, Some(&error.reason));
        None
    }

    async fn post(
        &self,
        settings: &Settings,
        request: &WebhookRequest<'_>,
        message: &Received,
    ) -> Result<(), PostError> {
        let lasting = |reason: &str| PostError {
            is_retryable: false,
            reason: reason.to_owned(),
        };
        if self
            .node
            .clock()
            .wall_ms()
            .saturating_sub(message.sent_at_ms)
            > AGE_MAX_MS
        {
            return Err(lasting("the message has waited for 23 days"));
        }
        let endpoint = Endpoint::parse(settings.subscription.endpoint.as_str());
        let endpoint = endpoint.ok_or_else(|| lasting("the URL is invalid"))?;
        let mut headers = request.headers(self.key.id.0);
        headers.push(("content-type", settings.policy.content_type().to_owned()));
        let body: Bytes = message.body.slice_ref(request.body.as_bytes());
        self.topics.client.post(&endpoint, &headers, body).await
    }

    /// Whether the message is now in the dead-letter queue; `None` if that has to be tried again.
    async fn dead_letter(&self, settings: &Settings, request: WebhookRequest<'_>) -> Option<bool> {
        let named = NamedQueue::dead_letter(&settings.topic, &settings.subscription);
        let Some(named) = named.filter(|_| first_forbidden(&request.body).is_none()) else {
            return Some(false);
        };
        let resolve = || {
            self.topics
                .queues
                .resolve(&self.node, &named, &request.topic_arn)
        };
        if resolve().is_err() {
            self.node.control().barrier().await.ok()?;
        }
        let Ok(queue) = resolve() else {
            return Some(false);
        };
        let message = outgoing(&request.into_message(MessageId(draw_uuid(self.node.entropy()))));
        self.node
            .send(&queue, vec![message])
            .await
            .pop()?
            .ok()
            .map(|_| true)
    }

    fn note(&self, count: impl FnOnce(&mut Report), error: Option<&str>) {
        let mut report = self.unreported();
        count(&mut report);
        if let Some(error) = error {
            report.error = Some(error.to_owned());
        }
        self.has_outcome.notify_one();
    }

    fn unreported(&self) -> MutexGuard<'_, Report> {
        self.unreported.lock().expect("no panic under this lock")
    }

    /// Statistics are best effort: a report that fails is not repeated.
    async fn report_all(&self) {
        let nothing = || Report::new(self.key.id);
        loop {
            self.has_outcome.notified().await;
            sleep(REPORT_INTERVAL).await;
            let report = std::mem::replace(&mut *self.unreported(), nothing());
            if let Some(topic) = self
                .node
                .catalogue()
                .get(self.key.topic)
                .filter(|_| report != nothing())
            {
                self.node.report_deliveries(&topic, report).await.ok();
            }
        }
    }
}

/// The size of a batch under a limit of requests per second: those of a tenth of a second.
fn batch_at(rate: u32) -> usize {
    (rate as usize / 10).clamp(1, BATCH)
}

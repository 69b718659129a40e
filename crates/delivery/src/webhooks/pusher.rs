//! Posts the buffered messages of one HTTP subscription to its endpoint, under its delivery policy.

mod intake;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use hikyaku_cluster::{Node, Outgoing, Received, draw_uuid};
use hikyaku_metadata::{QueueRecord, SubscriptionKey, SubscriptionRecord, SubscriptionState};
use hikyaku_queue::{MessageOptions, Report};
use hikyaku_sns::delivery_policy::DeliveryPolicy;
use hikyaku_sns::webhook::WebhookRequest;
use hikyaku_sqs::message::options::of_delivered;
use hikyaku_sqs::message::stored::MessageId;
use hikyaku_tasks::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use super::budget::Slot;
use super::claim::Claim;
use super::client::PostError;
use super::endpoint::{Endpoint, Origin};
use crate::Delivery;
use crate::topics::queue_access::NamedQueue;
use crate::topics::records::delivery_policy_of;
use crate::topics::render::outgoing;
use crate::trace::{Post, PostSpan};

/// An endpoint whose latest attempt took this long counts as slow.
/// Its requests are then confined to a part of the tenant's share, which leaves room for healthy endpoints.
const SLOW_ATTEMPT: Duration = Duration::from_secs(5);

/// The pause after the cluster failed to respond.
const PAUSE: Duration = Duration::from_secs(1);

/// The delay after a dead-letter queue did not take a message. It is long, since the endpoint gets another attempt first.
const DEAD_LETTER_DELAY: Duration = Duration::from_secs(30);

/// How long outcomes are collected for one report.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);

/// The age at which a message fails without another attempt, in ms: 23 days, as at AWS.
const AGE_MAX_MS: u64 = 23 * 86_400_000;

/// The pusher of one subscription.
pub(super) struct Pusher {
    node: Arc<Node>,
    delivery: Arc<Delivery>,
    key: SubscriptionKey,
    buffer: Arc<QueueRecord>,
    origin: Origin,
    /// The number of its [`RequestPermit`]s.
    in_progress: watch::Sender<usize>,
    is_slow: AtomicBool,
    /// The moving average of the duration of a request. It starts high, so an endpoint has to prove its speed.
    request_time: Mutex<Duration>,
    /// Why the latest attempt failed, if it did.
    last_failure: Mutex<Option<String>>,
    unreported: Mutex<Report>,
    has_outcome: Notify,
}

/// The current records of the subscription.
struct Settings {
    topic: Arc<QueueRecord>,
    subscription: Arc<SubscriptionRecord>,
    policy: DeliveryPolicy,
}

/// A slot that also counts among the requests of its subscription.
struct RequestPermit {
    slot: Slot,
    in_progress: watch::Sender<usize>,
}

impl Drop for RequestPermit {
    fn drop(&mut self) {
        self.in_progress.send_modify(|count| *count -= 1);
    }
}

impl Pusher {
    pub(super) fn new(
        delivery: Arc<Delivery>,
        subscription: &SubscriptionRecord,
        buffer: Arc<QueueRecord>,
    ) -> Arc<Self> {
        let key = subscription.key;
        let endpoint = Endpoint::parse(subscription.endpoint.as_str());
        Arc::new(Self {
            node: Arc::clone(&delivery.node),
            delivery,
            key,
            buffer,
            origin: endpoint.map(|endpoint| endpoint.origin).unwrap_or_default(),
            in_progress: watch::Sender::new(0),
            is_slow: AtomicBool::new(false),
            request_time: Mutex::new(SLOW_ATTEMPT),
            last_failure: Mutex::default(),
            unreported: Mutex::new(Report::new(key.id)),
            has_outcome: Notify::new(),
        })
    }

    /// Runs until it is aborted.
    pub(super) async fn run(self: Arc<Self>) {
        futures_util::future::join(Arc::clone(&self).receive_all(), self.report_all()).await;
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

    async fn deliver(self: Arc<Self>, message: Received, permit: RequestPermit) {
        let retry_after = self.attempt(&message, &permit.slot.claim).await;
        let handle = message.receipt_handle.clone();
        drop((message, permit));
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
    async fn attempt(&self, message: &Received, claim: &Claim) -> Option<Duration> {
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
        let Err(error) = self.post(&settings, &request, message, claim).await else {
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
        let Some(is_kept) = self
            .dead_letter(&settings, &request, message.sent_at_ms)
            .await
        else {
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

    /// The wall clock may be wrong, so log time has to confirm that the buffer has a message of that age.
    fn is_too_old(&self, message: &Received) -> bool {
        let age_ms = self
            .node
            .clock()
            .wall_ms()
            .saturating_sub(message.sent_at_ms);
        age_ms > AGE_MAX_MS && self.longest_wait_ms() > Some(AGE_MAX_MS)
    }

    /// The log time that the oldest message has spent in the buffer.
    fn longest_wait_ms(&self) -> Option<u64> {
        let buffer = self.buffer.descriptor.id;
        self.node.partitions().iter().find_map(|partition| {
            let (_, oldest_ms) = partition
                .group()
                .with_machine(|machine| machine.0.buffered(buffer))?;
            partition.now_ms()?.checked_sub(oldest_ms)
        })
    }

    async fn post(
        &self,
        settings: &Settings,
        request: &WebhookRequest<'_>,
        message: &Received,
        claim: &Claim,
    ) -> Result<(), PostError> {
        if self.is_too_old(message) {
            return Err(PostError::lasting("the message has waited for 23 days"));
        }
        let endpoint = Endpoint::parse(settings.subscription.endpoint.as_str());
        let endpoint = endpoint.ok_or_else(|| PostError::lasting("the URL is invalid"))?;
        let mut headers = request.headers(self.key.id.0);
        headers.push(("content-type", settings.policy.content_type().to_owned()));
        let post = Post {
            topic: &settings.topic,
            subscriber: settings.subscription.owner,
            host: &endpoint.origin.host,
            port: endpoint.origin.port,
            attempt: message.receive_count,
        };
        let span = PostSpan::begin(request, &post);
        headers.extend(span.as_ref().map(PostSpan::header));
        let body: Bytes = message.body.slice_ref(request.body.as_bytes());
        let started = Instant::now();
        let posted = self
            .delivery
            .client
            .post(claim, &endpoint, &headers, body)
            .await;
        self.note_request_time(started.elapsed());
        *self.last_failure() = posted.as_ref().err().map(|error| error.reason.clone());
        if let Some(span) = span {
            span.finish(&posted);
        }
        posted.map(drop)
    }

    fn note_request_time(&self, elapsed: Duration) {
        self.is_slow
            .store(elapsed >= SLOW_ATTEMPT, Ordering::Relaxed);
        let mut average = self.request_time.lock();
        *average = (*average * 7 + elapsed) / 8;
    }

    /// Whether the message is now in the dead-letter queue; `None` if that has to be tried again.
    async fn dead_letter(
        &self,
        settings: &Settings,
        request: &WebhookRequest<'_>,
        buffered_at_ms: u64,
    ) -> Option<bool> {
        let named = NamedQueue::dead_letter(&settings.topic, &settings.subscription);
        let Some(named) = named else {
            return Some(false);
        };
        let resolve = || {
            self.delivery
                .queues
                .resolve(&self.node, &named, &request.topic_arn)
        };
        // No request is charged for these decisions, so they run in the subscriber's share of the processor.
        let slots = &self.delivery.filter_slots;
        let resolve = || slots.run_once(&self.node, settings.subscription.owner, resolve);
        if resolve().await.is_err() {
            self.node.control().barrier().await.ok()?;
        }
        let Ok(queue) = resolve().await else {
            return Some(false);
        };
        let id = MessageId(draw_uuid(self.node.entropy()));
        let message =
            request.with_dead_letter(self.key.id.0, id, buffered_at_ms, |stored| Outgoing {
                options: MessageOptions {
                    ignores_length_limit: queue.options().length.is_any(),
                    ..of_delivered(&stored.attributes, queue.options())
                },
                ..outgoing(stored)
            });
        // Within one tenant, the bytes only move out of the buffer.
        if queue.tenant != self.buffer.tenant
            && !self
                .delivery
                .admit_dead_letter(&queue, message.size_bytes)
                .await
        {
            return None;
        }
        self.node.send(&queue, vec![message]).await.pop()?.ok()?;
        self.node.note_dead_letters(queue.descriptor.id, 1);
        Some(true)
    }

    fn note(&self, count: impl FnOnce(&mut Report), error: Option<&str>) {
        let mut report = self.unreported();
        count(&mut report);
        if let Some(error) = error {
            report.error = Some(error.to_owned());
        }
        self.has_outcome.notify_one();
    }

    /// Records why messages wait, without hiding the endpoint's own error.
    fn note_delay(&self, cause: &str) {
        let reason = match self.last_failure().as_deref() {
            Some(failure) => format!("delayed: {cause}; the last attempt failed: {failure}"),
            None => format!("delayed: {cause}"),
        };
        self.note(|_| {}, Some(&reason));
    }

    fn last_failure(&self) -> MutexGuard<'_, Option<String>> {
        self.last_failure.lock()
    }

    fn unreported(&self) -> MutexGuard<'_, Report> {
        self.unreported.lock()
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
                self.delivery.report_deliveries(&topic, report).await.ok();
            }
        }
    }
}

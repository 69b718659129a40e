//! Topics, for the gateway: their records, publishes and statistics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hikyaku_cluster::extension::{QueueSet, Request, unexpected};
use hikyaku_cluster::{AllQueueNumbers, CallError, ControlError, ControlUnavailable};
use hikyaku_metadata::{
    Attributes, CreateTopic, Feature, QueueRecord, TenantId, TopicError, TypedCommand, UpdateTopic,
};
use hikyaku_queue::is_skipped;
use hikyaku_queue::{
    Failure, Operation, PartitionId, Publish, QueueId, Reply, Report, Sent, SubscriptionId,
    SubscriptionStatus, Target,
};

use super::pairing::pair_targets;
use crate::Delivery;
use crate::relay::shared::TopicCounts;

/// The longest that a publish waits for its deliveries, if it is to.
const DELIVERY_WAIT: Duration = Duration::from_millis(500);

/// How long a partition may take for the statistics of a topic.
const STATISTICS_LIMIT: Duration = Duration::from_secs(3);

/// Why messages were not published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// They were matched against older subscriptions. No effect.
    #[error("the topic's subscriptions have changed")]
    Outdated,
    /// This subscription has no room for them. No effect.
    #[error("the backlog of a subscription is full")]
    BacklogFull(SubscriptionId),
    /// The partition did not respond.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// The statistics of a topic over its partitions.
#[derive(Clone, Debug, Default)]
pub struct TopicStatistics {
    /// Messages published, without duplicates.
    pub published: u64,
    /// The subscriptions that anything is known of.
    pub subscriptions: BTreeMap<SubscriptionId, SubscriptionStatus>,
    /// Whether every partition responded.
    pub is_complete: bool,
}

impl Delivery {
    /// The topic of that name. The metadata leader is consulted only when this node's copy lacks it.
    pub async fn find_topic(
        &self,
        tenant: TenantId,
        name: &str,
    ) -> Result<Option<Arc<QueueRecord>>, ControlUnavailable> {
        if let Some(topic) = self.node.catalogue().topic(tenant, name) {
            return Ok(Some(topic));
        }
        self.node.control().barrier().await?;
        Ok(self.node.catalogue().topic(tenant, name))
    }

    /// Creates a topic.
    pub async fn create_topic(
        &self,
        create: CreateTopic,
    ) -> Result<QueueId, ControlError<TopicError>> {
        if !self.node.confirm_level(Feature::Topics.level()).await? {
            return Err(ControlError::Refused(TopicError::NotFinalized));
        }
        self.check_topic_level(&create.topic.attributes).await?;
        self.node.execute(create).await
    }

    /// Sets attributes of a topic. Returns when they apply to every later publish.
    pub async fn update_topic(&self, update: UpdateTopic) -> Result<(), ControlError<TopicError>> {
        self.check_topic_level(&update.attributes).await?;
        self.change_topic(update.topic, update).await
    }

    /// An older release cannot read an entry with a newer attribute, even one that was rejected.
    async fn check_topic_level(
        &self,
        attributes: &Attributes,
    ) -> Result<(), ControlError<TopicError>> {
        let supported = self.node.check_level(attributes).await;
        supported.map_err(|error| match error {
            ControlError::Refused(error) => ControlError::Refused(TopicError::Queue(error)),
            ControlError::Unavailable(unavailable) => unavailable.into(),
        })
    }

    /// Changes the subscriptions of a topic. Returns when the change applies to every later publish.
    pub async fn change_topic(
        &self,
        topic: QueueId,
        command: impl TypedCommand<Reply = Result<u64, TopicError>>,
    ) -> Result<(), ControlError<TopicError>> {
        let version = self.node.execute(command).await?;
        Ok(self.node.control().wait_delivered(topic, version).await?)
    }

    /// Stores messages for their subscribers, all or none. With `awaits_delivery`, on the partition's leader, it then waits
    /// briefly until they are in their queues.
    pub async fn publish(
        &self,
        topic: &QueueRecord,
        partition: PartitionId,
        (mut publish, mut bodies): (Publish, Vec<Bytes>),
        awaits_delivery: bool,
    ) -> Result<Vec<Sent>, PublishError> {
        if topic.is_restoring() {
            return Err(CallError::Restoring.into());
        }
        let sealed = self
            .node
            .keys()
            .seal_messages(topic, &mut publish.messages, &mut bodies);
        sealed.await.map_err(CallError::from)?;
        let subscribers = publish.subscribers.iter_mut();
        let routes = subscribers.flat_map(|subscriber| &mut subscriber.routes);
        let targets = routes.flat_map(|route| &mut route.target);
        pair_targets(&self.node, topic, partition, targets);
        let request = Request {
            bodies,
            ..self
                .node
                .request(topic, partition, Operation::Publish(publish))
        };
        let sent: Vec<Sent> = match self.node.router().call(&request).await?.reply {
            Reply::Sent(results) if results.iter().all(Result::is_ok) => {
                results.into_iter().flatten().collect()
            }
            Reply::Outdated => return Err(PublishError::Outdated),
            Reply::BacklogFull(subscription) => {
                self.relays.counts().throttled += 1;
                return Err(PublishError::BacklogFull(subscription));
            }
            reply => return Err(unexpected(&reply).into()),
        };
        if let Operation::Publish(publish) = &request.operation {
            let dropped = count(&mut self.relays.counts(), publish, &sent);
            self.note_dropped(topic, dropped);
            if awaits_delivery {
                let routes = publish.subscribers.iter().flat_map(|it| &it.routes);
                let targets =
                    routes.filter_map(|it| it.target.as_ref().ok().or(it.dead_letter.as_ref()));
                let targets = targets.copied().collect();
                Box::pin(self.wait_for_delivery(partition, targets)).await;
            }
        }
        Ok(sent)
    }

    pub(super) async fn wait_for_delivery(&self, partition: PartitionId, targets: Vec<Target>) {
        let Some(source) = self
            .node
            .router()
            .partition(partition)
            .filter(|it| it.leadership().serving)
        else {
            return;
        };
        let queues: Vec<_> = targets
            .iter()
            .filter(|it| !it.is_buffer)
            .map(|it| it.destination)
            .collect();
        let taken = self.relays.of(partition).wait_until_taken(&source, &queues);
        // The publish has succeeded either way.
        tokio::time::timeout(DELIVERY_WAIT, taken).await.ok();
    }

    /// Adds deliveries over HTTP to the statistics of their subscription, and to the counts of this process.
    pub async fn report_deliveries(
        &self,
        topic: &QueueRecord,
        report: Report,
    ) -> Result<(), CallError> {
        {
            let mut counts = self.relays.counts();
            counts.deliveries.delivered += u64::from(report.delivered);
            counts.deliveries.failed += u64::from(report.failed);
            counts.deliveries.dead_lettered += u64::from(report.dead_lettered);
        }
        let dropped = report.failed.saturating_sub(report.dead_lettered);
        self.note_dropped(topic, u64::from(dropped));
        let request =
            self.node
                .request(topic, topic.descriptor.spread[0], Operation::Report(report));
        self.node.router().call(&request).await.map(drop)
    }

    /// Counts and logs the failed deliveries of a topic, bus or schedule group that no dead-letter queue has taken.
    pub(crate) fn note_dropped(&self, source: &QueueRecord, dropped: u64) {
        if dropped == 0 {
            return;
        }
        self.relays.counts().dropped += dropped;
        if self.copies_log_limit.allows(source.tenant) {
            tracing::warn!(tenant = %source.tenant, source = source.own_name(), dropped, "dropped undeliverable messages that no dead-letter queue took");
        }
    }

    /// Counts a publish or an event that was rejected for a full subscriber of another tenant.
    pub fn count_throttled(&self) {
        self.relays.counts().throttled += 1;
    }

    /// What this process has seen of published messages.
    pub fn topic_counts(&self) -> TopicCounts {
        *self.relays.counts()
    }

    /// The messages in the buffers of HTTP subscriptions.
    pub async fn buffer_statistics(&self, buffers: &[QueueId]) -> AllQueueNumbers {
        self.node
            .router()
            .queue_numbers(QueueSet::Ids(buffers), self.node.catalogue())
            .await
    }

    /// Reads the statistics of a topic from the leaders of its partitions.
    pub async fn topic_statistics(&self, topic: &QueueRecord) -> TopicStatistics {
        self.statistics_of(topic, None).await
    }

    /// With `only`, it reads just the pages that have this subscription.
    pub(crate) async fn statistics_of(
        &self,
        topic: &QueueRecord,
        only: Option<SubscriptionId>,
    ) -> TopicStatistics {
        let read = |partition| {
            tokio::time::timeout(STATISTICS_LIMIT, self.statistics_in(topic, partition, only))
        };
        let mut total = TopicStatistics {
            is_complete: true,
            ..TopicStatistics::default()
        };
        for result in join_all(topic.descriptor.visited().map(read)).await {
            let Ok(Ok((published, subscriptions))) = result else {
                total.is_complete = false;
                continue;
            };
            total.published += published;
            for status in subscriptions {
                match total.subscriptions.get_mut(&status.id) {
                    Some(known) => known.add(status),
                    None => _ = total.subscriptions.insert(status.id, status),
                }
            }
        }
        total
    }

    async fn statistics_in(
        &self,
        topic: &QueueRecord,
        partition: PartitionId,
        only: Option<SubscriptionId>,
    ) -> Result<(u64, Vec<SubscriptionStatus>), CallError> {
        let mut all: Vec<SubscriptionStatus> = Vec::new();
        let before = only.and_then(|id| u128::from_be_bytes(id.0).checked_sub(1));
        let before = before.map(|number| SubscriptionId(number.to_be_bytes()));
        loop {
            let after = all.last().map(|it| it.id).or(before);
            let request = self
                .node
                .request(topic, partition, Operation::ReadStatistics { after });
            let page = match self.node.router().call(&request).await?.reply {
                Reply::Statistics(page) => page,
                reply => return Err(unexpected(&reply)),
            };
            all.extend(page.subscriptions);
            if !page.has_more || only.is_some() {
                return Ok((page.published, all));
            }
        }
    }
}

/// Counts what is decided when a message is published. Returns the number of dropped copies.
fn count(counts: &mut TopicCounts, publish: &Publish, sent: &[Sent]) -> u64 {
    let is_new = sent.iter().map(|it| u32::from(!it.duplicate));
    let new: u32 = is_new.zip(0..).map(|(bit, position)| bit << position).sum();
    let among = |mask: u32| u64::from((mask & new).count_ones());
    counts.published += among(new);
    let mut dropped = 0;
    for subscriber in &publish.subscribers {
        counts.deliveries.filtered += among(subscriber.filtered);
        for route in &subscriber.routes {
            match route.target {
                Ok(_) => continue,
                _ if is_skipped(&route.target, route.dead_letter) => continue,
                Err(Failure::Denied) => counts.deliveries.denied += among(route.messages),
                Err(_) => counts.deliveries.failed += among(route.messages),
            }
            if route.dead_letter.is_none() {
                dropped += among(route.messages);
            }
        }
    }
    dropped
}

//! Subscriptions: finding, changing and removing their records.
//!
//! Each change raises the version of the topic's descriptor, so that partitions can reject a publish that was matched
//! against earlier subscriptions.

use hikyaku_queue::{Feature, QueueId, QueueOptions, ReplayOrder, SubscriptionId};

use super::ClusterState;
use super::subscription_index::SubscriptionIndex;
use crate::catalogue::table::Removal;
use crate::ensure::{Checked, ensure};
use crate::record::hidden::{QueueRole, SUBSCRIPTIONS_REVISION};
use crate::record::queue::QueueRecord;
use crate::record::subscription::{SubscriptionKey, SubscriptionRecord, SubscriptionState};
use crate::record::tenant_id::TenantId;

impl ClusterState {
    /// A live topic by id.
    pub(crate) fn topic(&self, topic: QueueId) -> Option<&QueueRecord> {
        self.queue(topic).filter(|it| it.topic_name().is_some())
    }

    /// The subscriptions of a topic, by id.
    pub fn subscriptions_of(&self, topic: QueueId) -> impl Iterator<Item = &SubscriptionRecord> {
        let records = self.records.subscriptions.by_key();
        let records = records.range(SubscriptionKey::of_topic(topic));
        records.map(|(_, record)| &**record)
    }

    /// Adds or replaces a subscription of a live topic. Returns the version of the topic's descriptor.
    pub(crate) fn put_subscription(&mut self, mut record: SubscriptionRecord) -> u64 {
        let topic = record.key.topic;
        record.revision = self.next_revision();
        if let Some(before) = self.records.subscriptions.get(&record.key) {
            self.subscription_index.unindex(before);
        }
        self.subscription_index.index(&record);
        self.records.subscriptions.put(record);
        self.touch_topic(topic)
    }

    /// Removes a subscription of a live topic. Returns the version of the topic's descriptor.
    pub(crate) fn remove_subscription(&mut self, key: SubscriptionKey) -> u64 {
        self.remove_with_buffer(key);
        self.touch_topic(key.topic)
    }

    /// Removes the subscriptions of a topic that is being removed.
    pub(super) fn remove_subscriptions_of(&mut self, topic: QueueId) {
        let keys: Vec<_> = self.subscriptions_of(topic).map(|it| it.key).collect();
        keys.into_iter()
            .for_each(|key| self.remove_with_buffer(key));
    }

    /// Removes up to `limit` subscriptions of a tenant. Returns how many it removed.
    pub(super) fn remove_subscriptions_by(&mut self, tenant: TenantId, limit: usize) -> usize {
        let first = SubscriptionKey {
            topic: QueueId(0),
            id: SubscriptionId([0; 16]),
        };
        let owned = self.subscription_index.owned.range((tenant, first)..);
        let owned = owned.take_while(|(owner, _)| *owner == tenant);
        let keys: Vec<_> = owned.take(limit).map(|(_, key)| *key).collect();
        for key in &keys {
            self.remove_subscription(*key);
        }
        keys.len()
    }

    /// The unconfirmed subscription that is the first to have expired at `now`.
    pub(super) fn expired_subscription(&self, now: u64) -> Option<SubscriptionKey> {
        let (at, key) = self.subscription_index.expiring.first()?;
        (*at <= now).then_some(*key)
    }

    /// Removes up to `limit` expired subscriptions.
    pub(crate) fn drop_expired_subscriptions(&mut self, limit: usize) {
        for _ in 0..limit {
            let Some(key) = self.expired_subscription(self.now) else {
                return;
            };
            self.remove_subscription(key);
        }
    }

    fn remove_with_buffer(&mut self, key: SubscriptionKey) {
        let Some(record) = self.records.subscriptions.remove(&key) else {
            return;
        };
        self.subscription_index.unindex(&record);
        let (revision, removal) = (self.next_revision(), Removal::new(key, self.now));
        self.records
            .subscriptions
            .removals
            .insert(revision, removal);
        let buffer = self.queue_by_name(record.owner, &QueueRole::Buffer.record_name(key.id));
        if let Some(buffer) = buffer.map(|it| it.descriptor.id) {
            self.remove(buffer);
        }
    }

    /// Raises the version of a topic's or bus's descriptor after a change of a record, and returns it. The descriptor orders the
    /// replays of its subscriptions.
    pub(crate) fn touch_topic(&mut self, topic: QueueId) -> u64 {
        let mut record = self.records.queues[&topic].clone();
        let revision = Some(self.revision.to_be_bytes().to_vec());
        record
            .descriptor
            .extensions
            .set(SUBSCRIPTIONS_REVISION, revision);
        if record.is_fifo() && self.formats.supports(Feature::QueueOptions) {
            let confirmed = self
                .subscriptions_of(topic)
                .filter(|it| it.state == SubscriptionState::Confirmed);
            let orders =
                ReplayOrder::encode_all(confirmed.filter_map(SubscriptionRecord::replay).collect());
            record
                .descriptor
                .extensions
                .set(QueueOptions::REPLAYS, orders);
        }
        self.change(record)
    }

    pub(super) fn check_subscriptions(&self) -> Checked {
        let mut index = SubscriptionIndex::default();
        for record in self.records.subscriptions.values() {
            let has_topic = self.topic(record.key.topic).is_some();
            ensure(has_topic, "a subscription has a live topic")?;
            index.index(record);
        }
        ensure(
            index == self.subscription_index,
            "subscriptions are indexed",
        )
    }
}

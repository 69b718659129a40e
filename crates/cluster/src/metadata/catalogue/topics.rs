//! Reads topics, subscriptions and certificates from the catalogue.

use std::ops::Bound;
use std::sync::Arc;

use hikyaku_metadata::{
    CertificateRecord, QueueRecord, QueueRole, SubscriptionKey, SubscriptionRecord, TenantId,
};
use hikyaku_queue::{QueueId, SubscriptionId};

use super::Catalogue;

impl Catalogue {
    /// The topic of that name.
    pub fn topic(&self, tenant: TenantId, name: &str) -> Option<Arc<QueueRecord>> {
        self.hidden(tenant, &QueueRole::Topic.record_name(name))
    }

    /// The buffer of an HTTP subscription.
    pub fn buffer_of(&self, subscription: &SubscriptionRecord) -> Option<Arc<QueueRecord>> {
        self.hidden(
            subscription.owner,
            &QueueRole::Buffer.record_name(subscription.key.id),
        )
    }

    /// The time of day of the last recorded repetition of a subscription's `Subscribe`, in ms.
    pub fn repeated_at_ms(&self, subscription: &SubscriptionRecord) -> Option<u64> {
        self.read().records.repeated_at_ms(subscription)
    }

    fn hidden(&self, tenant: TenantId, name: &str) -> Option<Arc<QueueRecord>> {
        let state = self.read();
        let queue = state.hidden_names.get(&tenant)?.get(name)?;
        state.records.queues.by_key().get(queue).cloned()
    }

    /// Up to `limit` of a tenant's topics whose names start with `prefix`, by name, after `after`.
    pub fn topics(
        &self,
        tenant: TenantId,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<Arc<QueueRecord>> {
        let state = self.read();
        let Some(names) = state.hidden_names.get(&tenant) else {
            return Vec::new();
        };
        let start = match after {
            Some(after) if after >= prefix => Bound::Excluded(QueueRole::Topic.record_name(after)),
            Some(_) | None => Bound::Included(QueueRole::Topic.record_name(prefix)),
        };
        let prefix = QueueRole::Topic.record_name(prefix);
        let names = names.range((start, Bound::Unbounded));
        let names = names.take_while(|(name, _)| name.starts_with(&prefix));
        let records = names.filter_map(|(_, queue)| state.records.queues.by_key().get(queue));
        records.take(limit).cloned().collect()
    }

    /// A topic with its subscriptions by id, as of one revision.
    pub fn topic_with_subscriptions(
        &self,
        topic: QueueId,
    ) -> Option<(Arc<QueueRecord>, Vec<Arc<SubscriptionRecord>>)> {
        let records = &self.read().records;
        let subscriptions = records
            .subscriptions
            .by_key()
            .range(SubscriptionKey::of_topic(topic));
        let subscriptions = subscriptions.map(|(_, it)| Arc::clone(it)).collect();
        Some((
            Arc::clone(records.queues.by_key().get(&topic)?),
            subscriptions,
        ))
    }

    /// The subscription with this id, of any topic.
    pub fn subscription(&self, id: SubscriptionId) -> Option<Arc<SubscriptionRecord>> {
        let state = self.read();
        let topic = *state.subscription_topics.get(&id)?;
        state
            .records
            .subscriptions
            .by_key()
            .get(&SubscriptionKey { topic, id })
            .cloned()
    }

    /// Up to `limit` of the subscriptions that a tenant has made, by id, after `after`.
    pub fn subscriptions_by(
        &self,
        tenant: TenantId,
        after: Option<SubscriptionId>,
        limit: usize,
    ) -> Vec<Arc<SubscriptionRecord>> {
        let state = self.read();
        let start = match after {
            Some(after) => Bound::Excluded((tenant, after)),
            None => Bound::Included((tenant, SubscriptionId([0; 16]))),
        };
        let owned = state.subscribers.range((start, Bound::Unbounded));
        let records = owned
            .take_while(|(owner, _)| *owner == tenant)
            .filter_map(|(_, id)| {
                let topic = *state.subscription_topics.get(id)?;
                state
                    .records
                    .subscriptions
                    .by_key()
                    .get(&SubscriptionKey { topic, id: *id })
            });
        records.take(limit).cloned().collect()
    }

    /// All HTTP subscriptions, if they have changed since the state that `seen` stands for. Updates `seen`.
    pub fn changed_url_subscriptions(
        &self,
        seen: &mut u64,
    ) -> Option<Vec<Arc<SubscriptionRecord>>> {
        let state = self.read();
        let has_changed = std::mem::replace(seen, state.url_digest) != state.url_digest;
        let records = state.url_subscriptions.iter();
        let records = records.filter_map(|key| state.records.subscriptions.by_key().get(key));
        has_changed.then(|| records.cloned().collect())
    }

    /// The number of topics, and of subscriptions.
    pub fn topic_totals(&self) -> (usize, usize) {
        let state = self.read();
        let hidden: usize = state.hidden_names.values().map(|it| it.len()).sum();
        let topics = hidden.saturating_sub(state.url_subscriptions.len());
        (topics, state.subscription_topics.len())
    }

    /// What counts towards a tenant's limit on queues: its queues, topics and HTTP subscriptions.
    pub fn limited_count_of(&self, tenant: TenantId) -> usize {
        let hidden = self
            .read()
            .hidden_names
            .get(&tenant)
            .map_or(0, |it| it.len());
        hidden + self.queue_count_of(tenant)
    }

    /// The signing certificate with this id.
    pub fn certificate(&self, id: &str) -> Option<Arc<CertificateRecord>> {
        self.read().records.certificates.by_key().get(id).cloned()
    }
}

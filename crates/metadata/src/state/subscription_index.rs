//! Indexes of subscriptions: when they expire, and how much of the metadata each topic and tenant uses.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_queue::QueueId;

use crate::record::subscription::{Endpoint, SubscriptionKey, SubscriptionRecord};
use crate::record::tenant_id::TenantId;

/// The indexes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SubscriptionIndex {
    /// Those that are not confirmed, by the log time of their removal.
    pub(crate) expiring: BTreeSet<(u64, SubscriptionKey)>,
    /// By the tenant that subscribed.
    pub(crate) owned: BTreeSet<(TenantId, SubscriptionKey)>,
    topics: BTreeMap<QueueId, Totals>,
    tenants: BTreeMap<TenantId, Totals>,
}

/// Sums over some subscriptions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) subscriptions: usize,
    pub(crate) filters: usize,
    pub(crate) urls: usize,
    pub(crate) text_bytes: usize,
}

impl Totals {
    pub(crate) fn of(record: &SubscriptionRecord) -> Self {
        Self {
            subscriptions: 1,
            filters: record.has_filter().into(),
            urls: matches!(record.endpoint, Endpoint::Url(_)).into(),
            text_bytes: record.text_bytes(),
        }
    }

    fn combine(self, other: Self, operation: fn(usize, usize) -> usize) -> Self {
        Self {
            subscriptions: operation(self.subscriptions, other.subscriptions),
            filters: operation(self.filters, other.filters),
            urls: operation(self.urls, other.urls),
            text_bytes: operation(self.text_bytes, other.text_bytes),
        }
    }
}

impl SubscriptionIndex {
    pub(crate) fn of_topic(&self, topic: QueueId) -> Totals {
        self.topics.get(&topic).copied().unwrap_or_default()
    }

    pub(crate) fn of_tenant(&self, tenant: TenantId) -> Totals {
        self.tenants.get(&tenant).copied().unwrap_or_default()
    }

    pub(crate) fn index(&mut self, record: &SubscriptionRecord) {
        self.expiring
            .extend(record.expiry().map(|at| (at, record.key)));
        self.owned.insert((record.owner, record.key));
        self.count(record, |total, more| total + more);
    }

    pub(crate) fn unindex(&mut self, record: &SubscriptionRecord) {
        if let Some(at) = record.expiry() {
            self.expiring.remove(&(at, record.key));
        }
        self.owned.remove(&(record.owner, record.key));
        self.count(record, |total, less| total - less);
    }

    fn count(&mut self, record: &SubscriptionRecord, operation: fn(usize, usize) -> usize) {
        fn set<K: Ord>(totals: &mut BTreeMap<K, Totals>, key: K, value: Totals) {
            match value.subscriptions {
                0 => totals.remove(&key),
                _ => totals.insert(key, value),
            };
        }
        let (topic, own) = (record.key.topic, Totals::of(record));
        let of_topic = self.of_topic(topic).combine(own, operation);
        let of_tenant = self.of_tenant(record.owner).combine(own, operation);
        set(&mut self.topics, topic, of_topic);
        set(&mut self.tenants, record.owner, of_tenant);
    }
}

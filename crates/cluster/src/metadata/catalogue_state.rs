//! The records of a node's copy of the catalogue, and their format in its store.
//!
//! A key of the store is the byte of the record's kind, followed by the record's key.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use hikyaku_metadata::{
    ClusterRecord, DecodeError, Endpoint, QueueRecord, QueueRole, RecordChange, RecordKind,
    Records, SubscriptionKey, SubscriptionRecord, TenantId, TenantRecord, TenantState, Update,
};
use hikyaku_queue::{HandleKey, HandleSealer, QueueId, SubscriptionId};

use super::catalogue_store::{CatalogueCopy, CopyUpdate};

/// The state of the metadata replica that a change was read from.
#[derive(Clone, Copy, Default)]
pub struct Head {
    /// A log index that it has applied.
    pub index: u64,
    pub revision: u64,
    /// `None` from releases without digests.
    pub digest: Option<u64>,
}

/// Queues by a key, and then by name. A key without queues has no entry.
type NameIndex<K> = BTreeMap<K, BTreeMap<String, QueueId>>;

/// The records, by what they are looked up by.
#[derive(Default)]
pub struct CatalogueState {
    /// 0 while the records are to be replaced.
    pub revision: u64,
    /// The most advanced replica that this copy is not behind.
    pub head: Head,
    pub records: Records,
    pub sealer: Option<Arc<HandleSealer>>,
    pub names: NameIndex<TenantId>,
    /// Like `names`, for topics and the buffers of HTTP subscriptions.
    pub hidden_names: NameIndex<TenantId>,
    /// Like `names`, for event buses and schedule groups.
    pub source_names: NameIndex<TenantId>,
    /// The queues with a redrive policy: by their tenant and the name of their dead-letter queue, and then by their own name.
    pub dead_letter_sources: NameIndex<(TenantId, String)>,
    pub subscription_topics: BTreeMap<SubscriptionId, QueueId>,
    /// Subscriptions by the tenant that made them.
    pub subscribers: BTreeSet<(TenantId, SubscriptionId)>,
    pub url_subscriptions: BTreeSet<SubscriptionKey>,
    /// The XOR over the random ids of `url_subscriptions`.
    pub url_digest: u64,
    /// The tenants that are not deleted.
    pub tenant_names: BTreeMap<String, TenantId>,
    /// The tenant of each access key.
    pub owners: BTreeMap<String, TenantId>,
}

impl CatalogueState {
    /// The records in the store. Empty when the store was not written as a whole, or by a release that kept
    /// less.
    pub fn load(store: &dyn CatalogueCopy) -> io::Result<Self> {
        let (revision, pairs) = store.load()?;
        if revision == 0 {
            // The store was being replaced. What is left in it may belong to deleted queues.
            return Ok(Self::default());
        }
        let mut state = Self {
            revision,
            ..Self::default()
        };
        for (key, value) in pairs {
            state.apply(decode_pair(&key, &value).map_err(io::Error::other)?);
        }
        if state.records.cluster.is_some() && state.records.groups.is_empty() {
            // Written by a release that kept no replicas here. Other nodes would send only those that change.
            return Ok(Self::default());
        }
        Ok(state)
    }

    /// The whole copy as one update of the store.
    pub fn whole(&self) -> CopyUpdate {
        store_update(true, self.revision, &self.records.all())
    }

    /// The highest id of a queue; 0 without queues.
    pub fn highest_queue(&self) -> QueueId {
        let highest = self.records.queues.by_key().keys().next_back();
        highest.copied().unwrap_or(QueueId(0))
    }

    /// Changes one record, and the indexes of the kinds that have some.
    pub fn apply(&mut self, change: RecordChange) {
        match &change {
            RecordChange::Cluster(cluster) => self.sealer = sealer(cluster),
            RecordChange::Tenant(update) => self.index_tenant(update),
            RecordChange::Queue(update) => self.index_queue(update),
            RecordChange::Subscription(update) => self.index_subscription(update),
            _ => {}
        }
        self.records.apply(change);
    }

    fn index_queue(&mut self, update: &Update<QueueRecord>) {
        let queue = update.key();
        if let Some(before) = self.records.queues.by_key().get(&queue).cloned() {
            remove_name(self.names_for(&before), &before.tenant, &before.name, queue);
            if let Some(target) = dead_letter_target(&before) {
                remove_name(&mut self.dead_letter_sources, &target, &before.name, queue);
            }
        }
        if let Update::Put(record) = update {
            let names = self.names_for(record).entry(record.tenant).or_default();
            names.insert(record.name.clone(), queue);
            if let Some(target) = dead_letter_target(record) {
                let sources = self.dead_letter_sources.entry(target).or_default();
                sources.insert(record.name.clone(), queue);
            }
        }
    }

    fn names_for(&mut self, record: &QueueRecord) -> &mut NameIndex<TenantId> {
        match record.role() {
            QueueRole::Queue => &mut self.names,
            QueueRole::Topic | QueueRole::Buffer => &mut self.hidden_names,
            QueueRole::Bus | QueueRole::ScheduleGroup => &mut self.source_names,
        }
    }

    /// The owner and the endpoint of a subscription never change.
    fn index_subscription(&mut self, update: &Update<SubscriptionRecord>) {
        let key = update.key();
        let is_url_change = match update {
            Update::Put(record) => {
                self.subscription_topics.insert(key.id, key.topic);
                self.subscribers.insert((record.owner, key.id));
                matches!(record.endpoint, Endpoint::Url(_)) && self.url_subscriptions.insert(key)
            }
            Update::Remove(_) => {
                self.subscription_topics.remove(&key.id);
                if let Some(before) = self.records.subscriptions.get(&key) {
                    self.subscribers.remove(&(before.owner, key.id));
                }
                self.url_subscriptions.remove(&key)
            }
        };
        if is_url_change {
            self.url_digest ^= u128::from_be_bytes(key.id.0) as u64;
        }
    }

    fn index_tenant(&mut self, update: &Update<TenantRecord>) {
        let tenant = update.key();
        if let Some(before) = self.records.tenants.get(&tenant) {
            for key in before.keys.keys() {
                self.owners.remove(key);
            }
            if self.tenant_names.get(&before.name) == Some(&tenant) {
                self.tenant_names.remove(&before.name);
            }
        }
        if let Update::Put(record) = update {
            if record.state != TenantState::Deleted {
                self.tenant_names.insert(record.name.clone(), tenant);
            }
            let keys = record.keys.keys();
            self.owners.extend(keys.map(|key| (key.clone(), tenant)));
        }
    }
}

/// Changes of records as one update of the store. Of several changes of one record, the last counts.
pub fn store_update(replace_all: bool, revision: u64, changes: &[RecordChange]) -> CopyUpdate {
    let encoded = changes.iter().map(RecordChange::encode);
    let pairs = encoded.map(|it| ([&[it.kind as u8], &*it.key].concat(), it.value));
    let (mut puts, mut deletes) = (Vec::new(), Vec::new());
    for (key, value) in pairs.collect::<BTreeMap<_, _>>() {
        match value {
            Some(value) => puts.push((key, value)),
            None => deletes.push(key),
        }
    }
    CopyUpdate {
        replace_all,
        revision,
        puts,
        deletes,
    }
}

/// Removes a name, unless another queue has taken it.
fn remove_name<K: Ord>(index: &mut NameIndex<K>, key: &K, name: &str, queue: QueueId) {
    if let Some(names) = index.get_mut(key)
        && names.get(name) == Some(&queue)
    {
        names.remove(name);
        if names.is_empty() {
            index.remove(key);
        }
    }
}

/// The key of a queue in [`CatalogueState::dead_letter_sources`], if it has a redrive policy.
fn dead_letter_target(record: &QueueRecord) -> Option<(TenantId, String)> {
    let target = record.settings.redrive_target.as_ref()?;
    matches!(record.role(), QueueRole::Queue).then(|| (record.tenant, target.queue.clone()))
}

fn decode_pair(key: &[u8], value: &[u8]) -> Result<RecordChange, DecodeError> {
    let (kind, key) = key.split_first().ok_or(DecodeError::Truncated(1))?;
    RecordChange::decode(RecordKind::try_from(u32::from(*kind))?, key, Some(value))
}

fn sealer(cluster: &ClusterRecord) -> Option<Arc<HandleSealer>> {
    let mut keys = cluster
        .handle_keys
        .iter()
        .rev()
        .map(|(id, secret)| HandleKey {
            id: u8::try_from(*id).expect("handle keys are numbered in one byte"),
            secret: *secret,
        });
    let current = keys.next()?;
    Some(Arc::new(HandleSealer::new(current, keys.next())))
}

//! The records of a node's copy of the catalogue, and their form in its store.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use hikyaku_metadata::{
    ClusterRecord, GroupKey, QueueRecord, Replicas, TenantId, TenantRecord, catalogue_digest,
};
use hikyaku_queue::{HandleKey, HandleSealer, QueueId};

use super::catalogue_store::{CatalogueCopy, CopyUpdate};
use crate::state_machines::{group_number, group_with_number};

/// The store's key of the cluster's record. Queues are under `q` and their id, the replicas of groups under
/// `g` and the group's number, tenants under `t` and their twelve digits.
pub const CLUSTER_KEY: &[u8] = b"c";

/// The state of the metadata replica that a change was read from.
#[derive(Clone, Copy, Default)]
pub struct Head {
    /// A log index that it has applied.
    pub index: u64,
    pub revision: u64,
    /// `None` from releases without digests.
    pub digest: Option<u64>,
}

/// The records, by what they are looked up by.
#[derive(Default)]
pub struct CatalogueState {
    /// 0 while the records are to be replaced.
    pub revision: u64,
    /// The most advanced replica that this copy is not behind.
    pub head: Head,
    pub cluster: Option<ClusterRecord>,
    pub replicas: BTreeMap<GroupKey, Replicas>,
    pub sealer: Option<Arc<HandleSealer>>,
    pub queues: BTreeMap<QueueId, Arc<QueueRecord>>,
    pub names: BTreeMap<TenantId, BTreeMap<String, QueueId>>,
    pub tenants: BTreeMap<TenantId, Arc<TenantRecord>>,
    /// The tenant of each access key.
    pub owners: BTreeMap<String, TenantId>,
    /// The XOR of the fingerprints of `queues` and `tenants`.
    fingerprints: u64,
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
        let placed = pairs.iter().any(|(key, _)| group_of_key(key).is_some());
        if !placed && pairs.iter().any(|(key, _)| key == CLUSTER_KEY) {
            // Written by a release that kept no replicas here. Other nodes would send only those that change.
            return Ok(Self::default());
        }
        for (key, value) in pairs {
            if key == CLUSTER_KEY {
                state.set_cluster(ClusterRecord::decode(&value).map_err(io::Error::other)?);
            } else if let Some(group) = group_of_key(&key) {
                let replicas = Replicas::decode(&value).map_err(io::Error::other)?;
                state.replicas.insert(group, replicas);
            } else if key.starts_with(b"t") {
                let tenant = TenantRecord::decode(&value).map_err(io::Error::other)?;
                state.put_tenant(tenant);
            } else {
                state.put(QueueRecord::decode(&value).map_err(io::Error::other)?);
            }
        }
        Ok(state)
    }

    /// The whole copy as one update of the store.
    pub fn whole(&self) -> CopyUpdate {
        let cluster = self.cluster.iter();
        let cluster = cluster.map(|cluster| (CLUSTER_KEY.to_vec(), cluster.encode()));
        let groups = self
            .replicas
            .iter()
            .map(|(group, replicas)| (group_key(*group), replicas.encode()));
        let queues = self
            .queues
            .values()
            .map(|record| (queue_key(record.descriptor.id), record.encode()));
        let tenants = self
            .tenants
            .values()
            .map(|record| (tenant_key(record.tenant), record.encode()));
        let puts = cluster.chain(groups).chain(tenants).chain(queues).collect();
        CopyUpdate {
            replace_all: true,
            revision: self.revision,
            puts,
            deletes: Vec::new(),
        }
    }

    pub fn digest(&self) -> u64 {
        catalogue_digest(self.fingerprints, self.cluster.as_ref(), &self.replicas)
    }

    /// The highest id of a queue; 0 without queues.
    pub fn highest_queue(&self) -> QueueId {
        self.queues
            .keys()
            .next_back()
            .copied()
            .unwrap_or(QueueId(0))
    }

    pub fn put(&mut self, record: QueueRecord) {
        let id = record.descriptor.id;
        self.remove(id);
        self.fingerprints ^= record.fingerprint();
        self.names
            .entry(record.tenant)
            .or_default()
            .insert(record.name.clone(), id);
        self.queues.insert(id, Arc::new(record));
    }

    pub fn put_tenant(&mut self, record: TenantRecord) {
        let tenant = record.tenant;
        self.fingerprints ^= record.fingerprint();
        if let Some(before) = self.tenants.remove(&tenant) {
            self.fingerprints ^= before.fingerprint();
            for key in before.keys.keys() {
                self.owners.remove(key);
            }
        }
        let keys = record.keys.keys();
        self.owners.extend(keys.map(|key| (key.clone(), tenant)));
        self.tenants.insert(tenant, Arc::new(record));
    }

    pub fn remove(&mut self, queue: QueueId) {
        let Some(record) = self.queues.remove(&queue) else {
            return;
        };
        self.fingerprints ^= record.fingerprint();
        if let Some(names) = self.names.get_mut(&record.tenant)
            && names.get(&record.name) == Some(&queue)
        {
            names.remove(&record.name);
        }
    }

    pub fn set_cluster(&mut self, cluster: ClusterRecord) {
        let mut keys = cluster
            .handle_keys
            .iter()
            .rev()
            .map(|(id, secret)| HandleKey {
                id: u8::try_from(*id).expect("handle keys are numbered in one byte"),
                secret: *secret,
            });
        let current = keys.next();
        self.sealer = current.map(|key| Arc::new(HandleSealer::new(key, keys.next())));
        self.cluster = Some(cluster);
    }
}

pub fn queue_key(queue: QueueId) -> Vec<u8> {
    let mut key = vec![b'q'];
    key.extend(queue.0.to_be_bytes());
    key
}

/// `g` and the number of the group in Raft.
pub fn group_key(group: GroupKey) -> Vec<u8> {
    let mut key = vec![b'g'];
    key.extend(group_number(group).to_be_bytes());
    key
}

fn group_of_key(key: &[u8]) -> Option<GroupKey> {
    let number = key.strip_prefix(b"g")?.try_into().ok()?;
    Some(group_with_number(u64::from_be_bytes(number)))
}

pub fn tenant_key(tenant: TenantId) -> Vec<u8> {
    format!("t{tenant}").into_bytes()
}

//! This node's copy of the catalogue: queues and their settings, tenants, nodes and replicas.
//!
//! Every request reads it. A replica of the metadata, here or on another node, keeps it up to date. It is
//! also kept in a store of this node with its revision, so that a restart fetches only what has changed. The
//! store may be deleted at any time: the copy is then fetched as a whole.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, RwLock};

use hikyaku_metadata::{
    Changes, ClusterRecord, FormatLevel, GroupKey, Metadata, QueueRecord, ReplicaId, Replicas,
    Role, TenantId, TenantRecord,
};
use hikyaku_queue::{Descriptor, HandleSealer, QueueId};
use hikyaku_raft::Group;
use tokio::sync::{mpsc, watch};

use super::catalogue_state::{CLUSTER_KEY, CatalogueState, group_key, queue_key, tenant_key};
use super::catalogue_store::{CatalogueCopy, CopyUpdate};
use crate::state_machines::MetadataMachine;

/// Updates that may wait for the store. With more, it is rewritten as a whole.
const UPDATES_AHEAD: usize = 256;

/// What brings a copy up to date.
pub struct Change {
    /// The revision of the copy that it is for.
    pub since: u64,
    /// The copy's revision afterwards.
    pub revision: u64,
    /// Whether everything else in the copy is removed first.
    pub replace_all: bool,
    /// The cluster, if it changed.
    pub cluster: Option<ClusterRecord>,
    /// Groups whose replicas changed.
    pub replicas: Vec<(GroupKey, Replicas)>,
    /// Tenants that changed, with their access keys.
    pub tenants: Vec<TenantRecord>,
    /// Queues that changed.
    pub changed: Vec<QueueRecord>,
    /// Queues removed.
    pub removed: Vec<QueueId>,
}

/// The copy that requests read.
pub struct Catalogue {
    state: RwLock<CatalogueState>,
    store: Arc<dyn CatalogueCopy>,
    /// The log index of the metadata up to which the copy is complete.
    synced: watch::Sender<u64>,
    /// Rises when the partitions of a queue change.
    spreads: watch::Sender<u64>,
    /// Rises when nodes or replicas change.
    placed: watch::Sender<u64>,
    /// Updates on their way to the store.
    updates: mpsc::Sender<CopyUpdate>,
    /// The receiving end, until [`Catalogue::keep`] takes it.
    written: Mutex<Option<mpsc::Receiver<CopyUpdate>>>,
    /// The store lacks an update, so the next one must rewrite it.
    store_lags: AtomicBool,
    /// The format level in force, as far as this node has heard since its start.
    formats: AtomicU32,
}

impl Catalogue {
    /// Starts from the store. One that cannot be read counts as empty.
    pub fn open(store: Arc<dyn CatalogueCopy>) -> Self {
        let state = match CatalogueState::load(&*store) {
            Ok(state) => state,
            Err(error) => {
                tracing::warn!(%error, "catalogue copy unreadable; building it anew");
                CatalogueState::default()
            }
        };
        let (updates, written) = mpsc::channel(UPDATES_AHEAD);
        Self {
            state: RwLock::new(state),
            store,
            updates,
            written: Mutex::new(Some(written)),
            synced: watch::Sender::default(),
            spreads: watch::Sender::default(),
            placed: watch::Sender::default(),
            store_lags: AtomicBool::new(false),
            formats: AtomicU32::new(FormatLevel::FIRST.0),
        }
    }

    /// The queue of that name.
    pub fn find(&self, tenant: TenantId, name: &str) -> Option<Arc<QueueRecord>> {
        let state = self.read();
        let queue = state.names.get(&tenant)?.get(name)?;
        state.queues.get(queue).cloned()
    }

    /// The queue with that id.
    pub fn get(&self, queue: QueueId) -> Option<Arc<QueueRecord>> {
        self.read().queues.get(&queue).cloned()
    }

    /// Every queue. For metrics.
    pub fn all(&self) -> Vec<Arc<QueueRecord>> {
        self.read().queues.values().cloned().collect()
    }

    /// The queues whose redrive policy names this one: by name, after `after`, at most `limit`. Reads every
    /// queue of the tenant, so it is for rare operations only.
    pub fn dead_letter_sources(
        &self,
        target: &QueueRecord,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<Arc<QueueRecord>> {
        let names_it = |source: &Arc<QueueRecord>| {
            let policy = source.settings.redrive_target.as_ref();
            policy.is_some_and(|policy| policy.queue == target.name)
        };
        let all = self.list(target.tenant, "", after, usize::MAX);
        all.into_iter().filter(names_it).take(limit).collect()
    }

    /// A tenant's queues whose name starts with `prefix`, by name, after `after`, at most `limit`.
    pub fn list(
        &self,
        tenant: TenantId,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<Arc<QueueRecord>> {
        let state = self.read();
        let Some(names) = state.names.get(&tenant) else {
            return Vec::new();
        };
        let start = match after {
            Some(after) if after >= prefix => Bound::Excluded(after),
            Some(_) | None => Bound::Included(prefix),
        };
        names
            .range::<str, _>((start, Bound::Unbounded))
            .take_while(|(name, _)| name.starts_with(prefix))
            .take(limit)
            .filter_map(|(_, queue)| state.queues.get(queue).cloned())
            .collect()
    }

    /// The cluster, once it is founded.
    pub fn cluster(&self) -> Option<ClusterRecord> {
        self.read().cluster.clone()
    }

    /// Seals receipt handles. `None` before the cluster is founded.
    pub fn sealer(&self) -> Option<Arc<HandleSealer>> {
        self.read().sealer.clone()
    }

    /// The format level in force. Formats of higher levels may not be written yet, since some member could
    /// not read them. It is the first level until this node has heard of a higher one, and never falls.
    pub fn formats(&self) -> FormatLevel {
        FormatLevel(self.formats.load(Ordering::Relaxed))
    }

    /// Takes in the level that a replica of the metadata or another node tells.
    pub(crate) fn formats_raised(&self, formats: u32) {
        self.formats.fetch_max(formats, Ordering::Relaxed);
    }

    /// The replicas of a group, once the cluster is founded.
    pub fn replicas(&self, group: GroupKey) -> Option<Replicas> {
        self.read().replicas.get(&group).cloned()
    }

    /// Every group with its replicas, the metadata's first; none before the cluster is founded.
    pub fn groups(&self) -> BTreeMap<GroupKey, Replicas> {
        self.read().replicas.clone()
    }

    /// The replicas that a node has, or is to have, by group.
    pub fn replicas_on(&self, node: u64) -> BTreeMap<GroupKey, (ReplicaId, Role)> {
        let state = self.read();
        let of = |(group, replicas): (&GroupKey, &Replicas)| {
            let (replica, member) = replicas.on(node)?;
            Some((*group, (replica, member.role)))
        };
        state.replicas.iter().filter_map(of).collect()
    }

    /// In how many groups a replica is being added or removed.
    pub fn moves(&self) -> usize {
        let state = self.read();
        let moving = state.replicas.values().filter(|it| it.is_moving());
        moving.count()
    }

    /// Watches changes of nodes and replicas.
    pub fn watch_placed(&self) -> watch::Receiver<u64> {
        self.placed.subscribe()
    }

    /// A tenant that has a record.
    pub fn tenant(&self, tenant: TenantId) -> Option<Arc<TenantRecord>> {
        self.read().tenants.get(&tenant).cloned()
    }

    /// Every tenant that has a record, by id, with the number of its queues.
    pub fn tenants(&self) -> Vec<(Arc<TenantRecord>, usize)> {
        let state = self.read();
        let queues = |tenant| state.names.get(&tenant).map_or(0, BTreeMap::len);
        let tenants = state.tenants.values();
        let counted = tenants.map(|it| (Arc::clone(it), queues(it.tenant)));
        counted.collect()
    }

    /// The tenant that owns an access key.
    pub fn owner_of_key(&self, key: &str) -> Option<Arc<TenantRecord>> {
        let state = self.read();
        let owner = state.owners.get(key)?;
        state.tenants.get(owner).cloned()
    }

    /// How many queues there are.
    pub fn queue_count(&self) -> usize {
        self.read().queues.len()
    }

    /// Watches the log index of the metadata up to which the copy is complete.
    pub fn watch_synced(&self) -> watch::Receiver<u64> {
        self.synced.subscribe()
    }

    /// Waits until the queue's partitions differ from those in `descriptor`, and returns its record.
    pub async fn respread(&self, descriptor: &Descriptor) -> Arc<QueueRecord> {
        let mut spreads = self.spreads.subscribe();
        loop {
            spreads.borrow_and_update();
            if let Some(record) = self.get(descriptor.id)
                && record.descriptor.version > descriptor.version
                && !record.descriptor.visited().eq(descriptor.visited())
            {
                return record;
            }
            // The sender belongs to this catalogue, so it is never gone.
            spreads.changed().await.ok();
        }
    }

    /// Keeps the copy up to date from the replica here, until that is closed.
    pub async fn follow(&self, metadata: Group<MetadataMachine>) {
        let mut applied = metadata.watch_applied();
        loop {
            let index = applied.borrow_and_update().index;
            metadata.with_machine(|machine| self.take_applied(&machine.0));
            self.is_complete_to(index);
            if applied.changed().await.is_err() {
                return;
            }
        }
    }

    /// Writes the changes of the copy to the store. A slow store delays no reader of the copy. After an
    /// update that failed or was dropped, the next one rewrites everything: a store with a gap would hide
    /// queues after a restart.
    pub async fn keep(&self) {
        let taken = self
            .written
            .lock()
            .expect("no panic under this lock")
            .take();
        let mut updates = taken.expect("one task writes the store");
        while let Some(update) = updates.recv().await {
            let rewrite = self.store_lags.swap(false, Ordering::Relaxed);
            let update = if rewrite { self.read().whole() } else { update };
            if let Err(error) = self.store.apply(update).await {
                tracing::warn!(%error, "catalogue copy not written");
                self.store_lags.store(true, Ordering::Relaxed);
            }
        }
    }

    fn take_applied(&self, metadata: &Metadata) {
        self.formats_raised(metadata.formats().0);
        let state = self.read();
        let copied = state.cluster.as_ref().map(|cluster| cluster.cluster_id);
        let here = metadata.cluster().map(|cluster| cluster.cluster_id);
        let foreign = copied.is_some() && here.is_some() && copied != here;
        let revision = if foreign { 0 } else { state.revision };
        drop(state);
        if let Some(change) = Change::since(metadata, revision) {
            self.take(change);
        }
    }

    /// The revision up to which the copy has the metadata.
    pub fn revision(&self) -> u64 {
        self.read().revision
    }

    /// Takes in what another node sent for a copy at revision `asked`, complete up to log index `synced`.
    /// `None` when that copy lacked nothing.
    pub fn take_sent(&self, asked: u64, change: Option<Change>, synced: u64) {
        if let Some(change) = change {
            self.take(change);
        } else if self.revision() != asked {
            return; // it was meant for the copy as it was
        }
        self.is_complete_to(synced);
    }

    fn is_complete_to(&self, index: u64) {
        self.synced.send_if_modified(|synced| {
            let later = index > *synced;
            *synced = index.max(*synced);
            later
        });
    }

    fn take(&self, change: Change) {
        let mut state = self
            .state
            .write()
            .expect("no panic happens under this lock");
        if !change.fits(&state) {
            return;
        }
        if change.replace_all {
            *state = CatalogueState::default();
        }
        let placed = change.cluster.is_some() || !change.replicas.is_empty();
        let mut update = CopyUpdate {
            replace_all: change.replace_all,
            revision: change.revision,
            puts: Vec::new(),
            deletes: Vec::new(),
        };
        if let Some(cluster) = change.cluster {
            update.puts.push((CLUSTER_KEY.to_vec(), cluster.encode()));
            state.set_cluster(cluster);
        }
        for (group, replicas) in change.replicas {
            update.puts.push((group_key(group), replicas.encode()));
            state.replicas.insert(group, replicas);
        }
        for tenant in change.tenants {
            update
                .puts
                .push((tenant_key(tenant.tenant), tenant.encode()));
            state.put_tenant(tenant);
        }
        for queue in change.removed {
            update.deletes.push(queue_key(queue));
            state.remove(queue);
        }
        let mut respread = change.replace_all;
        for record in change.changed {
            let before = state.queues.get(&record.descriptor.id);
            let others = |before: &Arc<QueueRecord>| {
                !before.descriptor.visited().eq(record.descriptor.visited())
            };
            respread |= before.is_some_and(others);
            update
                .puts
                .push((queue_key(record.descriptor.id), record.encode()));
            state.put(record);
        }
        state.revision = change.revision;
        drop(state);
        if respread {
            self.spreads.send_modify(|times| *times += 1);
        }
        if placed {
            self.placed.send_modify(|times| *times += 1);
        }
        if self.updates.try_send(update).is_err() {
            self.store_lags.store(true, Ordering::Relaxed);
        }
    }

    fn read(&self) -> std::sync::RwLockReadGuard<'_, CatalogueState> {
        self.state.read().expect("no panic happens under this lock")
    }
}

impl Change {
    /// The difference from a copy at `revision`; `None` when it lacks nothing. A replica that replays its log
    /// after a start may be older than the copy. It catches up.
    pub fn since(metadata: &Metadata, revision: u64) -> Option<Self> {
        let (difference, replace_all) = match metadata.changes_since(revision) {
            Changes::Since(difference) if difference.revision == revision => return None,
            Changes::Since(difference) => (difference, revision == 0),
            Changes::Ahead => return None,
            Changes::FullResync => match metadata.changes_since(0) {
                Changes::Since(difference) => (difference, true),
                Changes::Ahead | Changes::FullResync => {
                    unreachable!("an empty copy can always be brought up to date")
                }
            },
        };
        Some(Self {
            since: revision,
            revision: difference.revision,
            replace_all,
            cluster: difference.cluster.cloned(),
            replicas: difference
                .replicas
                .into_iter()
                .map(|(group, replicas)| (group, replicas.clone()))
                .collect(),
            tenants: difference.tenants.into_iter().cloned().collect(),
            changed: difference.changed.into_iter().cloned().collect(),
            removed: difference.removed,
        })
    }

    /// Whether the copy may take the change. It must not bring back an older state.
    fn fits(&self, copy: &CatalogueState) -> bool {
        let foreign = match (&copy.cluster, &self.cluster) {
            (Some(copy), Some(cluster)) => copy.cluster_id != cluster.cluster_id,
            (Some(_) | None, _) => false,
        };
        let newer = self.revision > copy.revision;
        foreign || newer && (self.replace_all || self.since == copy.revision)
    }
}

#[cfg(test)]
mod tests;

//! This node's copy of the catalogue: queues and their settings, tenants, nodes and replicas.
//!
//! Every request reads it. A replica of the metadata, here or on another node, keeps it up to date. It is
//! also kept in a store of this node with its revision, so that a restart fetches only what has changed. The
//! store may be deleted at any time: the copy is then fetched as a whole.

mod events;
mod identities;
mod tenants;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, MutexGuard, RwLockWriteGuard};
use std::time::Duration;

use hikyaku_metadata::{
    ClusterRecord, Command, FormatLevel, GroupKey, Metadata, QueueRecord, RecordChange, ReplicaId,
    Replicas, Role, TenantId, TenantRecord, Update,
};
use hikyaku_queue::{Descriptor, HandleSealer, PartitionId, QueueId};
use hikyaku_raft::Group;
use hikyaku_tasks::{Mutex, RwLock};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::catalogue_change::Change;
use super::catalogue_state::{CatalogueState, Head, store_update};
use super::catalogue_store::{CatalogueCopy, CopyUpdate};
use super::lost_history::LostHistory;
use crate::state_machines::MetadataMachine;

/// Updates that may wait for the store. With more, it is rewritten as a whole.
const UPDATES_AHEAD: usize = 256;

/// The copy that requests read.
pub struct Catalogue {
    state: RwLock<CatalogueState>,
    /// Locked after `state`.
    lost: Mutex<LostHistory>,
    /// When the copy was last known to be current.
    confirmed_at: watch::Sender<Option<Instant>>,
    /// When the latest read barrier that has passed began.
    barrier_began_at: Mutex<Option<Instant>>,
    store: Arc<dyn CatalogueCopy>,
    /// The log index of the metadata up to which the copy is complete.
    synced: watch::Sender<u64>,
    /// A channel for each queue of the copy that has had a receive. It closes when the queue's partitions change,
    /// so that a change wakes no receive of another queue. Locked after `state`.
    spreads: Mutex<BTreeMap<QueueId, watch::Sender<u64>>>,
    /// A channel for each queue that a receive knows, but that the copy lacks or has in an older version. It closes when
    /// the copy gets a record of that queue. Each change of the copy removes the channels that have no receivers.
    awaited: Mutex<BTreeMap<QueueId, watch::Sender<u64>>>,
    /// Rises when nodes or replicas change.
    placed: watch::Sender<u64>,
    /// Updates on their way to the store.
    updates: mpsc::Sender<CopyUpdate>,
    /// Their receiving end, for [`Catalogue::keep`].
    written: tokio::sync::Mutex<mpsc::Receiver<CopyUpdate>>,
    /// Whether that has run before.
    is_kept: AtomicBool,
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
                tracing::warn!(%error, "failed to read the catalogue cache; rebuilding it");
                CatalogueState::default()
            }
        };
        let (updates, written) = mpsc::channel(UPDATES_AHEAD);
        Self {
            state: RwLock::new(state),
            lost: Mutex::default(),
            barrier_began_at: Mutex::default(),
            confirmed_at: watch::Sender::default(),
            store,
            updates,
            is_kept: AtomicBool::new(false),
            written: tokio::sync::Mutex::new(written),
            synced: watch::Sender::default(),
            spreads: Mutex::default(),
            awaited: Mutex::default(),
            placed: watch::Sender::default(),
            store_lags: AtomicBool::new(false),
            formats: AtomicU32::new(FormatLevel::FIRST.0),
        }
    }

    /// The queue of that name.
    pub fn find(&self, tenant: TenantId, name: &str) -> Option<Arc<QueueRecord>> {
        let state = self.read();
        let queue = state.names.get(&tenant)?.get(name)?;
        state.records.queues.by_key().get(queue).cloned()
    }

    /// The queue with that id.
    pub fn get(&self, queue: QueueId) -> Option<Arc<QueueRecord>> {
        self.read().records.queues.by_key().get(&queue).cloned()
    }

    /// Every record, with the revision of the copy.
    pub(crate) fn records(&self) -> (u64, Vec<hikyaku_metadata::RecordChange>) {
        let state = self.read();
        (state.revision, state.records.all())
    }

    /// The tenants that have a queue, topic, bus or schedule group on one of the partitions with these numbers.
    pub fn tenants_on(&self, partitions: &BTreeSet<u32>) -> BTreeSet<TenantId> {
        let state = self.read();
        let records = state.records.queues.by_key().values();
        let found = records.filter(|record| {
            let mut used = record.descriptor.visited();
            record.tenant != TenantId::SYSTEM && used.any(|id| partitions.contains(&id.0))
        });
        found.map(|record| record.tenant).collect()
    }

    /// The descriptors of all that may have messages on a partition. Reads every queue.
    ///
    /// Includes the queues that the metadata has lost, because they are recreated only after their partitions recover.
    pub(crate) fn descriptors_on(&self, partition: PartitionId) -> Vec<Descriptor> {
        let state = self.read();
        let lost = self.lost();
        let records = state.records.queues.by_key().values();
        records
            .chain(lost.queues.values())
            .filter(|record| record.descriptor.visited().any(|id| id == partition))
            .map(|record| record.descriptor.clone())
            .collect()
    }

    /// Every queue except the internal and hidden ones. For metrics.
    pub fn all(&self) -> Vec<Arc<QueueRecord>> {
        self.read()
            .records
            .queues
            .by_key()
            .values()
            .filter(|it| it.tenant != TenantId::SYSTEM && !it.role().is_hidden())
            .cloned()
            .collect()
    }

    /// The backups whose restore has not opened all its queues, topics and buffers. Reads every queue.
    pub fn unfinished_restores(&self) -> BTreeSet<String> {
        let state = self.read();
        let queues = state.records.queues.values();
        queues
            .filter(|queue| queue.is_restoring())
            .filter_map(QueueRecord::restoring_from)
            .collect()
    }

    /// The queues whose redrive policy names this one: by name, after `after`, at most `limit`.
    pub fn dead_letter_sources(
        &self,
        target: &QueueRecord,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<Arc<QueueRecord>> {
        let state = self.read();
        let key = (target.tenant, target.name.clone());
        let Some(sources) = state.dead_letter_sources.get(&key) else {
            return Vec::new();
        };
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        sources
            .range::<str, _>((start, Bound::Unbounded))
            .take(limit)
            .filter_map(|(_, queue)| state.records.queues.by_key().get(queue).cloned())
            .collect()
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
            .filter_map(|(_, queue)| state.records.queues.by_key().get(queue).cloned())
            .collect()
    }

    /// The cluster, once it is founded.
    pub fn cluster(&self) -> Option<ClusterRecord> {
        self.read().records.cluster.clone()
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
        self.read().records.groups.get(&group).cloned()
    }

    /// Every group with its replicas, the metadata's first; none before the cluster is founded.
    pub fn groups(&self) -> BTreeMap<GroupKey, Replicas> {
        self.read().records.groups.clone()
    }

    /// The replicas that a node has, or is to have, by group.
    pub fn replicas_on(&self, node: u64) -> BTreeMap<GroupKey, (ReplicaId, Role)> {
        let state = self.read();
        let of = |(group, replicas): (&GroupKey, &Replicas)| {
            let (replica, member) = replicas.on(node)?;
            Some((*group, (replica, member.role)))
        };
        state.records.groups.iter().filter_map(of).collect()
    }

    /// In how many groups a replica is being added or removed.
    pub fn moves(&self) -> usize {
        let state = self.read();
        let moving = state.records.groups.values().filter(|it| it.is_moving());
        moving.count()
    }

    /// Watches changes of nodes and replicas.
    pub fn watch_placed(&self) -> watch::Receiver<u64> {
        self.placed.subscribe()
    }

    /// A tenant that has a record.
    pub fn tenant(&self, tenant: TenantId) -> Option<Arc<TenantRecord>> {
        self.read().records.tenants.by_key().get(&tenant).cloned()
    }

    /// Every tenant that has a record, by id, with the number of its queues.
    pub fn tenants(&self) -> Vec<(Arc<TenantRecord>, usize)> {
        let state = self.read();
        let queues = |tenant| state.names.get(&tenant).map_or(0, BTreeMap::len);
        let tenants = state.records.tenants.by_key().values();
        let counted = tenants.map(|it| (Arc::clone(it), queues(it.tenant)));
        counted.collect()
    }

    /// The tenant that owns an access key.
    pub fn owner_of_key(&self, key: &str) -> Option<Arc<TenantRecord>> {
        let state = self.read();
        let owner = state.owners.get(key)?;
        state.records.tenants.by_key().get(owner).cloned()
    }

    /// How many queues there are, not counting the internal and hidden ones.
    pub fn queue_count(&self) -> usize {
        let state = self.read();
        let of_tenants = state
            .names
            .iter()
            .filter(|(tenant, _)| **tenant != TenantId::SYSTEM);
        of_tenants.map(|(_, names)| names.len()).sum()
    }

    /// Watches the log index of the metadata up to which the copy is complete.
    pub fn watch_synced(&self) -> watch::Receiver<u64> {
        self.synced.subscribe()
    }

    /// Waits until the queue's partitions differ from those in `descriptor`, and returns its record.
    pub async fn respread(&self, descriptor: &Descriptor) -> Arc<QueueRecord> {
        loop {
            let mut changes = {
                let state = self.read();
                match state.records.queues.by_key().get(&descriptor.id) {
                    Some(record)
                        if record.descriptor.version > descriptor.version
                            && !record.descriptor.visited().eq(descriptor.visited()) =>
                    {
                        return Arc::clone(record);
                    }
                    Some(record) if record.descriptor.version >= descriptor.version => {
                        self.spreads().entry(descriptor.id).or_default().subscribe()
                    }
                    // The copy is behind the descriptor, or the queue is deleted.
                    _ => self.awaited().entry(descriptor.id).or_default().subscribe(),
                }
            };
            changes.changed().await.ok();
        }
    }

    /// Keeps the copy up to date from the replica here, until that is closed.
    pub async fn follow(&self, metadata: Group<MetadataMachine>) {
        let mut applied = metadata.watch_applied();
        loop {
            applied.borrow_and_update();
            self.take_applied(&metadata);
            if applied.changed().await.is_err() {
                return;
            }
        }
    }

    /// Writes the changes of the copy to the store. A slow store delays no reader of the copy. After an
    /// update that failed or was dropped, the next one rewrites everything: a store with a gap would hide
    /// queues after a restart.
    pub async fn keep(&self) {
        let mut updates = self.written.lock().await;
        if self.is_kept.swap(true, Ordering::Relaxed) {
            // The previous task may have failed between taking an update and writing it.
            self.store_lags.store(true, Ordering::Relaxed);
        }
        while let Some(update) = updates.recv().await {
            let update = if self.store_lags.swap(false, Ordering::Relaxed) {
                // Updates are queued under the write lock, so all that wait now are older than the rewrite.
                let state = self.read();
                while updates.try_recv().is_ok() {}
                state.whole()
            } else {
                update
            };
            if let Err(error) = self.store.apply(update).await {
                tracing::warn!(%error, "failed to write the catalogue cache");
                self.store_lags.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Brings the copy up to the replica here.
    pub(super) fn take_applied(&self, replica: &Group<MetadataMachine>) {
        // The index is read before the state, so the state shows at least as much.
        let index = replica.watch_applied().borrow().index;
        replica.with_machine(|machine| self.take_from(&machine.0, index));
    }

    pub(super) fn take_from(&self, metadata: &Metadata, index: u64) {
        self.formats_raised(metadata.formats().0);
        let copied = self.read().records.cluster.as_ref().map(|it| it.cluster_id);
        let here = metadata.cluster().map(|cluster| cluster.cluster_id);
        if copied.is_some() && here.is_some() && copied != here {
            self.invalidate();
        }
        let head = Head {
            index,
            revision: metadata.revision(),
            digest: Some(metadata.digest(FormatLevel::LATEST)),
        };
        self.take(Change::since(metadata, self.revision()), head);
    }

    /// The revision up to which the copy has the metadata.
    pub fn revision(&self) -> u64 {
        self.read().revision
    }

    /// The most advanced replica that this copy is not behind.
    pub(super) fn head(&self) -> Head {
        self.read().head
    }

    /// Records that the copy has everything that was committed at this moment.
    pub(super) fn confirm(&self, at: Instant) {
        self.confirmed_at.send_replace(Some(at));
    }

    /// Whether the copy has everything that was committed more than `age` ago.
    pub(crate) fn is_confirmed_within(&self, age: Duration) -> bool {
        self.confirmed_at
            .borrow()
            .is_some_and(|at| at.elapsed() <= age)
    }

    pub(super) fn note_barrier(&self, began_at: Instant) {
        let mut latest = self.barrier_began_at.lock();
        *latest = latest.max(Some(began_at));
    }

    /// Whether a read barrier has shown that the copy has everything that was committed more than `age` ago.
    pub fn lags_at_most(&self, age: Duration) -> bool {
        let began_at = *self.barrier_began_at.lock();
        began_at.is_some_and(|at| at.elapsed() <= age)
    }

    /// Whether the copy was confirmed since it was loaded, however long ago. Until then it may be empty, or as old as the
    /// last run of its process.
    pub fn is_confirmed(&self) -> bool {
        self.confirmed_at.borrow().is_some()
    }

    /// Runs a task while the copy [is confirmed](Self::is_confirmed). An invalidation cancels it, and the next
    /// confirmation starts it again.
    pub async fn run_while_confirmed<F: Future<Output = ()>>(&self, task: impl Fn() -> F) {
        let becomes = |is_confirmed: bool| async move {
            let mut confirmed_at = self.confirmed_at.subscribe();
            let reached = confirmed_at.wait_for(|at| at.is_some() == is_confirmed);
            drop(reached.await.expect("the catalogue has the sender"));
        };
        loop {
            becomes(true).await;
            tokio::select! {
                biased;
                () = becomes(false) => {}
                () = task() => return,
            }
        }
    }

    /// Marks the copy as belonging to a discarded history. Its records stay until a full reload replaces them.
    pub(super) fn invalidate(&self) {
        let mut state = self.write();
        let revision = std::mem::take(&mut state.revision);
        state.head = Head::default();
        self.synced.send_replace(0);
        self.confirmed_at.send_replace(None);
        tracing::warn!(
            revision,
            "the catalogue has changes that the metadata lacks; reloading it"
        );
    }

    /// Whether the copy lacks a queue although it has a later one. Queues that a rollback lost have no later one yet.
    pub(crate) fn is_probably_deleted(&self, queue: QueueId) -> bool {
        let highest = self.read().highest_queue();
        self.is_confirmed() && queue < highest && self.get(queue).is_none()
    }

    /// The highest queue id in the copy, or in what the metadata lost of it.
    pub fn highest_queue(&self) -> QueueId {
        let (state, lost) = (self.read(), self.lost());
        let lost = lost.queues.keys().next_back().copied();
        lost.unwrap_or_else(|| state.highest_queue())
    }

    /// The first queue from an id on in the copy, or in what the metadata lost of it.
    pub(super) fn first_known_from(&self, from: QueueId) -> Option<Arc<QueueRecord>> {
        let (state, lost) = (self.read(), self.lost());
        let mut known = state
            .records
            .queues
            .by_key()
            .range(from..)
            .chain(lost.queues.range(from..));
        known.next().map(|(_, record)| Arc::clone(record))
    }

    /// A revocation that the metadata lost, until it is reported as done.
    pub(super) fn next_revocation(&self) -> Option<(String, Command)> {
        self.lost().revocations.front().cloned()
    }

    pub(super) fn revocation_done(&self, is_rejected: bool) {
        let mut lost = self.lost();
        lost.revocations.pop_front();
        lost.has_rejections |= is_rejected;
    }

    /// See [`LostHistory::plan_again`].
    pub(super) fn plan_revocations_again(&self, is_allowed: bool) -> bool {
        let state = self.read();
        self.lost().plan_again(&state.records, is_allowed)
    }

    /// Applies a change that was read from a replica at `head`.
    pub(super) fn take(&self, change: Option<Change>, head: Head) {
        let mut state = self.write();
        if let Some(change) = change.filter(|change| change.fits(&state)) {
            let mut replacement = change.replaces_all().then(CatalogueState::default);
            self.apply(replacement.as_mut().unwrap_or(&mut state), change);
            let replaced = replacement.map(|new| std::mem::replace(&mut *state, new));
            let mut lost = self.lost();
            if let Some(replaced) = replaced {
                lost.record(replaced, &state);
            }
            lost.forget_up_to(state.highest_queue());
            if !lost.revocations.is_empty() {
                self.confirmed_at.send_replace(None);
            }
        }
        let is_comparable = state.revision > 0 && state.revision == head.revision;
        if is_comparable
            && head
                .digest
                .is_some_and(|digest| digest != state.records.digest(FormatLevel::LATEST))
        {
            drop(state);
            self.invalidate();
        } else if state.revision >= head.revision && head.index >= state.head.index {
            state.head = head;
            self.synced
                .send_if_modified(|synced| std::mem::replace(synced, head.index) != head.index);
        }
    }

    fn apply(&self, state: &mut CatalogueState, change: Change) {
        let replace_all = change.replaces_all();
        let update = store_update(replace_all, change.revision, &change.records);
        let mut placed = false;
        if replace_all {
            self.spreads().clear();
        }
        self.awaited().retain(|_, channel| !channel.is_closed());
        for record in change.records {
            placed |= matches!(
                record,
                RecordChange::Cluster(_) | RecordChange::Replicas(..)
            );
            if let RecordChange::Queue(Update::Put(queue)) = &record
                && let Some(before) = state.records.queues.get(&queue.descriptor.id)
                && !before.descriptor.visited().eq(queue.descriptor.visited())
            {
                self.spreads().remove(&queue.descriptor.id);
            }
            if let RecordChange::Queue(Update::Put(queue)) = &record {
                self.awaited().remove(&queue.descriptor.id);
            }
            if let RecordChange::Queue(Update::Remove(queue)) = &record {
                self.spreads().remove(queue);
            }
            state.apply(record);
        }
        state.revision = change.revision;
        if placed {
            self.placed.send_modify(|times| *times += 1);
        }
        if self.updates.try_send(update).is_err() {
            self.store_lags.store(true, Ordering::Relaxed);
        }
    }

    fn spreads(&self) -> MutexGuard<'_, BTreeMap<QueueId, watch::Sender<u64>>> {
        self.spreads.lock_ignoring_poison()
    }

    fn awaited(&self) -> MutexGuard<'_, BTreeMap<QueueId, watch::Sender<u64>>> {
        self.awaited.lock_ignoring_poison()
    }

    fn lost(&self) -> MutexGuard<'_, LostHistory> {
        self.lost.lock_ignoring_poison()
    }

    /// A panic leaves the revision as it was, so the change is applied again.
    fn write(&self) -> RwLockWriteGuard<'_, CatalogueState> {
        self.state.write_ignoring_poison()
    }

    fn read(&self) -> std::sync::RwLockReadGuard<'_, CatalogueState> {
        self.state.read_ignoring_poison()
    }
}

#[cfg(test)]
mod tests;

//! The latest state of every tenant and queue in the backups of each cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::NaiveDateTime;
use futures_util::{StreamExt, stream};
use hikyaku_metadata::{QueueRecord, Records, TenantId, TenantRecord};

use super::identity_history::{IdentityHistory, snapshots};
use crate::catalogue;
use crate::error::{BackupError, Result};
use crate::manifest::Backup;
use crate::repository::{CONCURRENT_READS, Repository};

/// What a list of backups shows.
#[derive(Default)]
pub(crate) struct History {
    pub(super) clusters: BTreeMap<u128, ClusterHistory>,
    /// The position of each backup in the list, by its id.
    pub(super) positions: BTreeMap<String, usize>,
    /// The backups that are the latest of their cluster, or the latest with one of its tenants or queues.
    pub(super) sources: BTreeSet<String>,
    /// The backups whose catalogue cannot be read, each with its cluster and the reason.
    pub(super) unreadable: BTreeMap<String, (u128, String)>,
}

/// What the backups of one cluster show.
#[derive(Default)]
pub(super) struct ClusterHistory {
    pub id: u128,
    /// The position of its latest backup.
    pub position: usize,
    /// When that ended, in ms since the epoch.
    pub finished_at_ms: u64,
    /// Each tenant as it last was before any deletion.
    pub living: BTreeMap<TenantId, Arc<TenantRecord>>,
    pub deleted: BTreeMap<TenantId, Arc<TenantRecord>>,
    pub queues: BTreeMap<QueueIdentity, Arc<QueueRecord>>,
    /// Empty unless some backup has an issuer or role, or has had one.
    pub identities: IdentityHistory,
    /// The names of its internal queues, with their times of creation.
    journals: BTreeMap<String, u64>,
    /// The id of the earliest backup that queues of each tenant were restored from.
    restored_from: BTreeMap<TenantId, String>,
}

/// What a restore keeps of a queue, unlike its id: the owner, the name and the time of creation.
pub(super) type QueueIdentity = (TenantId, String, u64);

pub(super) fn identity(queue: &QueueRecord) -> QueueIdentity {
    (queue.tenant, queue.name.clone(), queue.created_at_ms)
}

/// A cluster's id as a lineage stores it.
pub(crate) fn cluster_number(hexadecimal: &str) -> u128 {
    u128::from_str_radix(hexadecimal, 16).unwrap_or_default()
}

impl History {
    /// Reads the catalogues of backups, which are given oldest first. An object that several share is read once.
    pub async fn read(repository: &Repository, backups: &[&Backup]) -> Result<Self> {
        let (mut history, mut seen) = (Self::default(), BTreeSet::new());
        let (mut parts, mut next_starts_ms) = (Vec::new(), BTreeMap::new());
        for (position, Backup { id, manifest, .. }) in backups.iter().copied().enumerate().rev() {
            let cluster = cluster_number(&manifest.cluster);
            history.positions.insert(id.clone(), position);
            history.clusters.entry(cluster).or_insert_with(|| {
                history.sources.insert(id.clone());
                ClusterHistory {
                    id: cluster,
                    position,
                    finished_at_ms: manifest.finished_at_ms,
                    ..ClusterHistory::default()
                }
            });
            let next_start_ms = next_starts_ms.insert(cluster, manifest.started_at_ms);
            let overlaps = next_start_ms.is_some_and(|at_ms| at_ms < manifest.finished_at_ms);
            for object in &manifest.catalogue {
                if seen.insert((cluster, *object)) {
                    parts.push(((id, cluster, overlaps), *object));
                }
            }
        }
        let mut parts = stream::iter(parts)
            .map(async |(source, object)| (source, catalogue::part(repository, object).await))
            .buffered(CONCURRENT_READS);
        let mut has_identities = false;
        while let Some(((id, cluster, overlaps), part)) = parts.next().await {
            match part {
                Ok(records) => {
                    has_identities |= !(records.issuers.by_key().is_empty()
                        && records.iam_roles.by_key().is_empty()
                        && records.provenance.by_key().is_empty());
                    if history
                        .clusters
                        .entry(cluster)
                        .or_default()
                        .add_earlier(&records, overlaps)
                    {
                        history.sources.insert(id.clone());
                    }
                }
                Err(error @ BackupError::Store(_)) => return Err(error),
                Err(error) => {
                    _ = history
                        .unreadable
                        .insert(id.clone(), (cluster, error.to_string()))
                }
            }
        }
        if has_identities {
            history.read_identities(repository, backups).await?;
        }
        Ok(history)
    }

    /// Reads the latest catalogue of each cluster again, and the last one with each tenant that was deleted since.
    async fn read_identities(
        &mut self,
        repository: &Repository,
        backups: &[&Backup],
    ) -> Result<()> {
        for cluster in self.clusters.values_mut() {
            let mut own = backups.to_vec();
            own.retain(|backup| cluster_number(&backup.manifest.cluster) == cluster.id);
            // Of two backups that overlap, the one that ends last has read the catalogue last.
            for next in 1..own.len() {
                let (first, second) = (&own[next - 1].manifest, &own[next].manifest);
                if (first.started_at_ms..first.finished_at_ms).contains(&second.finished_at_ms) {
                    own.swap(next - 1, next);
                }
            }
            for Backup { id, manifest } in own.into_iter().rev() {
                let known = &mut cluster.identities;
                let may_add = (self.sources.contains(id) || !self.unreadable.is_empty())
                    && cluster
                        .living
                        .keys()
                        .any(|tenant| !known.contains_key(&Some(*tenant)));
                if !known.is_empty() && !may_add {
                    continue;
                }
                let records = match catalogue::of_backup(repository, manifest).await {
                    Ok(records) => records,
                    Err(error @ BackupError::Store(_)) => return Err(error),
                    Err(error) => {
                        self.unreadable
                            .insert(id.clone(), (cluster.id, error.to_string()));
                        continue;
                    }
                };
                for (owner, snapshot) in snapshots(&records, cluster.id, manifest.finished_at_ms) {
                    known.entry(owner).or_insert(snapshot);
                }
                self.sources.insert(id.clone());
            }
        }
        Ok(())
    }
}

impl ClusterHistory {
    /// Adds the records that no later backup has, and returns whether there were any. A backup that `overlaps` the next
    /// may have read the catalogue after it. Revisions do not decide otherwise, because a forced recovery can lower them.
    fn add_earlier(&mut self, records: &Records, overlaps: bool) -> bool {
        let is_newer = |revision: u64, known: Option<u64>| {
            known.is_none_or(|known| overlaps && revision > known)
        };
        let mut is_changed = false;
        for (id, tenant) in records.tenants.by_key() {
            let is_latest = is_newer(
                tenant.revision,
                self.tenant(*id).map(|known| known.revision),
            );
            if is_latest {
                self.deleted.remove(id);
            }
            let tenants = match tenant.state.is_gone() {
                true if is_latest => &mut self.deleted,
                false
                    if is_newer(
                        tenant.revision,
                        self.living.get(id).map(|known| known.revision),
                    ) =>
                {
                    &mut self.living
                }
                true | false => continue,
            };
            tenants.insert(*id, tenant.clone());
            is_changed = true;
        }
        for queue in records.queues.by_key().values() {
            if queue.tenant == TenantId::SYSTEM {
                self.journals
                    .insert(queue.name.clone(), queue.created_at_ms);
                continue;
            }
            let identity = identity(queue);
            if is_newer(
                queue.revision,
                self.queues.get(&identity).map(|known| known.revision),
            ) {
                self.queues.insert(identity, queue.clone());
                is_changed = true;
            }
            if let Some(origin) = queue.restore_origin()
                && self
                    .restored_from
                    .get(&queue.tenant)
                    .is_none_or(|earliest| origin.backup < *earliest)
            {
                self.restored_from.insert(queue.tenant, origin.backup);
            }
        }
        is_changed
    }

    /// The latest record of a tenant.
    pub fn tenant(&self, id: TenantId) -> Option<&TenantRecord> {
        self.deleted
            .get(&id)
            .or(self.living.get(&id))
            .map(Arc::as_ref)
    }

    /// When it got the journals of another cluster, which come with a restore of everything.
    pub fn journals_restored_at_ms(&self, source: u128) -> Option<u64> {
        let source = format!("{source:032x}");
        let found = self
            .journals
            .iter()
            .find(|(name, _)| name.contains(&source));
        found.map(|(_, created_at_ms)| *created_at_ms)
    }

    /// For a tenant that was restored without a lineage: about when the copy of it was taken, in ms since the epoch.
    pub fn copied_at_ms(&self, tenant: TenantId, source: u128) -> Option<u64> {
        let end_of_second = |id: &String| {
            let (time, _) = NaiveDateTime::parse_and_remainder(id, "%Y%m%dT%H%M%S").ok()?;
            u64::try_from(time.and_utc().timestamp_millis() + 999).ok()
        };
        let of_backup = self.restored_from.get(&tenant).and_then(end_of_second);
        of_backup.or_else(|| self.journals_restored_at_ms(source))
    }
}

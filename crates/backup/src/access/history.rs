//! Reads what the backups in a location show of each cluster.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use hikyaku_metadata::Records;

use super::cluster_history::{ClusterHistory, News};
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
    /// The backups that are the latest of their cluster, or the latest with one of its tenants or grants.
    pub(super) sources: BTreeSet<String>,
    /// The backups whose catalogue cannot be read, each with its cluster and the reason.
    pub(super) unreadable: BTreeMap<String, (u128, String)>,
}

/// A cluster's id as a lineage stores it.
pub(crate) fn cluster_number(hexadecimal: &str) -> u128 {
    u128::from_str_radix(hexadecimal, 16).unwrap_or_default()
}

impl History {
    /// Reads the catalogues of backups, which are given oldest first.
    pub async fn read(repository: &Repository, backups: &[&Backup]) -> Result<Self> {
        let mut history = Self::default();
        let with_parents = history.read_parts(repository, backups).await?;
        history
            .read_catalogues(repository, backups, &with_parents)
            .await?;
        Ok(history)
    }

    /// Adds what the target of a restore knows now.
    pub(super) fn add_target(&mut self, id: u128, records: &Records) {
        let cluster = self.clusters.entry(id).or_default();
        if cluster.id != id {
            (cluster.id, cluster.position) = (id, usize::MAX);
        }
        cluster.add_current(records);
    }

    /// Reads each object once. Returns the backups that are the last with a tenant, topic or bus.
    async fn read_parts<'a>(
        &mut self,
        repository: &Repository,
        backups: &[&'a Backup],
    ) -> Result<BTreeSet<&'a str>> {
        let (mut parts, mut seen, mut next_starts_ms) =
            (Vec::new(), BTreeSet::new(), BTreeMap::new());
        for (position, backup) in backups.iter().copied().enumerate().rev() {
            let Backup { id, manifest } = backup;
            let cluster = cluster_number(&manifest.cluster);
            self.positions.insert(id.clone(), position);
            self.clusters.entry(cluster).or_insert_with(|| {
                self.sources.insert(id.clone());
                let mut history = ClusterHistory::default();
                (history.id, history.position, history.finished_at_ms) =
                    (cluster, position, manifest.finished_at_ms);
                history
            });
            let next_start_ms = next_starts_ms.insert(cluster, manifest.started_at_ms);
            let overlaps = next_start_ms.is_some_and(|at_ms| at_ms < manifest.finished_at_ms);
            for object in &manifest.catalogue {
                if seen.insert((cluster, *object)) {
                    parts.push(((backup, cluster, overlaps), *object));
                }
            }
        }
        let mut parts = stream::iter(parts)
            .map(async |(source, object)| (source, catalogue::part(repository, object).await))
            .buffered(CONCURRENT_READS);
        let mut with_parents = BTreeSet::new();
        while let Some(((backup, cluster, overlaps), part)) = parts.next().await {
            let Some(records) = self.unless_unreadable(backup, part)? else {
                continue;
            };
            let news = self.clusters.entry(cluster).or_default().add_part(
                &records,
                overlaps,
                backup.manifest.finished_at_ms,
            );
            self.sources
                .extend((news > News::None).then(|| backup.id.clone()));
            with_parents.extend((news == News::Parents).then_some(backup.id.as_str()));
        }
        Ok(with_parents)
    }

    /// Reads the latest catalogue of each cluster as a whole, and those of `with_parents`.
    async fn read_catalogues(
        &mut self,
        repository: &Repository,
        backups: &[&Backup],
        with_parents: &BTreeSet<&str>,
    ) -> Result<()> {
        for cluster in Vec::from_iter(self.clusters.keys().copied()) {
            let mut own = backups.to_vec();
            own.retain(|backup| cluster_number(&backup.manifest.cluster) == cluster);
            // Of two backups that overlap, the one that ends last has read the catalogue last.
            for next in 1..own.len() {
                let (first, second) = (&own[next - 1].manifest, &own[next].manifest);
                if (first.started_at_ms..first.finished_at_ms).contains(&second.finished_at_ms) {
                    own.swap(next - 1, next);
                }
            }
            let mut is_needed = true;
            for backup in own.into_iter().rev() {
                if !is_needed && !with_parents.contains(backup.id.as_str()) {
                    continue;
                }
                let read = catalogue::of_backup(repository, &backup.manifest).await;
                let records = self.unless_unreadable(backup, read)?;
                // The previous backup takes the place of an unreadable one.
                is_needed = records.is_none();
                if let Some(records) = records {
                    self.clusters
                        .entry(cluster)
                        .or_default()
                        .add_catalogue(&records, backup.manifest.finished_at_ms);
                    self.sources.insert(backup.id.clone());
                }
            }
            self.clusters
                .entry(cluster)
                .or_default()
                .add_grants_of_tenants();
        }
        Ok(())
    }

    /// Only an outage of the store is an error.
    fn unless_unreadable(
        &mut self,
        backup: &Backup,
        read: Result<Records>,
    ) -> Result<Option<Records>> {
        match read {
            Ok(records) => Ok(Some(records)),
            Err(error @ BackupError::Store(_)) => Err(error),
            Err(error) => {
                let cluster = cluster_number(&backup.manifest.cluster);
                self.unreadable
                    .insert(backup.id.clone(), (cluster, error.to_string()));
                Ok(None)
            }
        }
    }
}

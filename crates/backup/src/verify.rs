//! Checks that backups are as they were written, and that a cluster has the keys to restore them.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};

use crate::access::{Access, History};
use crate::catalogue;
use crate::cluster::Cluster;
use crate::error::{BackupError, Corruption, Result};
use crate::manifest::Backup;
use crate::pace::Pace;
use crate::repository::{CONCURRENT_READS, Repository};

/// The tenants of one backup whose keys a cluster cannot decrypt, each with the reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyProblems {
    /// Those that a restore would lose.
    pub unreadable: Vec<String>,
    /// Those that were deleted since, which is how an erasure leaves them.
    pub erased: Vec<String>,
}

/// Reads every object of these backups once. Returns the corrupted objects of each.
///
/// # Errors
/// If the store fails, or this release cannot decode a catalogue.
pub async fn verify(
    repository: &Repository,
    backups: &[Backup],
    pace: &mut Pace<'_>,
) -> Result<Vec<Vec<Corruption>>> {
    let objects: BTreeSet<_> = backups
        .iter()
        .flat_map(|it| it.manifest.objects())
        .collect();
    let read = async |object| (object, repository.object(object).await.map(|it| it.len()));
    let mut results = stream::iter(objects.iter().copied())
        .map(read)
        .buffered(CONCURRENT_READS)
        .enumerate();
    let mut corrupted = BTreeMap::new();
    while let Some((position, (object, result))) = results.next().await {
        pace.step("objects", position + 1, objects.len());
        match result {
            Ok(bytes) => pace.transferred(bytes, 0).await,
            Err(BackupError::Corrupted(corruption)) => _ = corrupted.insert(object, corruption),
            Err(error) => return Err(error),
        }
    }
    let mut each = Vec::new();
    for Backup { manifest, .. } in backups {
        let own: BTreeSet<_> = manifest
            .objects()
            .filter_map(|it| corrupted.get(&it))
            .cloned()
            .collect();
        if own.is_empty() {
            catalogue::of_backup(repository, manifest).await?;
        }
        each.push(own.into_iter().collect());
    }
    Ok(each)
}

/// Checks for each backup that a new cluster with the wrapping keys of this one could decrypt its keys. A backup with a
/// corrupted catalogue, which [`verify`] reports, is not checked.
///
/// # Errors
/// If the store or the cluster fails, or this release cannot decode a catalogue.
pub async fn verify_keys(
    repository: &Repository,
    backups: &[Backup],
    cluster: &mut impl Cluster,
) -> Result<Vec<KeyProblems>> {
    let (all, _) = repository.backups().await?;
    let pruned = backups
        .iter()
        .filter(|backup| all.iter().all(|other| other.id != backup.id));
    let all: Vec<_> = pruned.chain(&all).collect();
    let history = History::read(repository, &all).await?;
    let mut each = vec![KeyProblems::default(); backups.len()];
    for (backup, problems) in backups.iter().zip(&mut each) {
        let mut saved = match catalogue::of_backup(repository, &backup.manifest).await {
            Err(BackupError::Corrupted(_)) => continue,
            saved => saved?,
        };
        let access = Access::new(&history, backup, &mut saved, None);
        let mut tenants: Vec<_> = saved.tenants.values().cloned().collect();
        for (tenant, keys) in access
            .choose_wrappings(cluster, &backup.id, &mut tenants)
            .await?
        {
            let list = match access.tenants[&tenant].deleted {
                Some(_) => &mut problems.erased,
                None => &mut problems.unreadable,
            };
            let name = &saved.tenants[&tenant].name;
            list.extend(keys.error().map(|error| format!("tenant {name}: {error}")));
        }
    }
    Ok(each)
}

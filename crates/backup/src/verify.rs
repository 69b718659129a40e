//! Checks that backups are as they were written.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};

use crate::catalogue;
use crate::error::{BackupError, Corruption, Result};
use crate::manifest::Backup;
use crate::pace::Pace;
use crate::repository::{CONCURRENT_READS, Repository};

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

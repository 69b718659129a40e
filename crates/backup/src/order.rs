//! The order of the backups in a location, across clusters.
//!
//! Invariant: a backup follows every one that was complete when it began, whatever any clock shows. Its manifest has a
//! hybrid logical clock for this, so the order survives copying, and backups that did not see each other are ordered by time.
//!
//! A manifest of 0.9 has only the time of its client. That is corrected where the store or the cluster contradicts it. The
//! store's time alone would not do: copying a location resets it, in any order.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use hikyaku_metadata::TenantId;
use object_store::ObjectMeta;

use crate::catalogue;
use crate::error::{BackupError, Corruption, Result};
use crate::manifest::{BACKUPS, Backup, Manifest, id_time};
use crate::repository::{CONCURRENT_READS, Repository};

/// The internal queue and its tag in which 0.9 records the end of a cluster's latest backup.
const BACKUPS_QUEUE: &str = "backups";
const LAST_SUCCESS_TAG: &str = "last-success-ms";

impl Repository {
    /// All backups, oldest first, and the ids and problems of those whose manifests are corrupted.
    ///
    /// # Errors
    /// If the store fails, or a backup has a later format.
    pub async fn backups(&self) -> Result<(Vec<Backup>, Vec<(String, Corruption)>)> {
        let files = self.list(BACKUPS).await?;
        let ids = files.iter().filter_map(|file| {
            let id = file.location.filename()?.strip_suffix(".json")?;
            let is_manifest = Backup::is_id(id) && file.location == Backup::path(id);
            is_manifest.then_some((id, written_by_ms(file)))
        });
        let mut all = stream::iter(ids)
            .map(async |(id, written_ms)| (id, written_ms, self.backup(id).await))
            .buffered(CONCURRENT_READS);
        let (mut backups, mut corrupted) = (Vec::new(), Vec::new());
        while let Some((id, written_ms, backup)) = all.next().await {
            match backup {
                Ok(backup) => backups.extend(backup.map(|backup| (written_ms, backup))),
                Err(BackupError::Corrupted(corruption)) => {
                    corrupted.push((id.to_owned(), corruption))
                }
                Err(error) => return Err(error),
            }
        }
        Ok((sorted(self, backups).await?, corrupted))
    }
}

impl Manifest {
    /// When it began, as far as that is known.
    pub(crate) fn estimated_start_ms(&self) -> u64 {
        self.corrected_start_ms.unwrap_or(self.started_at_ms)
    }

    fn position(&self) -> u64 {
        self.order_ms.unwrap_or(self.estimated_start_ms())
    }

    /// Places a new backup after the existing ones, and keeps their corrections.
    pub(crate) fn follow(&mut self, existing: &[Backup]) {
        let mut order_ms = self.started_at_ms;
        for Backup { id, manifest } in existing {
            order_ms = order_ms.max(manifest.position().saturating_add(1));
            if let Some(start_ms) = manifest.corrected_start_ms {
                self.corrections.insert(id.clone(), start_ms);
            }
        }
        self.order_ms = Some(order_ms);
    }
}

impl Backup {
    /// Whether it may be older than the backup with this id, whose manifest is corrupted.
    pub fn may_precede(&self, corrupted_id: &str) -> bool {
        corrupted_id >= id_time(self.manifest.estimated_start_ms()).as_str()
    }
}

/// The latest time at which a file can have been written, by the store's clock. Amazon S3 drops the milliseconds.
fn written_by_ms(file: &ObjectMeta) -> u64 {
    let at_ms = u64::try_from(file.last_modified.timestamp_millis()).unwrap_or(0);
    match at_ms % 1_000 {
        0 => at_ms + 999,
        _ => at_ms,
    }
}

/// Sorts backups, oldest first. Each comes with the [`written_by_ms`] of its manifest.
async fn sorted(repository: &Repository, mut found: Vec<(u64, Backup)>) -> Result<Vec<Backup>> {
    found.sort_by_key(|(written_ms, backup)| (*written_ms, backup.manifest.position()));
    let corrections: BTreeMap<_, _> = found
        .iter()
        .flat_map(|(_, backup)| backup.manifest.corrections.clone())
        .collect();
    let mut highest = 0;
    for (written_ms, Backup { id, manifest }) in &mut found {
        if manifest.order_ms.is_none() {
            let claimed_ms = manifest.started_at_ms;
            let start_ms = match corrections.get(id.as_str()) {
                Some(start_ms) => *start_ms,
                None if claimed_ms >= highest => claimed_ms.min(*written_ms),
                None => {
                    let previous_ms = end_of_previous_ms(repository, manifest).await?;
                    claimed_ms.max(previous_ms.unwrap_or(0)).min(*written_ms)
                }
            };
            manifest.corrected_start_ms = (start_ms != claimed_ms).then_some(start_ms);
        }
        highest = manifest.position().max(highest);
    }
    let mut backups: Vec<_> = found.into_iter().map(|(_, backup)| backup).collect();
    backups.sort_by_cached_key(|Backup { id, manifest }| {
        (manifest.position(), manifest.started_at_ms, id.clone())
    });
    Ok(backups)
}

/// When the cluster's previous backup ended, by the cluster's clock.
async fn end_of_previous_ms(repository: &Repository, manifest: &Manifest) -> Result<Option<u64>> {
    let records = match catalogue::of_backup(repository, manifest).await {
        Ok(records) => records,
        Err(error @ BackupError::Store(_)) => return Err(error),
        Err(_) => return Ok(None),
    };
    let mut queues = records.queues.values();
    let queue =
        queues.find(|queue| queue.tenant == TenantId::SYSTEM && queue.name == BACKUPS_QUEUE);
    Ok(queue.and_then(|queue| queue.tags.get(LAST_SUCCESS_TAG)?.parse().ok()))
}

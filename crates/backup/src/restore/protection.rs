//! Keeps `prune` from deleting the backup of a restore.

use super::plan::Selection;
use crate::catalogue::Catalogue;
use crate::error::{BackupError, Result};
use crate::lease::Lease;
use crate::manifest::Backup;
use crate::object::Digest;
use crate::pace::Pace;
use crate::repository::Repository;

/// Takes a lease on the backup; `None` if the location cannot be written to, which must not prevent a restore.
pub(super) async fn protect<'a>(
    repository: &'a Repository,
    backup: &Backup,
    target: &Catalogue,
    selection: &Selection,
    pace: &mut Pace<'_>,
) -> Result<Option<Lease<'a>>> {
    let id = Digest::of(format!("{} {selection:?}", target.cluster).as_bytes());
    let mut lease = match Lease::take_for_restore(repository, &backup.id, id).await {
        Ok(lease) => lease,
        Err(error) => {
            (repository.note)(&format!(
                "warning: suspend `hikyaku backup prune` until this restore ends, because the backup cannot be marked as in \
                 use: {error}"
            ));
            return Ok(None);
        }
    };
    let checked = async {
        lease
            .wait_for_others(|| pace.step("waiting for a prune", 0, 0))
            .await?;
        let pruned = || {
            BackupError::Invalid(format!(
                "backup {} has just been pruned; nothing was changed",
                backup.id
            ))
        };
        repository.backup(&backup.id).await?.ok_or_else(pruned)
    };
    if let Err(error) = checked.await {
        lease.release().await;
        return Err(error);
    }
    Ok(Some(lease))
}

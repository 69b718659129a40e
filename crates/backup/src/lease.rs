//! Keeps `prune` from deleting objects that a running `create` relies on, and backups that are being restored.
//!
//! Each writes a file and then looks for the other's, so at least one sees the other. Ages are measured by the store's
//! clock. A file that is not renewed expires, so a killed `create` or `prune` blocks nothing for long.

use std::collections::BTreeSet;
use std::time::Duration;

use object_store::ObjectMeta;
use object_store::path::Path;
use tokio::time::{Instant, timeout};

use crate::error::{BackupError, Result};
use crate::object::Digest;
use crate::repository::Repository;

const LEASES: &str = "leases";

/// How long a lease counts after it was written, how often it is renewed, and until when its holder relies on it.
const LIFE: Duration = Duration::from_secs(300);
const RENEWAL: Duration = Duration::from_secs(30);
const TRUSTED: Duration = Duration::from_secs(200);

/// The lease of a restore is not renewed. It outlasts an interruption, because only the same backup can finish the restore.
const RESTORE_LIFE: Duration = Duration::from_hours(7 * 24);

/// How long a release may take: a command that has given up on the store does not wait for it again.
const RELEASE_LIMIT: Duration = Duration::from_secs(10);

/// Who holds a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    Create,
    Prune,
    Restore,
}

/// A lease on a location.
pub(crate) struct Lease<'a> {
    repository: &'a Repository,
    holder: Holder,
    path: Path,
    written: Instant,
}

impl Holder {
    fn prefix(self) -> &'static str {
        match self {
            Self::Create => "create-",
            Self::Prune => "prune-",
            Self::Restore => "restore-",
        }
    }

    fn life(self) -> Duration {
        match self {
            Self::Create | Self::Prune => LIFE,
            Self::Restore => RESTORE_LIFE,
        }
    }

    /// The command that it must not run beside. `prune` only spares the backup of a restore.
    fn rival(self) -> Self {
        match self {
            Self::Create | Self::Restore => Self::Prune,
            Self::Prune => Self::Create,
        }
    }
}

impl<'a> Lease<'a> {
    pub async fn take(repository: &'a Repository, holder: Holder) -> Result<Self> {
        Self::take_named(repository, holder, &format!("{:032x}", fastrand::u128(..))).await
    }

    /// A repeated restore has the same `id`, so that it replaces and releases the lease of the interrupted one.
    pub async fn take_for_restore(
        repository: &'a Repository,
        backup: &str,
        id: Digest,
    ) -> Result<Self> {
        Self::take_named(repository, Holder::Restore, &format!("{backup}.{id}")).await
    }

    async fn take_named(repository: &'a Repository, holder: Holder, name: &str) -> Result<Self> {
        let name = format!("{LEASES}/{}{name}", holder.prefix());
        let mut lease = Self {
            repository,
            holder,
            path: name.into(),
            written: Instant::now(),
        };
        lease.write().await?;
        Ok(lease)
    }

    async fn write(&mut self) -> Result<()> {
        let now = Instant::now();
        self.repository.write(&self.path, b"\n".into()).await?;
        self.written = now;
        Ok(())
    }

    /// Renews it if that is due. Returns `false` if others may have seen it expire meanwhile.
    pub async fn renew(&mut self) -> Result<bool> {
        let before = self.written;
        if before.elapsed() >= RENEWAL {
            self.write().await?;
        }
        Ok(before.elapsed() < TRUSTED)
    }

    /// Until when its holder can rely on it without a renewal.
    pub fn trusted_until(&self) -> Instant {
        self.written + TRUSTED
    }

    /// When it was last written, by the store's clock.
    pub async fn written_at_ms(&self) -> Result<u64> {
        let all = self.repository.list(LEASES).await?;
        Ok(u64::try_from(self.own(&all)?.last_modified.timestamp_millis()).unwrap_or(0))
    }

    fn own<'b>(&self, all: &'b [ObjectMeta]) -> Result<&'b ObjectMeta> {
        let own = all.iter().find(|file| file.location == self.path);
        own.ok_or_else(|| {
            BackupError::Store("a file that was just written is not listed".to_owned())
        })
    }

    /// Whether its rival holds a lease. `prune` also deletes the expired ones.
    pub async fn is_contested(&self) -> Result<bool> {
        let all = self.repository.list(LEASES).await?;
        let now = self.own(&all)?.last_modified;
        let mut is_contested = false;
        for lease in &all {
            let name = lease.location.filename().unwrap_or_default();
            let holders = [Holder::Create, Holder::Prune, Holder::Restore];
            let Some(holder) = holders.into_iter().find(|it| name.starts_with(it.prefix())) else {
                continue;
            };
            // One from the future was left before the clock was set back.
            if (now - lease.last_modified)
                .abs()
                .to_std()
                .unwrap_or_default()
                < holder.life()
            {
                is_contested |= holder == self.holder.rival();
            } else if self.holder == Holder::Prune {
                self.repository.delete(&lease.location).await?;
            }
        }
        Ok(is_contested)
    }

    /// Waits until its rival holds no lease.
    pub async fn wait_for_others(&mut self, mut report: impl FnMut()) -> Result<()> {
        const PAUSE: Duration = Duration::from_secs(1);
        let deadline = Instant::now() + 4 * LIFE;
        while self.is_contested().await? {
            if Instant::now() > deadline {
                return Err(BackupError::Invalid(
                    "`hikyaku backup prune` is still running; try again later".to_owned(),
                ));
            }
            report();
            tokio::time::sleep(PAUSE).await;
            self.renew().await?;
        }
        Ok(())
    }

    /// Without permission to delete, the lease expires instead.
    pub async fn release(self) {
        timeout(RELEASE_LIMIT, self.repository.delete(&self.path))
            .await
            .ok();
    }
}

/// The ids of the backups that restores hold leases on.
pub(crate) async fn backups_being_restored(repository: &Repository) -> Result<BTreeSet<String>> {
    let leases = repository.list(LEASES).await?;
    let backups = leases.iter().filter_map(|lease| {
        let name = lease
            .location
            .filename()?
            .strip_prefix(Holder::Restore.prefix())?;
        Some(name.rsplit_once('.')?.0.to_owned())
    });
    Ok(backups.collect())
}

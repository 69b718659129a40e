//! Keeps `prune` from deleting objects that a running `create` relies on.
//!
//! Each writes a file and then looks for the other's, so at least one sees the other. Ages are measured by the store's
//! clock. A file that is not renewed expires, so a killed command blocks nothing for long.

use std::time::Duration;

use object_store::ObjectMeta;
use object_store::path::Path;
use tokio::time::{Instant, timeout};

use crate::error::{BackupError, Result};
use crate::repository::Repository;

const LEASES: &str = "leases";

/// How long a lease counts after it was written, how often it is renewed, and until when its holder relies on it.
const LIFE: Duration = Duration::from_secs(300);
const RENEWAL: Duration = Duration::from_secs(30);
const TRUSTED: Duration = Duration::from_secs(200);

/// How long a release may take: a command that has given up on the store does not wait for it again.
const RELEASE_LIMIT: Duration = Duration::from_secs(10);

/// Who holds a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    Create,
    Prune,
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
        }
    }
}

impl<'a> Lease<'a> {
    pub async fn take(repository: &'a Repository, holder: Holder) -> Result<Self> {
        let name = format!("{LEASES}/{}{:032x}", holder.prefix(), fastrand::u128(..));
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

    /// Whether a command of the other kind holds a lease. `prune` also deletes the expired ones.
    pub async fn is_contested(&self) -> Result<bool> {
        let all = self.repository.list(LEASES).await?;
        let now = self.own(&all)?.last_modified;
        let mut is_contested = false;
        for lease in &all {
            let name = lease.location.filename().unwrap_or_default();
            let holders = [Holder::Create, Holder::Prune];
            let Some(holder) = holders.into_iter().find(|it| name.starts_with(it.prefix())) else {
                continue;
            };
            // One from the future was left before the clock was set back.
            if (now - lease.last_modified)
                .abs()
                .to_std()
                .unwrap_or_default()
                < LIFE
            {
                is_contested |= holder != self.holder;
            } else if self.holder == Holder::Prune {
                self.repository.delete(&lease.location).await?;
            }
        }
        Ok(is_contested)
    }

    /// Waits until no command of the other kind holds a lease.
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

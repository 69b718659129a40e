//! The local copy of the metadata's catalogue, stored in sled.
//!
//! sled blocks on the disk, so every write runs on tokio's pool for blocking work.

use futures_util::future::BoxFuture;
use hikyaku_cluster::{CatalogueCopy, CopyUpdate, MemoryCopy, Pairs};
use hikyaku_storage::{Catalogue, CatalogueError};
use hikyaku_tasks::{Mutex, blocking};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Opens the copy in a directory. Blocks.
///
/// A node with a full disk must still start, so that consumers can drain it. It then keeps the copy in memory.
pub fn open(directory: &Path) -> Result<Arc<dyn CatalogueCopy>, CatalogueError> {
    match Catalogue::open(directory) {
        Ok(catalogue) => Ok(Arc::new(SledCopy(Arc::new(Mutex::new(catalogue))))),
        Err(error) if error.is_disk_full() => {
            tracing::warn!(%error, "the disk is full; caching the catalogue in memory until the next restart");
            Ok(Arc::new(MemoryCopy::default()))
        }
        Err(error) => Err(error),
    }
}

/// Implements the cluster's [`CatalogueCopy`] with the catalogue of the storage crate.
struct SledCopy(Arc<Mutex<Catalogue>>);

impl CatalogueCopy for SledCopy {
    fn load(&self) -> io::Result<(u64, Pairs)> {
        let store = self.0.lock();
        let revision = store.revision().map_err(io::Error::other)?;
        Ok((revision, store.load().map_err(io::Error::other)?))
    }

    fn apply(&self, update: CopyUpdate) -> BoxFuture<'static, io::Result<()>> {
        let store = Arc::clone(&self.0);
        Box::pin(async move {
            let write = move || {
                let mut store = store.lock();
                if update.replace_all {
                    return store.replace(update.revision, update.puts);
                }
                store.apply(update.revision, update.puts, update.deletes)
            };
            blocking(write).await.map_err(io::Error::other)
        })
    }
}

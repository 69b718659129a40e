//! What a node keeps in its volume beside the log, and the command for a volume that no node uses.

pub(crate) mod catalogue_store;
pub(crate) mod completeness;
pub(crate) mod erase;
pub(crate) mod file_system;
pub(crate) mod level_marker;
pub(crate) mod membership;
pub(crate) mod node_id;
pub(crate) mod permissions;
mod small_file;
mod startup_probe;
pub(crate) mod storage;
pub(crate) mod time_notes;

use crate::volume::membership::Membership;
use hikyaku_storage::RealDisk;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Makes a copied volume part of a new cluster. All volumes that were copied together get the same id.
///
/// # Errors
/// When there is no volume, when a node uses it, or when it belongs to no cluster yet.
pub fn move_to_new_cluster(data_dir: &Path, cluster_id: u128) -> io::Result<()> {
    // `RealDisk::open` would create the directory.
    if !data_dir.is_dir() {
        let text = format!("directory {} does not exist", data_dir.display());
        return Err(io::Error::new(io::ErrorKind::NotFound, text));
    }
    Membership::new(Arc::new(RealDisk::open(data_dir)?)).give_cluster(cluster_id)
}

//! The empty file that marks a log which may have lost acknowledged records.

use crate::disk::Disk;
use std::io;

const FILE: &str = "lost-replicas";

pub(crate) fn is_set(disk: &dyn Disk) -> io::Result<bool> {
    Ok(disk.list("")?.iter().any(|name| name == FILE))
}

/// Durable on return.
pub(crate) fn set(disk: &dyn Disk) -> io::Result<()> {
    disk.create(FILE)?.sync_data()?;
    disk.sync_dir("")
}

/// Durable on return.
pub(crate) fn clear(disk: &dyn Disk) -> io::Result<()> {
    match disk.remove(FILE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(()) => disk.sync_dir(""),
    }
}

//! Erases the volume of a development server whose node has stopped.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

/// Only these exact names are removed, so files that a user has put into the directory stay. So does `node`, which marks
/// the directory as a volume. The stopped node may still hold `lock`, so the next one gets a new file.
const ERASED: [&str; 11] = [
    "catalogue.sled",
    "time-series.json",
    "time",
    "bootstrap",
    "cluster",
    "log",
    "ckpt",
    "extent",
    "confirmed",
    "lost-replicas",
    "lock",
];

/// Exists while the volume is being erased.
const MARKER: &str = ".erasing";

/// Whether [`erase`] was interrupted, and has to run again.
pub(crate) fn is_half_erased(root: &Path) -> bool {
    root.join(MARKER).exists()
}

/// Removes all data.
pub(crate) fn erase(root: &Path) -> io::Result<()> {
    let (marker, directory) = (root.join(MARKER), File::open(root)?);
    File::create(&marker)?;
    directory.sync_all()?;
    for path in ERASED.map(|name| root.join(name)) {
        let removed = match path.is_dir() {
            true => fs::remove_dir_all(path),
            false => fs::remove_file(path),
        };
        match removed {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    directory.sync_all()?;
    fs::remove_file(marker)?;
    // A marker that returned after a power cut would erase the new data.
    directory.sync_all()
}

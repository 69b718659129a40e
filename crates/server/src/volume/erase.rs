//! Erases the volume of a development server whose node has stopped.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Only these exact names are removed, so files that a user has put into the directory stay. So does `node`, which marks
/// the directory as a volume. The stopped node may still hold `lock`, so the next one gets a new file.
const ERASED: [&str; 10] = [
    "catalogue.sled",
    "time-series.json",
    "time",
    "bootstrap",
    "cluster",
    "log",
    "ckpt",
    "extent",
    "confirmed",
    "lock",
];

/// Removes all data. If this is interrupted, the next start can reject the volume as incomplete.
pub(crate) fn erase(root: &Path) -> io::Result<()> {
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
    Ok(())
}

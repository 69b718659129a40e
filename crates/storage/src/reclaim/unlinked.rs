//! Frees the blocks of large removed files in steps.
//!
//! A file system that frees hundreds of megabytes at once, and discards them on the device, delays the log's next sync by
//! 100 ms or more. A file that is still open keeps its blocks, and a crash frees them.

use crate::disk::{Disk, DiskFile};
use std::io;
use std::sync::Arc;

/// Bytes freed at a time.
const STEP_BYTES: u64 = 4 << 20;

/// Further files are freed at once, which bounds the space and the descriptors held here.
const FILES_MAX: usize = 4;

/// Open files without a name, with their remaining lengths. Dropping them frees the rest.
#[derive(Default)]
pub(crate) struct UnlinkedFiles(Vec<(Arc<dyn DiskFile>, u64)>);

impl UnlinkedFiles {
    /// Removes the file `path` of the directory `dir`, and keeps it open if it is large and has no other hard link.
    pub(crate) fn remove(&mut self, disk: &dyn Disk, dir: &str, path: &str) -> io::Result<()> {
        let opened = disk
            .open(path)
            .and_then(|file| file.len().map(|len| (file, len)));
        disk.remove(path)?;
        if let Ok((file, len)) = opened
            && len > 2 * STEP_BYTES
            && self.0.len() < FILES_MAX
            && file.is_unlinked()
        {
            // A crash must not bring back the name of a truncated file.
            disk.sync_dir(dir)?;
            self.0.push((file, len));
        }
        Ok(())
    }

    /// Frees one step and returns its bytes; `None` if no file is left.
    pub(crate) fn free_step(&mut self) -> Option<u64> {
        let (file, len) = self.0.pop()?;
        let rest = len.saturating_sub(STEP_BYTES);
        // After an error, closing the file frees it too.
        if rest > 0 && file.truncate(rest).and_then(|()| file.sync_data()).is_ok() {
            self.0.push((file, rest));
        }
        Some(len - rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::real::RealDisk;

    #[test]
    fn a_hard_link_keeps_its_content() {
        let root = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(root.path()).unwrap();
        let large = disk.create("large").unwrap();
        large.truncate(3 * STEP_BYTES).unwrap();
        std::fs::hard_link(root.path().join("large"), root.path().join("link")).unwrap();
        let mut unlinked = UnlinkedFiles::default();

        unlinked.remove(&disk, "", "large").unwrap();

        assert_eq!(unlinked.free_step(), None);
        assert_eq!(disk.open("link").unwrap().len().unwrap(), 3 * STEP_BYTES);
    }

    #[test]
    fn a_large_file_loses_its_name_at_once_and_its_blocks_in_steps() {
        let root = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(root.path()).unwrap();
        disk.create_dir("dir").unwrap();
        disk.create("dir/small").unwrap().truncate(100).unwrap();
        let large = disk.create("dir/large").unwrap();
        large.truncate(2 * STEP_BYTES + 7).unwrap();
        let mut unlinked = UnlinkedFiles::default();

        unlinked.remove(&disk, "dir", "dir/large").unwrap();
        unlinked.remove(&disk, "dir", "dir/small").unwrap();

        assert!(disk.list("dir").unwrap().is_empty());
        assert_eq!(unlinked.free_step(), Some(STEP_BYTES));
        assert_eq!(large.len().unwrap(), STEP_BYTES + 7);
        assert!(std::iter::from_fn(|| unlinked.free_step()).eq([STEP_BYTES, 7]));
    }
}

//! The disk port over a real directory.
//!
//! An exclusive lock on the file `lock` keeps two processes from sharing the directory.

use super::descriptors::{Access, Descriptors, FileId};
use super::{Disk, DiskFile};
use rustix::fs::{FallocateFlags, FlockOperation};
use rustix::io::Errno;
use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A directory of the operating system, locked for this process.
#[derive(Debug)]
pub struct RealDisk {
    root: PathBuf,
    descriptors: Arc<Descriptors>,
    _lock: File,
}

impl RealDisk {
    /// Opens (and creates when missing) the directory and locks it.
    pub fn open(root: impl AsRef<Path>) -> io::Result<RealDisk> {
        let root = root.as_ref().to_path_buf();
        std::fs::create_dir_all(&root)?;
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(root.join("lock"))?;
        rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive).map_err(|_| {
            io::Error::new(
                io::ErrorKind::ResourceBusy,
                format!(
                    "storage directory {} is used by another process",
                    root.display()
                ),
            )
        })?;
        Ok(RealDisk {
            descriptors: Arc::new(Descriptors::new(root.clone())),
            root,
            _lock: lock,
        })
    }

    fn open_file(&self, path: &str, options: &mut OpenOptions) -> io::Result<Arc<dyn DiskFile>> {
        let id = self.descriptors.open(path, options)?;
        let descriptors = Arc::clone(&self.descriptors);
        Ok(Arc::new(RealFile { descriptors, id }))
    }

    fn at(&self, path: &str) -> PathBuf {
        self.root.join(path)
    }
}

impl Disk for RealDisk {
    fn create_dir(&self, path: &str) -> io::Result<()> {
        match std::fs::create_dir(self.at(path)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            other => other,
        }
    }

    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.open_file(path, OpenOptions::new().create(true).truncate(true))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.open_file(path, &mut OpenOptions::new())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.descriptors.rename(from, to)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.descriptors.remove(path)
    }

    fn remove_dir(&self, path: &str) -> io::Result<()> {
        std::fs::remove_dir(self.at(path))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let entries = match std::fs::read_dir(self.at(dir)) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let mut names = Vec::new();
        for entry in entries {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        File::open(self.at(dir))?.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(&self.root)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    fn abort(&self, reason: &str) {
        tracing::error!(reason, "storage failed, aborting the process");
        std::process::abort();
    }
}

struct RealFile {
    descriptors: Arc<Descriptors>,
    id: FileId,
}

impl RealFile {
    fn file(&self, access: Access) -> io::Result<Arc<File>> {
        self.descriptors.get(self.id, access)
    }
}

impl Drop for RealFile {
    fn drop(&mut self) {
        self.descriptors.close(self.id);
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file(Access::Read)?.read_at(buffer, offset)
    }

    fn write_vectored_at(&self, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        Ok(rustix::io::pwritev(
            self.file(Access::Write)?,
            slices,
            offset,
        )?)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file(Access::Write)?.sync_data()
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let file = self.file(Access::Write)?;
        #[cfg(target_os = "linux")]
        super::copy_on_write::disable(&file);
        // On macOS, `fallocate` would truncate a longer file.
        if cfg!(target_os = "macos") && self.len()? >= len {
            return Ok(());
        }
        // The two codes differ on macOS.
        let is_unsupported = |error| [Errno::OPNOTSUPP, Errno::NOTSUP].contains(&error);
        match rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, len) {
            // Some file systems cannot preallocate; a long sparse file still works.
            Err(error) if is_unsupported(error) && self.len()? < len => file.set_len(len),
            Err(error) if is_unsupported(error) => Ok(()),
            other => Ok(other?),
        }
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.file(Access::Write)?.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file(Access::Read)?.metadata()?.len())
    }

    fn is_unlinked(&self) -> bool {
        let metadata = self.file(Access::Read).and_then(|file| file.metadata());
        metadata.is_ok_and(|metadata| metadata.nlink() == 0)
    }

    #[cfg(target_os = "linux")]
    fn is_copy_on_write(&self) -> io::Result<bool> {
        let file = self.file(Access::Read)?;
        Ok(super::copy_on_write::is_enabled(&file))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_processes_cannot_share_a_directory() {
        let dir = tempfile::tempdir().unwrap();
        let first = RealDisk::open(dir.path()).unwrap();
        assert!(RealDisk::open(dir.path()).is_err());
        drop(first);
        assert!(RealDisk::open(dir.path()).is_ok());
    }
}

//! A bounded cache of file descriptors, so that a log may have more segments than the process may have open files.
//!
//! The least recently used file is closed, and reopened by its current path on its next use. A file that was written
//! is synced before it is closed, since the kernel may not report a write-back error to a later descriptor.
//!
//! Lock order: `paths`, then `open`. Access to an open file takes only `open`, which is never held during I/O.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Descriptors that stay open: 8 GiB of default segments, and an eighth of the usual limit of 1,024 open files.
const OPEN_MAX: usize = 128;

/// The files of one directory tree that have a handle.
#[derive(Debug)]
pub(super) struct Descriptors {
    root: PathBuf,
    /// The files that can be reopened. Held while a file is opened, closed or renamed.
    paths: Mutex<Paths>,
    open: Mutex<BTreeMap<FileId, OpenFile>>,
    /// Numbers files and their uses.
    sequence: AtomicU64,
}

type Paths = BTreeMap<FileId, String>;

/// Identifies a handle, whether its descriptor is open or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId(u64);

/// What a descriptor is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
}

#[derive(Debug)]
struct OpenFile {
    file: Arc<File>,
    last_use: u64,
    was_written: bool,
}

impl Descriptors {
    pub(super) fn new(root: PathBuf) -> Self {
        Self {
            root,
            paths: Mutex::default(),
            open: Mutex::default(),
            sequence: AtomicU64::new(0),
        }
    }

    /// Opens a file for reading and writing. The caller ends its use with [`Self::close`].
    pub(super) fn open(&self, path: &str, options: &mut OpenOptions) -> io::Result<FileId> {
        let id = FileId(self.next());
        let mut paths = lock(&self.paths);
        self.evict(&mut paths);
        self.insert(id, path, options, Access::Read)?;
        paths.insert(id, path.to_owned());
        Ok(id)
    }

    /// The descriptor of a file, reopened if necessary. It is not evicted while the caller holds it.
    pub(super) fn get(&self, id: FileId, access: Access) -> io::Result<Arc<File>> {
        if let Some(file) = self.cached(id, access) {
            return Ok(file);
        }
        let mut paths = lock(&self.paths);
        // Another thread may have reopened it meanwhile.
        if let Some(file) = self.cached(id, access) {
            return Ok(file);
        }
        self.evict(&mut paths);
        let lost = || io::Error::other("the file was removed, or a sync of it failed");
        let path = paths.get(&id).ok_or_else(lost)?;
        self.insert(id, path, &mut OpenOptions::new(), access)
    }

    pub(super) fn close(&self, id: FileId) {
        lock(&self.paths).remove(&id);
        let file = lock(&self.open).remove(&id);
        // Closing a removed file frees its blocks, which takes too long to do under the lock.
        drop(file);
    }

    /// Renames a file or a directory. Handles follow their files.
    pub(super) fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut paths = lock(&self.paths);
        std::fs::rename(self.root.join(from), self.root.join(to))?;
        paths.retain(|_, path| path != to);
        for path in paths.values_mut() {
            let rest = path.strip_prefix(from);
            if let Some(rest) = rest.filter(|rest| rest.is_empty() || rest.starts_with('/')) {
                *path = format!("{to}{rest}");
            }
        }
        Ok(())
    }

    /// Removes a file. Its handles never reach a later file of the same name.
    pub(super) fn remove(&self, removed: &str) -> io::Result<()> {
        lock(&self.paths).retain(|_, path| path != removed);
        std::fs::remove_file(self.root.join(removed))
    }

    fn next(&self) -> u64 {
        self.sequence.fetch_add(1, Ordering::Relaxed)
    }

    fn cached(&self, id: FileId, access: Access) -> Option<Arc<File>> {
        let mut open = lock(&self.open);
        let cached = open.get_mut(&id)?;
        cached.last_use = self.next();
        cached.was_written |= access == Access::Write;
        Some(Arc::clone(&cached.file))
    }

    fn insert(
        &self,
        id: FileId,
        path: &str,
        options: &mut OpenOptions,
        access: Access,
    ) -> io::Result<Arc<File>> {
        let file = Arc::new(options.read(true).write(true).open(self.root.join(path))?);
        let opened = OpenFile {
            file: Arc::clone(&file),
            last_use: self.next(),
            was_written: access == Access::Write,
        };
        lock(&self.open).insert(id, opened);
        Ok(file)
    }

    /// Closes files until there is room for one more.
    fn evict(&self, paths: &mut Paths) {
        while let Some((id, evicted)) = self.take_least_recent(paths) {
            if evicted.was_written
                && let Err(error) = evicted.file.sync_data()
            {
                // Without a path, every later use of the handle fails.
                let path = paths.remove(&id);
                tracing::error!(%error, path, "failed to sync a file before closing it");
            }
        }
    }

    fn take_least_recent(&self, paths: &Paths) -> Option<(FileId, OpenFile)> {
        let mut open = lock(&self.open);
        if open.len() < OPEN_MAX {
            return None;
        }
        let idle = open
            .iter()
            .filter(|(id, it)| Arc::strong_count(&it.file) == 1 && paths.contains_key(id));
        let id = *idle.min_by_key(|(_, it)| it.last_use)?.0;
        open.remove_entry(&id)
    }
}

// A panic cannot leave the maps half changed, so a poisoned lock is used as it is.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

//! The node's copy of the catalogue, kept so that a restart streams only the difference.
//!
//! It can be rebuilt from the metadata leader at any time, so every failure to open it has the same
//! cure: delete and start empty. The revision travels in the same atomic batch as the change.
//!
//! sled 0.34's `flush` uses `sync_file_range`, which flushes neither the device cache nor the
//! file's metadata (sled#1452); a second handle on its `db` file does the real fdatasync.
//!
//! Writes to scattered keys let sled's file grow to 10 or 20 times the size of the pairs. sled's own garbage collector is
//! slow and can keep writing on an idle node, so its thread stays off, and a file with much garbage is rewritten instead.

use crate::disk::is_full;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The catalogue cache failed; delete its directory and rebuild.
#[derive(Debug, thiserror::Error)]
pub enum CatalogueError {
    /// sled failed.
    #[error("catalogue cache: {0}")]
    Sled(#[from] sled::Error),
    /// The file system failed.
    #[error("catalogue cache: {0}")]
    Io(#[from] std::io::Error),
}

impl CatalogueError {
    /// Whether the disk is full. The cache itself may be intact.
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Self::Io(error) | Self::Sled(sled::Error::Io(error)) if is_full(error))
    }
}

/// Keys with their values.
pub type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// A small ordered map with a revision, changed atomically, in a sled directory.
///
/// After an error, the directory may lack earlier changes, so the next write must be a [`Catalogue::replace`].
pub struct Catalogue {
    dir: PathBuf,
    database: sled::Db,
    pairs: sled::Tree,
    file: File,
    /// The length of `file` without garbage: measured after a rewrite, and estimated when the directory is opened.
    compact_bytes: u64,
}

/// sled's page cache, in bytes. The pairs are read only at startup and for a rewrite, so a larger cache would only keep a
/// second copy of the catalogue in memory.
const SLED_CACHE_BYTES: u64 = 256 << 10;
/// About how many bytes a new sled file takes for each byte of its pairs.
const SLED_OVERHEAD: u64 = 4;
/// The garbage that a file of any size may have. sled extends its file in steps of 512 KiB.
const TOLERATED_GARBAGE_BYTES: u64 = 2 << 20;
/// How often a failed access is tried again before the cache is given up, a second in all.
const LOCK_ATTEMPTS: u32 = 50;
const LOCK_PAUSE: Duration = Duration::from_millis(20);
const REVISION: &[u8] = b"revision";

impl Catalogue {
    /// Opens the directory. After any failure but a full disk, it is deleted and the catalogue is empty.
    pub fn open(dir: impl AsRef<Path>) -> Result<Catalogue, CatalogueError> {
        let dir = dir.as_ref().to_path_buf();
        match Catalogue::open_patiently(&dir) {
            Ok(catalogue) => Ok(catalogue),
            Err(error) if error.is_disk_full() => Err(error),
            Err(error) => {
                tracing::warn!(%error, dir = %dir.display(), "catalogue cache unusable, rebuilding");
                Catalogue::recreate(&dir)
            }
        }
    }

    /// Deletes the directory, and opens an empty catalogue in its place.
    fn recreate(dir: &Path) -> Result<Catalogue, CatalogueError> {
        // `db` goes first. If a crash left it without sled's other files, it could open with only some of its pairs.
        std::fs::remove_file(dir.join("db")).ok();
        match std::fs::remove_dir_all(dir) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            other => other?,
        }
        Catalogue::try_open(dir)
    }

    /// A sled that was just dropped in this process holds its lock a little longer.
    fn open_patiently(dir: &Path) -> Result<Catalogue, CatalogueError> {
        let mut attempt = 0;
        loop {
            match Catalogue::try_open(dir) {
                Err(CatalogueError::Sled(sled::Error::Io(_))) if attempt < LOCK_ATTEMPTS => {
                    attempt += 1;
                    std::thread::sleep(LOCK_PAUSE);
                }
                opened => return opened,
            }
        }
    }

    fn try_open(dir: &Path) -> Result<Catalogue, CatalogueError> {
        let database = sled::Config::new()
            .path(dir)
            .cache_capacity(SLED_CACHE_BYTES)
            .flush_every_ms(None)
            .open()?;
        // The pairs live in a tree of their own so that no key can collide with the revision.
        let pairs = database.open_tree("catalogue")?;
        let mut pair_bytes = 0;
        for pair in &pairs {
            let (key, value) = pair?;
            pair_bytes += (key.len() + value.len()) as u64;
        }
        if pair_bytes > 0 && !pairs.contains_key(revision_key())? {
            return Err(std::io::Error::other("a rewrite was interrupted").into());
        }
        let catalogue = Catalogue {
            dir: dir.to_path_buf(),
            database,
            pairs,
            file: File::open(dir.join("db"))?,
            compact_bytes: pair_bytes * SLED_OVERHEAD,
        };
        catalogue.revision()?;
        Ok(catalogue)
    }

    fn flush(&self) -> Result<(), CatalogueError> {
        self.database.flush()?;
        Ok(self.file.sync_data()?)
    }
}

/// The free space that new files with these pairs need, with a margin.
fn space_for(pairs: &Pairs) -> u64 {
    let pair_bytes: usize = pairs
        .iter()
        .map(|(key, value)| key.len() + value.len())
        .sum();
    pair_bytes as u64 * SLED_OVERHEAD + TOLERATED_GARBAGE_BYTES
}

/// A pair's key on disk: the revision has the empty prefix 0, pairs have 1.
fn key_of(key: &[u8]) -> Vec<u8> {
    [&[1], key].concat()
}

fn revision_key() -> Vec<u8> {
    [&[0], REVISION].concat()
}

impl Catalogue {
    /// The revision of the last applied change; 0 for an empty catalogue.
    pub fn revision(&self) -> Result<u64, CatalogueError> {
        let Some(bytes) = self.pairs.get(revision_key())? else {
            return Ok(0);
        };
        let bytes: [u8; 8] = bytes.as_ref().try_into().map_err(|_| {
            std::io::Error::new(std::io::ErrorKind::InvalidData, "revision is not 8 bytes")
        })?;
        Ok(u64::from_le_bytes(bytes))
    }

    /// All pairs in key order.
    pub fn load(&self) -> Result<Pairs, CatalogueError> {
        let mut pairs = Vec::new();
        for pair in self.pairs.range::<Vec<u8>, _>(vec![1u8]..) {
            let (key, value) = pair?;
            pairs.push((key[1..].to_vec(), value.to_vec()));
        }
        Ok(pairs)
    }

    /// Applies a change and its revision in one durable step. Deletes come before puts.
    pub fn apply(
        &mut self,
        revision: u64,
        puts: Pairs,
        deletes: Vec<Vec<u8>>,
    ) -> Result<(), CatalogueError> {
        let mut batch = sled::Batch::default();
        for key in deletes {
            batch.remove(key_of(&key));
        }
        for (key, value) in puts {
            batch.insert(key_of(&key), value);
        }
        batch.insert(revision_key(), revision.to_le_bytes().as_slice());
        self.pairs.apply_batch(batch)?;
        self.flush()?;
        // The limit grows with the file, so the cost of a rewrite stays in proportion to the writes before it.
        if self.file.metadata()?.len() > self.compact_bytes * 3 / 2 + TOLERATED_GARBAGE_BYTES {
            self.rewrite(revision)?;
        }
        Ok(())
    }

    /// Removes the garbage, unless the disk lacks the space for new files.
    fn rewrite(&mut self, revision: u64) -> Result<(), CatalogueError> {
        let pairs = self.load()?;
        let free_bytes = self.free_bytes()?;
        if free_bytes < space_for(&pairs) {
            // The next attempt waits until the file has grown again.
            self.compact_bytes = self.file.metadata()?.len();
            return Ok(());
        }
        self.replace_within(free_bytes, revision, pairs)
    }

    fn free_bytes(&self) -> std::io::Result<u64> {
        let volume = rustix::fs::fstatvfs(&self.file)?;
        Ok(volume.f_bavail.saturating_mul(volume.f_frsize))
    }

    /// Replaces everything with these pairs, in new files. A crash before the end leaves an empty catalogue.
    ///
    /// New files also end the errors that sled returns after any failed write. If the disk lacks the space for new files,
    /// this fails and leaves the old files.
    pub fn replace(&mut self, revision: u64, pairs: Pairs) -> Result<(), CatalogueError> {
        self.replace_within(self.free_bytes()?, revision, pairs)
    }

    fn replace_within(
        &mut self,
        free_bytes: u64,
        revision: u64,
        mut pairs: Pairs,
    ) -> Result<(), CatalogueError> {
        if free_bytes < space_for(&pairs) {
            return Err(std::io::Error::from(std::io::ErrorKind::StorageFull).into());
        }
        *self = Catalogue::recreate(&self.dir)?;
        // In key order, a page is complete before it leaves the cache. A batch would write its keys in random order.
        pairs.sort_by(|(left, _), (right, _)| left.cmp(right));
        for (key, value) in pairs {
            self.pairs.insert(key_of(&key), value)?;
        }
        self.pairs
            .insert(revision_key(), revision.to_le_bytes().as_slice())?;
        self.flush()?;
        self.compact_bytes = self.file.metadata()?.len();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn pair(key: &str, value: &str) -> (Vec<u8>, Vec<u8>) {
        (key.into(), value.into())
    }

    #[test]
    fn a_change_deletes_and_puts_with_its_revision() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = Catalogue::open(dir.path().join("meta.sled")).unwrap();
        assert_eq!(store.revision().unwrap(), 0);
        store
            .apply(3, vec![pair("b", "2"), pair("a", "1")], vec![])
            .unwrap();
        store
            .apply(4, vec![pair("c", "3")], vec![b"b".to_vec()])
            .unwrap();
        assert_eq!(store.revision().unwrap(), 4);
        assert_eq!(store.load().unwrap(), [pair("a", "1"), pair("c", "3")]);
    }

    #[test]
    fn scattered_writes_leave_a_file_in_proportion_to_the_pairs() {
        const KEYS: u64 = 5000;
        const REVISIONS: u64 = 400;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("meta.sled");
        let mut catalogue = Catalogue::open(&path).unwrap();
        let cold = |number: u64, value: &str| pair(&format!("cold {:04}", number % KEYS), value);
        let mut expected: BTreeMap<_, _> = (0..KEYS).map(|number| cold(number, "old")).collect();
        catalogue
            .replace(0, Pairs::from_iter(expected.clone()))
            .unwrap();
        let mut largest_file = 0;
        for revision in 1..=REVISIONS {
            // The small pair stays, and keeps sled from reusing the space of the large pair beside it.
            let puts = vec![
                cold(revision * 37, "new"),
                pair("hot", &format!("{revision:30000}")),
            ];
            expected.extend(puts.clone());
            catalogue.apply(revision, puts, vec![]).unwrap();
            largest_file = largest_file.max(std::fs::metadata(path.join("db")).unwrap().len());
        }
        assert!(largest_file < 5 << 20, "{largest_file} bytes");
        drop(catalogue);
        let catalogue = Catalogue::open(&path).unwrap();
        assert_eq!(catalogue.revision().unwrap(), REVISIONS);
        assert_eq!(catalogue.load().unwrap(), Pairs::from_iter(expected));
    }

    #[test]
    fn a_replacement_leaves_only_its_pairs() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("meta.sled");
        let mut catalogue = Catalogue::open(&path).unwrap();
        catalogue.apply(9, vec![pair("old", "1")], vec![]).unwrap();
        catalogue
            .replace(4, vec![pair("b", "2"), pair("a", "1")])
            .unwrap();
        catalogue.apply(5, vec![pair("c", "3")], vec![]).unwrap();
        drop(catalogue);
        let catalogue = Catalogue::open(&path).unwrap();
        assert_eq!(catalogue.revision().unwrap(), 5);
        assert_eq!(
            catalogue.load().unwrap(),
            [pair("a", "1"), pair("b", "2"), pair("c", "3")]
        );
    }

    #[test]
    fn a_replacement_that_does_not_fit_leaves_the_old_pairs() {
        let dir = tempfile::tempdir().unwrap();
        let mut catalogue = Catalogue::open(dir.path()).unwrap();
        catalogue.apply(9, vec![pair("old", "1")], vec![]).unwrap();
        let error = catalogue
            .replace_within(4096, 10, vec![pair("new", "2")])
            .unwrap_err();
        assert!(error.is_disk_full(), "{error}");
        drop(catalogue);
        let catalogue = Catalogue::open(dir.path()).unwrap();
        assert_eq!(catalogue.revision().unwrap(), 9);
        assert_eq!(catalogue.load().unwrap(), [pair("old", "1")]);
    }

    #[test]
    fn an_interrupted_replacement_opens_empty() {
        let dir = tempfile::tempdir().unwrap();
        let catalogue = Catalogue::open(dir.path()).unwrap();
        catalogue.pairs.insert(key_of(b"first"), "1").unwrap();
        catalogue.flush().unwrap();
        drop(catalogue);
        let mut catalogue = Catalogue::open(dir.path()).unwrap();
        assert_eq!(catalogue.revision().unwrap(), 0);
        assert!(catalogue.load().unwrap().is_empty());
        catalogue
            .apply(1, vec![pair("later", "2")], vec![])
            .unwrap();
        assert_eq!(catalogue.load().unwrap(), [pair("later", "2")]);
    }

    #[test]
    fn a_partly_deleted_directory_opens_empty() {
        let pairs = vec![pair("large", &"v".repeat(200_000)), pair("small", "1")];
        for kept in 0..8 {
            let dir = tempfile::tempdir().unwrap();
            let mut catalogue = Catalogue::open(dir.path()).unwrap();
            catalogue.apply(7, pairs.clone(), vec![]).unwrap();
            drop(catalogue);
            // Opening the directory again writes sled's snapshot.
            drop(Catalogue::open(dir.path()).unwrap());
            for entry in std::fs::read_dir(dir.path()).unwrap() {
                let entry = entry.unwrap();
                let name = entry.file_name().into_string().unwrap();
                let kind = ["conf", "snap", "blobs"]
                    .iter()
                    .position(|kind| name.starts_with(kind));
                if kind.is_none_or(|kind| kept & (1 << kind) == 0) {
                    std::fs::remove_file(entry.path())
                        .or_else(|_| std::fs::remove_dir_all(entry.path()))
                        .unwrap();
                }
            }
            let catalogue = Catalogue::open(dir.path()).unwrap();
            assert_eq!(catalogue.revision().unwrap(), 0, "{kept:03b}");
            assert!(catalogue.load().unwrap().is_empty(), "{kept:03b}");
        }
    }

    #[test]
    fn survives_a_reopen() {
        let dir = tempfile::tempdir().unwrap();
        let mut catalogue = Catalogue::open(dir.path()).unwrap();
        catalogue
            .apply(9, vec![pair("queue", "descriptor")], vec![])
            .unwrap();
        drop(catalogue);
        let catalogue = Catalogue::open(dir.path()).unwrap();
        assert_eq!(catalogue.revision().unwrap(), 9);
        assert_eq!(catalogue.load().unwrap(), [pair("queue", "descriptor")]);
    }

    #[test]
    fn a_deleted_directory_costs_only_a_rebuild() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("meta.sled");
        let mut catalogue = Catalogue::open(&path).unwrap();
        catalogue
            .apply(9, vec![pair("queue", "descriptor")], vec![])
            .unwrap();
        drop(catalogue);
        std::fs::remove_dir_all(&path).unwrap();
        let catalogue = Catalogue::open(&path).unwrap();
        assert_eq!(catalogue.revision().unwrap(), 0);
        assert!(catalogue.load().unwrap().is_empty());
    }

    #[test]
    fn a_damaged_directory_is_rebuilt_empty() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("meta.sled");
        drop(Catalogue::open(&path).unwrap());
        std::fs::write(path.join("conf"), b"nonsense").unwrap();
        let catalogue = Catalogue::open(&path).unwrap();
        assert_eq!(catalogue.revision().unwrap(), 0);
    }

    #[test]
    fn damage_anywhere_in_the_database_opens_empty_or_whole() {
        let dir = tempfile::tempdir().unwrap();
        let pairs: Pairs = (0..200)
            .map(|n| pair(&format!("key {n:04}"), &"v".repeat(99)))
            .collect();
        let whole = dir.path().join("whole");
        let mut catalogue = Catalogue::open(&whole).unwrap();
        catalogue.apply(7, pairs.clone(), vec![]).unwrap();
        drop(catalogue);
        let bytes = std::fs::read(whole.join("db")).unwrap();
        for (number, at) in (0..bytes.len()).step_by(bytes.len() / 12).enumerate() {
            let copy = dir.path().join(number.to_string());
            std::fs::create_dir(&copy).unwrap();
            std::fs::copy(whole.join("conf"), copy.join("conf")).unwrap();
            let mut damaged = bytes.clone();
            damaged[at..(at + 40).min(bytes.len())].fill(0xa5);
            std::fs::write(copy.join("db"), damaged).unwrap();
            let catalogue = Catalogue::open(&copy).unwrap();
            let loaded = catalogue.load().unwrap();
            let revision = catalogue.revision().unwrap();
            assert!(
                (revision, loaded.len()) == (0, 0) || (revision == 7 && loaded == pairs),
                "{at}"
            );
        }
    }
}

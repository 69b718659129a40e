//! The files of the log: spares, new segments, freed ones.
//!
//! A freed segment becomes a spare under a durable new name before anything is written into it, so
//! no crash can show a half overwritten segment under its old name.
//!
//! A segment is as large as its file. New ones grow with the log, from the first size to the largest that
//! is configured, so that a small log is small on the disk.

use crate::config::{FIRST_SEGMENT_MIN, LogConfig};
use crate::disk::free_queue::{FreeQueue, STEP_BYTES};
use crate::disk::watchdog::DiskWatchdog;
use crate::disk::{Disk, DiskFile, is_full, write_at};
use crate::segment::record::Tag;
use crate::segment::write_batch::PAGE;
use crate::segment::{Heat, LOG_DIR, footer_path, segment_path, spare_path};
use bytes::Bytes;
use std::io;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A preallocated file without a place in the log.
pub(crate) struct Spare {
    pub(crate) number: u64,
    pub(crate) file: Arc<dyn DiskFile>,
    /// The size of the segment that it becomes.
    pub(crate) bytes: u64,
    /// Whether it is known to have been a segment, so that its blocks have been written before.
    pub(crate) is_recycled: bool,
}

/// What a spare is for, which says how many are left on a full disk. The last one belongs to the compactor,
/// because it frees others with it; the last but one to the writer, for receives and deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Writer,
    Compactor,
    Install,
}

impl Purpose {
    fn leaves(self) -> usize {
        match self {
            Purpose::Compactor => 0,
            Purpose::Writer => 1,
            Purpose::Install => 2,
        }
    }
}

/// A log has about so many segments before they grow with it.
const SEGMENTS: u64 = 8;

/// The log's directory, its spares and its numbering.
pub(crate) struct Files {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) free_queue: FreeQueue,
    pub(crate) watchdog: DiskWatchdog,
    /// The least and the most that a segment has as a rule.
    sizes: RangeInclusive<u64>,
    /// The size of new spares.
    usual: AtomicU64,
    spares: Mutex<Vec<Spare>>,
    next_spare: AtomicU64,
    next_epoch: AtomicU64,
}

impl Files {
    pub(crate) fn new(disk: Arc<dyn Disk>, config: &LogConfig) -> Files {
        let cap = config
            .segment_cap_bytes
            .map_or(u64::MAX, |cap| cap.max(FIRST_SEGMENT_MIN));
        let largest = config.segment_bytes.min(cap).next_multiple_of(PAGE);
        let first = config.first_segment_bytes.min(largest);
        Files {
            disk,
            free_queue: FreeQueue::default(),
            watchdog: DiskWatchdog::new(),
            sizes: first..=largest,
            usual: AtomicU64::new(first),
            spares: Mutex::default(),
            next_spare: AtomicU64::new(1),
            next_epoch: AtomicU64::new(1),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Spare>> {
        self.spares.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Epochs and spare numbers in use are never minted again.
    pub(crate) fn saw_epoch(&self, epoch: u64) {
        self.next_epoch.fetch_max(epoch + 1, Ordering::Relaxed);
    }

    pub(crate) fn saw_spare(&self, number: u64) {
        self.next_spare.fetch_max(number + 1, Ordering::Relaxed);
    }

    /// The size of new segments.
    pub(crate) fn usual_bytes(&self) -> u64 {
        self.usual.load(Ordering::Relaxed)
    }

    /// Lets new segments be as large as suits a log of so many bytes; on a disk that is short of space they
    /// do not grow.
    pub(crate) fn suit(&self, log_bytes: u64, may_grow: bool) {
        let (least, most) = (*self.sizes.start(), *self.sizes.end());
        let wished = (log_bytes / SEGMENTS).next_power_of_two();
        let wished = wished.clamp(least, most);
        let before = self.usual_bytes();
        if may_grow || wished < before {
            self.usual.store(wished, Ordering::Relaxed);
        }
    }

    /// Whether a file that was found is a spare of this log.
    pub(crate) fn is_spare(&self, bytes: u64) -> bool {
        self.sizes.contains(&bytes) && bytes.is_multiple_of(PAGE)
    }

    /// Whether a spare of so many bytes is kept: not too small, and not so large that it is a waste.
    pub(crate) fn suits(&self, bytes: u64) -> bool {
        let usual = self.usual_bytes();
        (usual..=usual.saturating_mul(4)).contains(&bytes)
    }

    pub(crate) fn spare_count(&self) -> usize {
        self.lock().len()
    }

    /// Spares of a size that suits the log.
    pub(crate) fn suitable_count(&self) -> usize {
        let spares = self.lock();
        spares.iter().filter(|it| self.suits(it.bytes)).count()
    }

    /// Bytes of all spares, and of the files that wait to be freed.
    pub(crate) fn unused_bytes(&self) -> u64 {
        let spares: u64 = self.lock().iter().map(|spare| spare.bytes).sum();
        spares + self.free_queue.bytes()
    }

    /// The size of the largest spare.
    pub(crate) fn largest_spare(&self) -> Option<u64> {
        self.lock().iter().map(|spare| spare.bytes).max()
    }

    /// Takes the spares out whose size does not suit the log any longer.
    pub(crate) fn take_unsuitable(&self) -> Vec<Spare> {
        let mut spares = self.lock();
        let (keep, others) = std::mem::take(&mut *spares)
            .into_iter()
            .partition(|spare| self.suits(spare.bytes));
        *spares = keep;
        others
    }

    /// Discards all spares but the `keep` smallest.
    pub(crate) fn discard_surplus(&self, keep: usize) {
        let mut spares = self.lock();
        if spares.len() > keep {
            spares.sort_by_key(|spare| spare.bytes);
            spares.drain(keep..).for_each(|spare| self.discard(spare));
        }
    }

    /// Bytes freed at a time; fewer in a log of small segments.
    pub(crate) fn free_step_bytes(&self) -> u64 {
        STEP_BYTES.min(self.sizes.end() / 2)
    }

    /// The tag of a new segment. The salt only has to differ from what the file held before.
    pub(crate) fn mint(&self) -> Tag {
        let epoch = self.next_epoch.fetch_add(1, Ordering::Relaxed);
        Tag {
            epoch,
            salt: self.disk.draw_salt(),
        }
    }

    /// Puts a spare into the pool.
    pub(crate) fn give(&self, spare: Spare) {
        self.lock().push(spare);
    }

    /// Takes a spare of so many bytes or more, or makes one. `None` means that the disk is full.
    pub(crate) fn take(&self, purpose: Purpose, at_least: u64) -> io::Result<Option<Spare>> {
        {
            let mut spares = self.lock();
            let large_enough = spares.iter().enumerate();
            let large_enough = large_enough.filter(|(_, spare)| spare.bytes >= at_least);
            let smallest = large_enough.min_by_key(|(_, spare)| spare.bytes);
            let place = smallest.map(|(place, _)| place);
            if let Some(place) = place.filter(|_| spares.len() > purpose.leaves()) {
                // The oldest goes first, so that deleted bodies are overwritten in turn.
                return Ok(Some(spares.remove(place)));
            }
        }
        match self.create_spare(at_least) {
            Ok(spare) => Ok(Some(spare)),
            Err(error) if is_full(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Preallocates a new spare of the usual size, or more. The caller puts it into the pool or uses it.
    pub(crate) fn create_spare(&self, at_least: u64) -> io::Result<Spare> {
        let bytes = self.usual_bytes().max(at_least.next_multiple_of(PAGE));
        let number = self.next_spare.fetch_add(1, Ordering::Relaxed);
        let path = spare_path(number);
        let file = self.disk.create(&path)?;
        let made = file.allocate(bytes).and_then(|()| file.sync_data());
        if let Err(error) = made {
            drop(file);
            self.disk.remove(&path)?;
            return Err(error);
        }
        Ok(Spare {
            number,
            file,
            bytes,
            is_recycled: false,
        })
    }

    /// Creates spares until the pool has `count` of them or the disk is full.
    pub(crate) fn fill_reserve(&self, count: usize) -> io::Result<()> {
        while self.spare_count() < count {
            match self.create_spare(0) {
                Ok(spare) => self.give(spare),
                Err(error) if is_full(&error) => break,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Queues a spare's file to be freed. Recovery reuses or removes what a crash leaves of it.
    pub(crate) fn discard(&self, spare: Spare) {
        let path = spare_path(spare.number);
        self.free_queue.push(path, spare.file, spare.bytes);
    }

    /// Queues the footer of a segment that was retired durably, to be freed. Recovery removes what a crash leaves of it.
    pub(crate) fn discard_footer(&self, epoch: u64) -> io::Result<()> {
        let path = footer_path(epoch);
        let file = match self.disk.open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            opened => opened?,
        };
        let len = file.len()?;
        self.free_queue.push(path, file, len);
        Ok(())
    }

    /// Makes a written spare a segment: content first, then the name.
    pub(crate) fn commit(&self, spare: &Spare, tag: Tag, heat: Heat) -> io::Result<()> {
        // Only the writer starts hot segments. Each of its flushes is timed separately.
        let begin_flush = || {
            if heat == Heat::Hot {
                self.watchdog.begin_write();
            }
        };
        begin_flush();
        spare.file.sync_data()?;
        begin_flush();
        self.disk
            .rename(&spare_path(spare.number), &segment_path(tag.epoch, heat))?;
        if heat == Heat::Hot {
            tracing::trace!(target: "crash_point", "segment_roll_renamed");
        }
        self.disk.sync_dir(LOG_DIR)
    }

    /// Renames a freed segment to a spare, not durable before the next `sync_dir`.
    pub(crate) fn retire(&self, epoch: u64, heat: Heat) -> io::Result<u64> {
        let number = self.next_spare.fetch_add(1, Ordering::Relaxed);
        self.disk
            .rename(&segment_path(epoch, heat), &spare_path(number))?;
        Ok(number)
    }

    /// Writes a footer file and makes its content durable.
    pub(crate) fn write_footer(&self, epoch: u64, bytes: &Bytes) -> io::Result<()> {
        let file = self.disk.create(&footer_path(epoch))?;
        write_at(&*file, bytes, 0)?;
        file.sync_data()
    }
}

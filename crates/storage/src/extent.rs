//! Where the synced part of the log ends, kept outside the log: a segment that was cut short, zeroed or replaced by an
//! older copy looks like one that was never longer.
//!
//! The writer records the end after each sync and before it acknowledges anything, so the record is a lower bound of what
//! must be there. It does not sync the record. That survives a crash of the process at once, and a power cut after the
//! reclaimer's next [`ExtentFile::sync`].

use crate::disk::{Disk, DiskFile, is_full, read_up_to, write_at};
use crate::segment::LOG_DIR;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The file, in the root of the volume, so that it outlasts the directory of the log.
pub(crate) const EXTENT_FILE: &str = "extent";

/// The epoch, the end and the number of quarantined logs, then their CRC-32C; all little-endian.
const RECORD_BYTES: usize = 24;

/// An offset in a hot segment up to which it was synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) epoch: u64,
    pub(crate) end: u64,
}

impl Extent {
    /// The recorded extent; `None` on a volume of an earlier release, or if the file is corrupted.
    pub(crate) fn read(disk: &dyn Disk) -> io::Result<Option<Extent>> {
        let file = match disk.open(EXTENT_FILE) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        let mut record = [0; RECORD_BYTES];
        read_up_to(&*file, &mut record, 0)?;
        let Some((extent, quarantined)) = Extent::parse(&record) else {
            tracing::warn!(
                file = EXTENT_FILE,
                "ignoring an empty or corrupted file; the end of the log is not verified at this start"
            );
            return Ok(None);
        };
        // A release that does not know this file may have quarantined its log, and begun another.
        Ok((quarantined_logs(disk)? <= quarantined).then_some(extent))
    }

    fn parse(record: &[u8; RECORD_BYTES]) -> Option<(Extent, u32)> {
        let extent = Extent {
            epoch: u64::from_le_bytes(*record.first_chunk()?),
            end: u64::from_le_bytes(*record[8..].first_chunk()?),
        };
        let quarantined = u32::from_le_bytes(*record[16..].first_chunk()?);
        (extent.encode(quarantined) == *record).then_some((extent, quarantined))
    }

    fn encode(self, quarantined: u32) -> [u8; RECORD_BYTES] {
        let mut record = [0; RECORD_BYTES];
        record[..8].copy_from_slice(&self.epoch.to_le_bytes());
        record[8..16].copy_from_slice(&self.end.to_le_bytes());
        record[16..20].copy_from_slice(&quarantined.to_le_bytes());
        let checksum = crc32c::crc32c(&record[..20]);
        record[20..].copy_from_slice(&checksum.to_le_bytes());
        record
    }
}

/// The open file. A full disk leaves an older record in it, which is still a lower bound.
pub(crate) struct ExtentFile {
    /// `None` if there was no space to create it.
    file: Option<Arc<dyn DiskFile>>,
    quarantined: u32,
    is_dirty: AtomicBool,
}

impl ExtentFile {
    /// Opens or creates the file, and durably records where a log that was just recovered begins.
    pub(crate) fn open(disk: &dyn Disk, extent: Extent) -> io::Result<ExtentFile> {
        let opened = match disk.open(EXTENT_FILE) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => disk.create(EXTENT_FILE),
            opened => opened,
        };
        let opened = ExtentFile {
            file: unless_full(opened)?,
            quarantined: quarantined_logs(disk)?,
            is_dirty: AtomicBool::new(false),
        };
        opened.record(extent)?;
        opened.sync()?;
        disk.sync_dir("")?;
        Ok(opened)
    }

    /// Records an extent that is durable.
    pub(crate) fn record(&self, extent: Extent) -> io::Result<()> {
        if let Some(file) = &self.file {
            unless_full(write_at(&**file, &extent.encode(self.quarantined), 0))?;
            self.is_dirty.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Makes the latest record durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        if let Some(file) = &self.file
            && self.is_dirty.swap(false, Ordering::AcqRel)
        {
            unless_full(file.sync_data())?;
        }
        Ok(())
    }
}

/// How many logs earlier releases have quarantined on this disk.
fn quarantined_logs(disk: &dyn Disk) -> io::Result<u32> {
    let prefix = format!("{LOG_DIR}.damaged-");
    let names = disk.list("")?;
    Ok(names
        .iter()
        .filter(|name| name.starts_with(&prefix))
        .count() as u32)
}

fn unless_full<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if is_full(&error) => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_record_round_trips_and_no_flipped_bit_is_accepted(epoch: u64, end: u64, bit in 0..8 * RECORD_BYTES) {
            let extent = Extent { epoch, end };
            let mut record = extent.encode(3);
            prop_assert_eq!(Extent::parse(&record), Some((extent, 3)));
            record[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(Extent::parse(&record), None);
            prop_assert_eq!(Extent::parse(&[0; RECORD_BYTES]), None);
        }
    }
}

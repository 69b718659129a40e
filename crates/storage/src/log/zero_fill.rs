//! Writes zeros ahead of the log in a new segment.
//!
//! The first write to a preallocated block changes the file's metadata, which `fdatasync` then has to flush as well.
//! With small batches that would happen in most flushes. Filling the next stretch with zeros pays for it once.
//!
//! A whole segment is not filled in advance, because large batches gain nothing from it and would write everything twice.

use crate::disk::{DiskFile, is_full, write_at};
use crate::segment::hot::Started;
use std::io;
use std::ops::Range;

/// How far zeros reach ahead of a batch, at most. Writing them takes about as long as a small flush.
const STRETCH_BYTES: u64 = 128 << 10;

/// Too few larger batches fit into a stretch to pay for its zeros.
const SMALL_BATCH_BYTES: u64 = STRETCH_BYTES / 8;

/// The part of the active segment that has not been written yet.
pub(crate) struct ZeroFill {
    unwritten: Range<u64>,
}

impl ZeroFill {
    pub(crate) fn new(segment: &Started) -> Self {
        let start = match segment.is_recycled {
            true => segment.bytes,
            false => segment.position,
        };
        Self {
            unwritten: start..segment.bytes,
        }
    }

    /// Follows a batch that was written and is about to be flushed. A full disk only ends the filling.
    pub(crate) fn after(&mut self, batch: Range<u64>, file: &dyn DiskFile) -> io::Result<()> {
        let stretch = self.next_stretch(batch);
        let zeros = vec![0; (stretch.end - stretch.start) as usize];
        match write_at(file, &zeros, stretch.start) {
            Err(error) if is_full(&error) => {
                self.unwritten.start = self.unwritten.end;
                Ok(())
            }
            written => written,
        }
    }

    /// Where zeros are to follow this batch; empty if it is large, or within the last stretch.
    fn next_stretch(&mut self, batch: Range<u64>) -> Range<u64> {
        if batch.end <= self.unwritten.start || batch.end - batch.start > SMALL_BATCH_BYTES {
            return batch.end..batch.end;
        }
        let end = batch.end.next_multiple_of(STRETCH_BYTES);
        self.unwritten.start = end.min(self.unwritten.end);
        batch.end..self.unwritten.start
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STRETCH: u64 = STRETCH_BYTES;

    #[test]
    fn small_batches_fill_each_stretch_once_and_stay_within_the_segment() {
        let bytes = 2 * STRETCH + 4096;
        let mut fill = ZeroFill {
            unwritten: 1024..bytes,
        };
        let batches = (1024..bytes).step_by(512).map(|start| start..start + 512);
        let stretches = batches.map(|batch| fill.next_stretch(batch));
        let stretches: Vec<_> = stretches.filter(|it| !it.is_empty()).collect();
        let expected = [
            1536..STRETCH,
            STRETCH + 512..2 * STRETCH,
            2 * STRETCH + 512..bytes,
        ];
        assert_eq!(stretches, expected);
    }

    #[test]
    fn no_zeros_follow_a_large_batch_or_overwrite_it() {
        let mut fill = ZeroFill {
            unwritten: 0..8 * STRETCH,
        };
        let end = 3 * STRETCH + 512;
        assert!(fill.next_stretch(0..end).is_empty());
        assert_eq!(fill.next_stretch(end..end + 512), end + 512..4 * STRETCH);
    }
}

//! What the log counts about itself, for metrics.

use std::time::Duration;

use crate::counter::Counter;
use crate::disk::space::DiskSpace;
use crate::integrity::damage::{DamageLedger, Grade};

/// The upper bounds of [`LogStats::flushes`], in microseconds: from a local SSD to a disk that counts as stalled.
pub const FLUSH_BOUNDS_US: [u64; 12] = [
    250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 3_000_000,
];

/// A moment's numbers of one node's log. Counters start at zero when the log is opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogStats {
    /// Batches written by the writer.
    pub batches: u64,
    /// The time spent writing and syncing them, in microseconds.
    pub flush_us: u64,
    /// The batches by that time, each under the first of [`FLUSH_BOUNDS_US`] that holds it. The last count is of slower ones.
    pub flushes: [u64; FLUSH_BOUNDS_US.len() + 1],
    /// Syncs of segment files by the writer.
    pub syncs: u64,
    /// Operations (appends, votes, truncations, purges) made durable.
    pub operations: u64,
    /// Bytes written by the writer, framing included.
    pub bytes_appended: u64,
    /// Bytes written by compaction and installs.
    pub bytes_compacted: u64,
    /// Segments freed.
    pub segments_freed: u64,
    /// Hot segments, the active one included.
    pub segments_hot: u64,
    /// Cold segments (survivors of compaction, installed bodies).
    pub segments_cold: u64,
    /// Spare segments ready for use.
    pub segments_spare: u64,
    /// Bytes of all segments on disk, with the spares and the files that wait to be freed.
    pub disk_bytes: u64,
    /// What is left on the disk.
    pub space: DiskSpace,
    /// Bytes of entries that are not purged, estimated.
    pub unpurged_bytes: u64,
    /// Bytes in the hot tail cache.
    pub cache_bytes: u64,
    /// Reads answered from memory: by the hot tail, or by what was read ahead.
    pub cache_hits: u64,
    /// Reads that went to the disk.
    pub cache_misses: u64,
    /// Bytes that the scrub has read.
    pub scrubbed_bytes: u64,
    /// What was found damaged, and how much of it is whole again.
    pub damage: DamageCounts,
    /// Checkpoints written.
    pub checkpoints: u64,
    /// Times that a batch waited for a full disk.
    pub full_disk_waits: u64,
}

/// Damage since the log was opened, by what it costs; each place counts once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DamageCounts {
    /// Places of each grade that were found damaged, in the order of `Grade::ALL`.
    pub found: [u64; Grade::ALL.len()],
    /// Things that are whole again: bodies fetched, checkpoints written, replicas dropped, and what
    /// was made anew from what is here.
    pub repaired: u64,
    /// Bodies, checkpoints and replicas that wait to be repaired.
    pub open: u64,
}

impl DamageCounts {
    pub(crate) fn of(ledger: &DamageLedger) -> DamageCounts {
        DamageCounts {
            found: Grade::ALL.map(|grade| ledger.found_of(grade)),
            repaired: ledger.repaired(),
            open: ledger.open_count(),
        }
    }

    /// Places that cost something.
    pub fn costly(&self) -> u64 {
        self.total() - self.found[Grade::Derived as usize]
    }

    /// Places of all grades.
    pub fn total(&self) -> u64 {
        self.found.iter().sum()
    }
}

/// The counters behind `LogStats` that many threads add to.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) flushes: [Counter; FLUSH_BOUNDS_US.len() + 1],
    pub(crate) flush_us: Counter,
    pub(crate) syncs: Counter,
    pub(crate) operations: Counter,
    pub(crate) bytes_appended: Counter,
    pub(crate) bytes_compacted: Counter,
    pub(crate) segments_freed: Counter,
    pub(crate) cache_hits: Counter,
    pub(crate) cache_misses: Counter,
    pub(crate) scrubbed_bytes: Counter,
    pub(crate) checkpoints: Counter,
    pub(crate) full_disk_waits: Counter,
}

impl Counters {
    /// Counts a batch that took this long to write and sync.
    pub(crate) fn count_flush(&self, duration: Duration) {
        let duration_us = duration.as_micros() as u64;
        let bucket = FLUSH_BOUNDS_US.partition_point(|bound_us| *bound_us < duration_us);
        self.flushes[bucket].add(1);
        self.flush_us.add(duration_us);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flush_counts_under_the_first_bound_that_holds_it() {
        let counters = Counters::default();

        for duration_us in [0, 250, 251, 3_000_001] {
            counters.count_flush(Duration::from_micros(duration_us));
        }

        let flushes = counters.flushes.each_ref().map(Counter::get);
        assert_eq!(flushes, [2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
    }
}

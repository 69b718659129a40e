//! One process's view of all usage: the index of the stored hours, and a ledger of the reports after them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::counts::{RETENTION_HOURS, Rows, UsageKey};
use super::entry::Manifest;
use super::ledger::{ClosedHour, Ledger};
use crate::journal::position::{JournalPosition, PositionMap};

/// The view.
#[derive(Default)]
pub struct History {
    /// The last manifest that was read.
    pub(super) manifests_read: JournalPosition,
    /// Where the search for the chunks of the next hour begins.
    pub(super) chunks_end: JournalPosition,
    pub(super) stored: BTreeMap<u64, ChunkIndex>,
    /// Closed hours after the stored ones, in order.
    pub(super) unstored: Vec<ClosedHour>,
    pub(super) ledger: Ledger,
    /// The histories of the clusters that were restored into this one, by cluster id.
    pub(super) restored: BTreeMap<u128, History>,
    /// Where their entries are stored. Shared with the queries in progress.
    pub(super) restored_positions: Arc<PositionMap>,
}

/// The first key of each chunk of an hour, and the position before the chunk.
pub type ChunkIndex = Arc<[(UsageKey, JournalPosition)]>;

/// Where the rows of an hour are.
pub enum HourRows {
    Stored(ChunkIndex),
    InMemory(Arc<Rows>),
}

/// All usage at one moment.
pub struct Snapshot {
    /// The hours with usage.
    pub hours: BTreeMap<u64, HourRows>,
    /// All earlier hours are closed.
    pub open_hour: u64,
}

impl Snapshot {
    pub(super) fn first_hour_from(&self, hour: u64) -> Option<u64> {
        self.hours.range(hour..).next().map(|(hour, _)| *hour)
    }
}

impl History {
    /// Adds a stored hour, and skips its reports if they have not been read yet.
    pub(super) fn add_manifest(&mut self, manifest: Manifest) {
        let hour = manifest.hour;
        let is_repeated = self.stored.range(hour..).next().is_some();
        if is_repeated {
            return;
        }
        self.stored.insert(hour, manifest.chunks.into());
        self.stored = self.stored.split_off(&hour.saturating_sub(RETENTION_HOURS));
        self.chunks_end = manifest.chunks_end;
        self.unstored.retain(|closed| closed.hour > hour);
        if self.ledger.hour <= hour {
            self.ledger = Ledger::after(hour, manifest.checkpoint);
        }
    }

    /// The usage that has been read so far.
    pub(super) fn current(&self) -> Snapshot {
        let stored = self.stored.iter();
        let stored = stored.map(|(hour, index)| (*hour, HourRows::Stored(Arc::clone(index))));
        let in_memory = self.unstored.iter().map(|it| (it.hour, &it.rows));
        let in_memory = in_memory.chain([(self.ledger.hour, &self.ledger.rows)]);
        let in_memory = in_memory.map(|(hour, rows)| (hour, HourRows::InMemory(Arc::clone(rows))));
        Snapshot {
            hours: stored.chain(in_memory).collect(),
            open_hour: self.ledger.hour,
        }
    }
}

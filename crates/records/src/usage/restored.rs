//! Advances the [`History`] of a restored cluster.
//!
//! Its journals are never written, so its last hours stay in the ledger. They are backed up and restored one after the
//! other, so each may end at another moment: a manifest counts only once its chunks are there, and until then its hour
//! is summed from the reports.

use super::entry::UsageEntry;
use super::history::{History, Snapshot};
use super::store::{CHUNKS, MANIFESTS, ReadJournals, UsageError};
use crate::journal::{JournalEntry, JournalError, JournalId, JournalPosition};

/// Journals whose manifests end before the first one that lacks a chunk.
struct CompleteManifests<'a, J>(&'a J);

impl History {
    /// Reads all new entries of a restored cluster.
    pub async fn restored_snapshot(
        &mut self,
        cluster: u128,
        journals: &impl ReadJournals,
    ) -> Result<Snapshot, UsageError> {
        let history = self.restored.entry(cluster).or_default();
        history.refresh(&CompleteManifests(journals)).await?;
        Ok(history.current())
    }
}

impl<J: ReadJournals> ReadJournals for CompleteManifests<'_, J> {
    async fn read(
        &self,
        journal: JournalId,
        after: JournalPosition,
        limit: usize,
    ) -> Result<Vec<JournalEntry>, JournalError> {
        let mut entries = self.0.read(journal, after, limit).await?;
        if journal != MANIFESTS {
            return Ok(entries);
        }
        while let Some(before) = before_last_chunk(&entries) {
            if !self.0.read(CHUNKS, before, 1).await?.is_empty() {
                break;
            }
            entries.truncate(entries.len() / 2);
        }
        Ok(entries)
    }
}

/// The position before the last chunk that these manifests refer to.
fn before_last_chunk(manifests: &[JournalEntry]) -> Option<JournalPosition> {
    let last = |entry: &JournalEntry| {
        // The history reports any other entry.
        let Ok(UsageEntry::Manifest(manifest)) = UsageEntry::decode(&entry.body) else {
            return None;
        };
        manifest.chunks.iter().map(|(_, before)| *before).max()
    };
    manifests.iter().filter_map(last).max()
}

//! The three journals of metering, behind traits that tests implement in memory.

use std::time::Duration;

use bytes::Bytes;
use hikyaku_queue::DecodeError;

use super::counts::RETENTION_HOURS;
use crate::journal::{
    JOURNAL_APPEND_BODIES_MAX, JOURNAL_APPEND_BYTES_MAX, JournalEntry, JournalError, JournalId,
    JournalPosition,
};

/// The reports of all processes. They are needed until their hour is stored, normally a minute after its end.
pub const REPORTS: JournalId = JournalId {
    name: "usage-reports",
    retention: Duration::from_hours(24),
};

/// The manifests of closed hours.
pub const MANIFESTS: JournalId = JournalId {
    name: "usage-manifests",
    retention: Duration::from_hours(RETENTION_HOURS + 24),
};

/// The rows of closed hours. They outlast their manifests.
pub const CHUNKS: JournalId = JournalId {
    name: "usage-chunks",
    retention: Duration::from_hours(RETENTION_HOURS + 48),
};

/// The most entries in one read.
pub const READ_ENTRIES: usize = 500;

/// Why usage could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UsageError {
    /// A journal is not available.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// An entry is corrupted or from a newer release.
    #[error("cannot decode a stored usage entry: {0}")]
    Decode(#[from] DecodeError),
    /// A chunk of a closed hour is missing.
    #[error("stored usage is missing for the hour that starts at Unix time {}", .hour * 3_600)]
    Missing {
        /// In hours since the epoch.
        hour: u64,
    },
}

/// Reads journals, as a node does.
pub trait ReadJournals: Sync {
    fn read(
        &self,
        journal: JournalId,
        after: JournalPosition,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<JournalEntry>, JournalError>> + Send;
}

/// Also appends to them.
pub trait Journals: ReadJournals {
    fn append(
        &self,
        journal: JournalId,
        bodies: Vec<Bytes>,
    ) -> impl Future<Output = Result<(), JournalError>> + Send;
}

/// Appends bodies in order, and removes those that are acknowledged. Can be cancelled and called again.
pub async fn append_all(
    journals: &impl Journals,
    journal: JournalId,
    bodies: &mut Vec<Bytes>,
) -> Result<(), JournalError> {
    while !bodies.is_empty() {
        let mut bytes = 0;
        let fits = |body: &&Bytes| {
            bytes += body.len();
            bytes <= JOURNAL_APPEND_BYTES_MAX
        };
        let batch = bodies.iter().take(JOURNAL_APPEND_BODIES_MAX);
        let batch: Vec<Bytes> = batch.take_while(fits).cloned().collect();
        let count = batch.len();
        journals.append(journal, batch).await?;
        bodies.drain(..count);
    }
    Ok(())
}

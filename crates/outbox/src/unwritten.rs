//! Outcomes that could not be written, because the database failed or rejected them, or their rows are locked.

use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tracing::{error, warn};

use crate::buffer::Busy;
use crate::database::{DatabaseError, Page, Read, Store};
use crate::row::{Attempt, Outcome};

/// The outcomes of each destination. They hold back their groups until they are written, which avoids duplicates.
#[derive(Debug, Default)]
pub(crate) struct Unwritten(Mutex<HashMap<String, Vec<Attempt>>>);

impl Unwritten {
    /// Writes new outcomes and reads, and keeps the outcomes that were not written.
    pub(crate) async fn write_or_keep(
        &self,
        store: &Store,
        destination: &str,
        mut attempts: Vec<Attempt>,
        read: Option<Read<'_>>,
    ) -> Result<Option<Page>, DatabaseError> {
        log(destination, &attempts);
        let result = store.write_and_read(&attempts, read).await;
        if let Ok(commit) = &result {
            attempts.retain(|attempt| !commit.is_written(attempt.seq));
            if let Some(seq) = commit.locked.iter().min() {
                let others = commit.locked.len() - 1;
                warn!(
                    destination,
                    seq, others, "row is locked by another transaction; its group waits"
                );
            }
            if let Some((seq, error)) = commit.rejected.iter().min() {
                let others = commit.rejected.len() - 1;
                error!(
                    destination,
                    seq, error, others, "row cannot be marked or deleted; its group waits"
                );
            }
        }
        self.add(destination, attempts);
        result.map(|commit| commit.page)
    }

    pub(crate) fn contains(&self, destination: &str, seq: i64) -> bool {
        self.lock()
            .get(destination)
            .is_some_and(|attempts| attempts.iter().any(|attempt| attempt.seq == seq))
    }

    fn add(&self, destination: &str, attempts: Vec<Attempt>) {
        if !attempts.is_empty() {
            let mut all = self.lock();
            all.entry(destination.to_owned())
                .or_default()
                .extend(attempts);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }

    pub(crate) fn count(&self, destination: &str) -> usize {
        self.lock().get(destination).map_or(0, Vec::len)
    }

    /// Adds what the outcomes of a destination hold back to what a read must skip.
    pub(crate) fn hold_back(&self, destination: &str, mut busy: Busy) -> Busy {
        for attempt in self.lock().get(destination).into_iter().flatten() {
            match &attempt.group {
                Some(group) => busy.groups.push(group.clone()),
                None => busy.ungrouped_rows.push(attempt.seq),
            }
        }
        busy
    }

    /// Writes the outcomes that can be written, and forgets them after the commit.
    pub(crate) async fn write(&self, store: &Store) -> Result<(), DatabaseError> {
        let attempts: Vec<_> = self.lock().values().flatten().cloned().collect();
        if attempts.is_empty() {
            return Ok(());
        }
        let commit = store.write_and_read(&attempts, None).await?;
        let seqs = attempts.iter().map(|it| it.seq);
        let written: HashSet<_> = seqs.filter(|seq| commit.is_written(*seq)).collect();
        self.lock().retain(|_, attempts| {
            attempts.retain(|it| !written.contains(&it.seq));
            !attempts.is_empty()
        });
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Vec<Attempt>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Logs at most one warning, so that a table of invalid rows does not flood the log.
fn log(destination: &str, attempts: &[Attempt]) {
    let mut failed = attempts.iter().filter_map(|it| match &it.outcome {
        Outcome::Failed(reason) => Some((it.seq, reason)),
        Outcome::Sent | Outcome::Retry(_) => None,
    });
    if let Some((seq, reason)) = failed.next() {
        let others = failed.count();
        warn!(destination, seq, reason, others, "row cannot be sent");
    }
}

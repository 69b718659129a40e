//! Outcomes that could not be written, because the database failed or another transaction has locked their rows.

use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::buffer::Busy;
use crate::database::{DatabaseError, Store};
use crate::row::Attempt;

/// The outcomes of each destination. They hold back their groups until they are written, which avoids duplicates.
#[derive(Debug, Default)]
pub(crate) struct Unwritten(Mutex<HashMap<String, Vec<Attempt>>>);

impl Unwritten {
    pub(crate) fn add(&self, destination: &str, attempts: Vec<Attempt>) {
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

    /// Writes the outcomes whose rows are not locked, and forgets them after the commit.
    pub(crate) async fn write(&self, store: &Store) -> Result<(), DatabaseError> {
        let attempts: Vec<_> = self.lock().values().flatten().cloned().collect();
        if attempts.is_empty() {
            return Ok(());
        }
        let locked = store.write_and_read(&attempts, None).await?.locked;
        let seqs = attempts.iter().map(|it| it.seq);
        let written: HashSet<_> = seqs.filter(|seq| !locked.contains(seq)).collect();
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
